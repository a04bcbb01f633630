// Package machines has no code, only the tests of twok as an administrator installs it. Each site is
// a machine with a real systemd and the .deb, and the commands are those of the manual. Clients write
// all the time, and both members must have each write that was acknowledged.
//
//	make check STEP=test-routine   # as root; make steps lists the others
//	TWOK_DIST=$PWD/bin/dist go test -v ./testing/e2e/machines -run Platforms/Milvus
//
// rig_test.go has what all tests share. Each runs in a process and a network of its own, two at a
// time unless -parallel says otherwise. The real system's files, users and packages stay unchanged.
//
// # install_*_test.go
//
// TestPackage installs the package by the manual's commands, fails over, and removes it.
// TestRoutine is a table of what administrators do to a pair, in both modes. TestRemedies repairs
// each combination of lost parts only by what twok prints. TestPackageUpgradeExportsNothing has the
// installer's choice of backups beside the last release.
//
// # grow_*_test.go
//
// `twok pair` in two cities. Clients write to the first member from the moment when it can be
// reached, and none of their writes may fail outside a failover.
//
// # restore_test.go
//
// docs/tasks/restore.md, on a pair that has grown so.
//
// # platforms_*_test.go
//
// etcd as people set it up. Each set-up lives one life. TestPlatformMatrix generates set-ups from the
// choices that the manual supports, and TestPlatforms has those of named projects. These are written
// after each project's sources; of those projects only Docker runs.
//
// # patroni_*_test.go
//
// docs/patroni.md, with Debian's Patroni and PostgreSQL.
//
// # guest_*_test.go
//
// A stock kernel with cgroup v2. One member runs in a container of an emulated Debian 13: in
// kubeadm's static pod, in Docker, in Podman, or in a Quadlet. Each test installs the agent, lets the
// guest take over in both ways, reboots the guest, and removes the agent. Emulation is slow, and so
// are the timers of etcd and the agents.
package machines
