// Package placement says what may become of a pod when its node is lost. The controller acts by it,
// and `twok kubeadm check` predicts by it, so that the two cannot disagree.
//
//	catalog, err := placement.ReadCatalog(ctx, api)
//	treatment := catalog.TreatmentOf(pod)
//	why := placement.Of(nodes, pods, catalog).WhyNowhereElse(pod, isLost)
//
// The scheduler decides where a stand-in goes. WhyNowhereElse is for the steps that cannot be taken
// back: a fence, and the deletion of a pod.
//
// Invariants:
//
//  1. Only ReadCatalog and ReadPods do I/O.
//  2. A pod stays unless its owners, its namespace and its volumes are all in the catalog.
package placement
