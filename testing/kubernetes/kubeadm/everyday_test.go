package kubeadm

import (
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"twok/testing/lab"
)

// everydayServices are those of testdata/everyday.yaml, and two of applicationsManifest.
var everydayServices = []string{"hostpath", "image", "local", "bare", "web", "quota", "even", "operated",
	"scratch", "meshed", "once", "spread", "stateful"}

// operatedManifest is a pod as an operator makes it. It takes the node and the owner's UID.
const operatedManifest = `apiVersion: v1
kind: Pod
metadata:
  name: operated-%s
  namespace: apps
  labels: {app: operated}
  ownerReferences: [{apiVersion: example.com/v1, kind: Database, name: db, uid: %s, controller: true}]
spec:
  nodeSelector: {kubernetes.io/hostname: %[1]s}
  containers: [{name: serve, image: "localhost/probe:1", args: [serve]}]
`

// injectorManifest has one replica and may be ignored, as meshes ship it. It takes a certificate with
// its key, and that certificate in base64.
const injectorManifest = `apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Service, metadata: {name: injector}, spec: {selector: {app: injector}, ports: [{port: 443, targetPort: 8443}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: injector}
  spec:
    selector: {matchLabels: {app: injector}}
    template:
      metadata: {labels: {app: injector}}
      spec: {containers: [{name: inject, image: "localhost/probe:1", args: [inject, %q]}]}
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingWebhookConfiguration
  metadata: {name: injector}
  webhooks:
  - name: injector.example.com
    failurePolicy: Ignore
    sideEffects: None
    admissionReviewVersions: [v1]
    objectSelector: {matchLabels: {app: meshed}}
    clientConfig: {service: {namespace: default, name: injector}, caBundle: %s}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
`

func (c *cluster) startInjector() {
	cert, key := lab.NewCA("injector", lab.ValidFor(24*time.Hour), lab.ValidAt("injector.default.svc")).PEM()
	c.a.Put("/root/injector.yaml", fmt.Appendf(nil, injectorManifest, string(cert)+string(key),
		base64.StdEncoding.EncodeToString(cert)), 0o600)
	c.kubectl("label --overwrite namespace default twok/failover=stand-in")
	c.kubectl("apply -f injector.yaml")
	c.kubectl("run trial --image trial -l app=meshed --dry-run=server -o yaml | grep sidecar")
}

// startEverydayWorkloads puts the single ones on b.
func (c *cluster) startEverydayWorkloads() {
	c.b.Run("mkdir /var/lib/local-volume; ctr -n k8s.io images tag localhost/probe:1 localhost/built-here:1")
	manifest, err := os.ReadFile("testdata/everyday.yaml")
	c.must(err)
	c.a.Put("/root/everyday.yaml", manifest, 0o600)
	c.kubectl("cordon a")
	c.startInjector()
	c.kubectl("apply -f everyday.yaml")
	c.kubectl("wait -n apps --for condition=Ready pod/local-0 pod/bare")
	c.kubectl("wait -A --for condition=Available deployment -l replicas=one")
	c.kubectl("get -n apps pods -l app=meshed -o yaml | grep sidecar")
	c.kubectl("uncordon a")
	owner := c.kubectl("get -n apps database db -o jsonpath={.metadata.uid}")
	for _, m := range c.controlPlane {
		c.a.Put("/root/operated.yaml", fmt.Appendf(nil, operatedManifest, m.Name, owner), 0o600)
		c.kubectl("apply -f operated.yaml")
	}
	c.kubectl("wait -n apps --for condition=Ready pod --all")
}

// placeEverydayWorkloads brings back what has moved away from b.
func (c *cluster) placeEverydayWorkloads() {
	const stateless = "app in (once, quota)"
	if strings.Contains(c.everydayPods(stateless), " on a;") {
		c.onlyOn(c.b, func() {
			c.kubectl("delete pods -A -l '" + stateless + "'")
			lab.Until(c, "they are on b", func() bool { return strings.Count(c.everydayPods(stateless), " on b;") == 2 })
		})
	}
	if !strings.Contains(c.everydayPods("app=even"), " on b;") {
		c.kubectl("delete pods -A -l app=even")
	}
	c.placeSinglePods(c.b)
}

func (c *cluster) everydayPods(selector string) string { return c.podsIn("-A -l '" + selector + "'") }

// identities has each app's pods, with their labels, owners and containers. A pod's address lasts
// only until its node reboots.
func (c *cluster) identities(withAddresses bool) map[string]string {
	fields := "{.metadata.uid} {.spec.nodeName} {.metadata.labels} {.metadata.ownerReferences} {.spec.containers[*].name}"
	if withAddresses {
		fields += " {.status.podIP} {.status.containerStatuses[*].containerID}"
	}
	apps := map[string]string{}
	for line := range strings.Lines(c.kubectl("get pods -A -l 'app in (injector, single, " + strings.Join(everydayServices, ", ") +
		`)' -o jsonpath='{range .items[*]}{.metadata.labels.app} ` + fields + `{"\n"}{end}'`)) {
		app, pod, _ := strings.Cut(line, " ")
		apps[app] += pod
	}
	return apps
}

// changedSince names the apps whose identities differ.
func (c *cluster) changedSince(before map[string]string, withAddresses bool) (apps []string) {
	after := c.identities(withAddresses)
	for _, app := range slices.Sorted(maps.Keys(before)) {
		if after[app] != before[app] {
			c.Logf("%s was\n%sand is\n%s", app, before[app], after[app])
			apps = append(apps, app)
		}
	}
	return apps
}

// ask calls each Service three times from the node a, and returns the answers of those that work.
func (c *cluster) ask() map[string]string {
	if c.clusterIPs == "" {
		c.clusterIPs = c.kubectl(`get services -A -o jsonpath='{range .items[*]}{.metadata.name} {.spec.clusterIP}{"\n"}{end}' | grep -Ew '` +
			strings.Join(everydayServices, "|") + "'")
	}
	out := c.a.Run(`while read -r name ip; do
		(data=$(curl -sf --fail-early -m 1 -H 'Connection: close' $ip $ip $ip) && echo "$name $data") &
	done <<<'` + strings.TrimSpace(c.clusterIPs) + "'; wait")
	answers := map[string]string{}
	for line := range strings.Lines(out) {
		name, data, _ := strings.Cut(strings.TrimSpace(line), " ")
		answers[name] = data
	}
	return answers
}

// everydayData waits until all serve, and returns their answers.
func (c *cluster) everydayData() (data map[string]string) {
	lab.Until(c, "all workloads serve", func() bool {
		data = c.ask()
		return len(data) == len(everydayServices)
	})
	if data["hostpath"] == "" || data["local"] == "" || data["bare"] == "" || data["scratch"] == "" {
		c.Fatalf("a workload has no data: %v", data)
	}
	return data
}

// awaitEverydayData returns when each workload began to answer with these data. It leaves out those
// that do not within three minutes.
func (c *cluster) awaitEverydayData(data map[string]string, since time.Time) map[string]time.Duration {
	served := map[string]time.Duration{}
	for end := time.Now().Add(3 * time.Minute); len(served) < len(data) && time.Now().Before(end); time.Sleep(time.Second / 2) {
		after := time.Since(since).Round(time.Second)
		answers := c.ask()
		for name, want := range data {
			got, answered := answers[name]
			if _, known := served[name]; !answered || got != want {
				delete(served, name)
			} else if !known {
				served[name] = after
			}
		}
	}
	return served
}
