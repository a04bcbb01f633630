// Package install has no code, only the tests of what make dist wrote: three machines with a real
// systemd each install the .deb by the commands of README.md, fail over, and remove it again.
//
//	make test-packages                                    # as root
//	TWOK_DIST=$PWD/dist go test -v ./testing/e2e/install  # with the packages that are there
//
// TestRoutine is a table of what administrators do to such a pair, in both modes:
//
//	make test-routine        # the gate's selection
//	make test-routine-full   # all of it, with earlier releases from git's history
//
// The machines are namespaces. The real system's files, users and package database stay unchanged.
package install
