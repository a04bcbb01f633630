// Command cmd runs a command, or a shell, in a cluster of the stand, with kubectl and its
// kubeconfig: to try docs/pods.md. The cluster ends with it.
//
//	go run ./testing/kubernetes/stand/cmd [COMMAND ...]
package main
