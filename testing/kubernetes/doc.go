// Package kubernetes has no code, only the tests of deploy/kubernetes and docs/pods.md with
// the real kubectl, kubeadm and kube-apiserver. `make test-kubernetes` runs them. Package stand runs
// the same manifests in pods.
package kubernetes
