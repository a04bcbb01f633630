// Package kube is a small client for a Kubernetes apiserver. It finds the server and the
// credentials as kubectl does: in a kubeconfig, or else in the pod's service account.
//
//	c := &kube.Client{} // or with the path of a kubeconfig
//	defer c.Close()
//	body, err := c.Do(ctx, http.MethodGet, "/version", nil)
//	forbidden := kube.StatusCode(err) == http.StatusForbidden
//
// [Load] reads the files each time, so a caller that loads again sees a rotated credential. The
// generated clientset would make the program much larger, so this client takes any type. Objects
// have the types of k8s.io/api. Those that twok writes whole are declared here, so that a field
// which another program adds is no difference that twok would write again and again.
//
// Two callers send their requests themselves, and use only parts of this package:
//
//   - arbiter/configmap must never send a write twice, and must know whether a failed one had a
//     connection. A [Client] keeps its connection, on which net/http may repeat a request. The
//     store uses [Load], [ReadBody] and [ParseStatus].
//   - The proxy has no kubeconfig, and asks the kernel about the socket of each probe. Its
//     discovery uses the same kind of connection. The proxy uses [FailedChecks].
package kube
