// Package leader has only tests: `twok leader` beside real members in namespaces. They need root.
//
//	make test-leader        # one partition
//	make test-leader-full   # everything, several clusters at a time
package leader
