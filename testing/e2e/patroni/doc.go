// Package patroni has no code, only the test of docs/patroni.md: Debian's Patroni and PostgreSQL on
// two machines with a real systemd, beside a pair that the .deb protects.
//
//	make test-patroni    # as root
//	make bench-patroni   # beside three plain members
package patroni
