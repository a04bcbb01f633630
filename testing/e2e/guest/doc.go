// Package guest has no code, only the tests of twok on a stock kernel with cgroup v2. One member
// runs in a container of an emulated Debian 13: in kubeadm's static pod, in Docker, in Podman, or
// in a Quadlet. The other member and the arbiter are machines outside the guest.
//
//	TWOK_GUEST=1 TWOK_DIST=$PWD/bin/dist go test -timeout 3h ./testing/e2e/guest   # as root
//
// Each test installs the agent, lets the guest take over in both ways, reboots the guest, and
// removes the agent. Emulation is slow, and so are the timers of etcd and the agents.
package guest
