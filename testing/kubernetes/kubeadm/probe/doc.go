// Probe is the workload of the kubeadm tests. As `probe NODE FILE` in a pod, it creates ConfigMaps
// through the Service default/kubernetes, and appends the name and the time of each one that was
// acknowledged to FILE. Without arguments it is a pause container.
package main
