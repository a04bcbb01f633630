// Package nodeloss tests the loop of internal/nodeloss, with its own role, against a real
// apiserver, controller manager and scheduler. It needs no root:
//
//	make check STEP=test-nodeloss      # the scenarios, side by side on one control plane
//	make check STEP=mutants-nodeloss   # the scenario that a planted fault names notices it
//	make bench BENCH=Heap              # the controller's heap with 5,000 pods
//	make bench BENCH=Deployments       # its time, CPU and connections with 50 and 500 lost pods
//
// The tests play the kubelets and the state of etcd. No node controller runs, because it acts by
// the clock. Each scenario has its own Nodes and namespace, and a proxy that shows its watchers
// only those. The controller runs on b. The other control-plane node is a; the rest are workers.
//
// No test has an upper bound on a time. That something is refused shows in rounds of the controller
// without it, and the mutants show that there are enough of them.
package nodeloss
