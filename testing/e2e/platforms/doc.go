// Package platforms has no code, only tests of twok as it is installed, beside etcd as people set
// it up.
//
//	make test-platforms        # two set-ups
//	make test-platforms-full   # all
//	TWOK_DIST=$PWD/bin/dist go test ./testing/e2e/platforms -run Platforms/Milvus
//
// Each site is a machine with systemd and the .deb. Each set-up lives one life by the commands of
// the manual: life_test.go. matrix_test.go generates set-ups from the choices that the manual
// supports, and platforms_test.go has those of named projects. These are written after each
// project's sources; of those projects only Docker runs. The tests need root.
package platforms
