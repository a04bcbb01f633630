// Package cri ends the kubelet's back-off for one container of a static pod, and finds its log.
//
//	ended, err := cri.EndBackOff(ctx, "unix:///run/containerd/containerd.sock",
//		cri.Container{Name: "etcd", HostPath: "/var/lib/etcd"})
//
// A kubelet waits for up to five minutes before it starts a container that has often exited, and
// has no call that shortens this. It counts the wait from the exit that the container runtime
// reports, so without the exited containers there is none. The end of the pod's sandbox then makes
// it look at the pod at once.
//
// Invariants:
//
//  1. No container that runs is stopped or removed, unless the kubelet starts it during the call.
//  2. The log files of a removed container stay in /var/log/pods.
package cri
