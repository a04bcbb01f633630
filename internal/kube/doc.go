// Package kube finds a Kubernetes apiserver and the credentials for it, as kubectl does: in a
// kubeconfig, or else in the pod's service account.
//
//	access, err := kube.Load("") // or the path of a kubeconfig
//	rt, err := access.RoundTripper(access.Transport())
//	resp, err := (&http.Client{Transport: rt}).Get(access.Server() + "/version")
//
// Load reads the files each time, so a caller that loads again sees a rotated credential. Callers
// speak plain JSON, because the generated API types would make the program much larger.
package kube
