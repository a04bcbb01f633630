package watch

import (
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	namespace = "/namespaces/twok/"
	pods      = "/api/v1" + namespace + "pods"

	// minReady is well above the 10 s that the watcher waits for any pod.
	minReady = 20 * time.Second
)

func now() string { return time.Now().UTC().Format(time.RFC3339) }

func readyNow() string {
	return fmt.Sprintf(`{"type": "Ready", "status": "True", "lastTransitionTime": %q}`, now())
}

// deploy creates a Deployment with the pods web-a and web-b, behind a Service.
func (c *cluster) deploy() {
	const (
		labels     = "{app: web, pod-template-hash: first, twok/failover: stand-in}"
		containers = "containers: [{name: main, image: web}]"
	)
	spec := func(labels string) string {
		return fmt.Sprintf(`spec: {replicas: 2, minReadySeconds: %v, selector: {matchLabels: %s},
 template: {metadata: {labels: %[2]s}, spec: {%s}}}`, minReady.Seconds(), labels, containers)
	}
	deployment := c.create("/apis/apps/v1"+namespace+"deployments",
		"metadata: {name: web}\n%s", spec("{app: web}"))
	set := c.create("/apis/apps/v1"+namespace+"replicasets",
		"metadata: {name: web, labels: %s, %s}\n%s",
		labels, ownedBy("Deployment", deployment), spec(labels))
	endpoints := ""
	for i, node := range []string{"a", "b"} {
		uid := c.create(pods, "metadata: {name: web-%s, labels: %s, %s}\nspec: {%s}",
			node, labels, ownedBy("ReplicaSet", set), containers)
		c.startPod("web-"+node, node)
		endpoints += fmt.Sprintf(`
- {addresses: [198.18.0.%d], nodeName: %s, targetRef: {uid: %s}, conditions: {ready: true}}`,
			i+1, node, uid)
	}
	c.create("/api/v1"+namespace+"services",
		"metadata: {name: web}\nspec: {ports: [{port: 80}], selector: {app: web}}")
	c.create("/apis/discovery.k8s.io/v1"+namespace+"endpointslices", `
metadata:
  name: web
  labels:
    kubernetes.io/service-name: web
    endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io
addressType: IPv4
endpoints: %s`, endpoints)
}

func ownedBy(kind string, uid types.UID) string {
	return fmt.Sprintf(
		"ownerReferences: [{apiVersion: apps/v1, kind: %s, name: web, uid: %s, controller: true}]",
		kind, uid)
}

// startPod plays the scheduler and a kubelet.
func (c *cluster) startPod(name, node string) {
	c.create(pods+"/"+name+"/binding", "metadata: {name: %s}\ntarget: {name: %s}", name, node)
	request[corev1.Pod](c, http.MethodPatch, pods+"/"+name+"/status",
		fmt.Sprintf(`{"status": {"phase": "Running", "startTime": %q, "conditions": [%s]}}`,
			now(), readyNow()))
}

func (c *cluster) pod(name string) *corev1.Pod { return get[corev1.Pod](c, pods+"/"+name) }

func (c *cluster) standIns() []corev1.Pod {
	return get[corev1.PodList](c, pods+"?labelSelector=twok/stand-in-for").Items
}
