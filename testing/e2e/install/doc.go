// Package install has no code, only the test of what make dist wrote: three machines with a real
// systemd each install the .deb by the commands of README.md, fail over, and remove it again.
//
//	make test-packages                                    # as root
//	TWOK_DIST=$PWD/dist go test -v ./testing/e2e/install  # with the packages that are there
//
// The machines are namespaces. The real system's files, users and package database stay unchanged.
package install
