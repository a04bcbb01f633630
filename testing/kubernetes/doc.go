// Package kubernetes has no code, only the tests of deploy/kubernetes, the Helm chart and docs/pods.md
// with the real kubectl, kubeadm and kube-apiserver, without nodes. The steps test-chart and
// test-kubernetes-full run them. Package stand runs the same manifests in pods, and TestLikeTalos of
// package kubeadm the chart's.
package kubernetes
