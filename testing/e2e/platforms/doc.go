// Package platforms has no code, only tests of twok on etcd as distributions and tools configure it.
//
//	go test ./testing/e2e/platforms -run Configurations/kubeadm
//
// Each site is a machine of its own: network, PID and mount namespaces, with etcd on its usual
// ports. The agents get --arbiter, a short claim-after and a health address, and take the rest from
// etcd. The configurations are written here after each project's sources; none of those projects
// runs. The tests need root, ip, unshare and nsenter, and -short leaves them out.
package platforms
