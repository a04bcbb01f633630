package kubeadm

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"twok/testing/lab"
)

// applicationsManifest has a Service with a replica on each node, a Deployment with one replica, and
// a StatefulSet whose volume all nodes can reach.
const applicationsManifest = `apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Service, metadata: {name: spread}, spec: {selector: {app: spread}, ports: &ports [{port: 80, targetPort: 8080}]}}
- {apiVersion: v1, kind: Service, metadata: {name: single}, spec: {selector: {app: single}, ports: *ports}}
- {apiVersion: v1, kind: Service, metadata: {name: stateful}, spec: {selector: {app: stateful}, ports: *ports}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: spread}
  spec:
    replicas: %d
    selector: {matchLabels: {app: spread}}
    template:
      metadata: {labels: {app: spread}}
      spec:
        affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [
          {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: spread}}}]}}
        containers: &serve [{name: serve, image: "localhost/probe:1", args: [serve]}]
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: single}
  spec:
    selector: {matchLabels: {app: single}}
    template: {metadata: {labels: {app: single}}, spec: {containers: *serve}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: data}
  spec:
    capacity: {storage: 1Gi}
    accessModes: [ReadWriteOnce]
    hostPath: {path: /run/volume}
    nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: stateful}
  spec:
    selector: {matchLabels: {app: stateful}}
    volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
    template:
      metadata: {labels: {app: stateful}}
      spec:
        containers:
        - name: serve
          image: localhost/probe:1
          args: [serve, /data/stateful.log]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          volumeMounts: [{name: data, mountPath: /data}]
`

// clientsManifest takes a node. The operator is a controller manager with one idle controller: a
// real client of client-go, which exits when it cannot renew its Lease for ten seconds.
const clientsManifest = `apiVersion: v1
kind: List
items:
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: probe}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
  subjects: [{kind: ServiceAccount, name: probe, namespace: probe}]
- apiVersion: v1
  kind: Pod
  metadata: {name: clients, labels: {app: clients}}
  spec:
    nodeName: %s
    serviceAccountName: probe
    terminationGracePeriodSeconds: 1
    volumes: [{name: log, hostPath: {path: /run/volume}}]
    containers:
    - {name: ask, image: "localhost/probe:1", args: [ask, /log/calls.log], volumeMounts: [{name: log, mountPath: /log}]}
    - name: operator
      image: localhost/kube-controller-manager:%s
      command: [/bin/kube-controller-manager]
      args: [--controllers=ttl-after-finished-controller, --secure-port=0, --leader-elect-resource-name=operator,
        --leader-elect-resource-namespace=probe]
`

// startApplications puts the single pods on a node.
func (c *cluster) startApplications(on *lab.Machine) {
	c.kubectl("taint nodes --all node-role.kubernetes.io/control-plane- || true")
	c.a.Put("/root/applications.yaml", fmt.Appendf(nil, applicationsManifest, len(c.members)), 0o600)
	c.onlyOn(on, func() { c.kubectl("apply -n probe -f applications.yaml") })
}

// onlyOn lets the single pods that place makes land on a node.
func (c *cluster) onlyOn(m *lab.Machine, place func()) {
	c.kubectl("cordon -l kubernetes.io/hostname!=" + m.Name)
	place()
	c.kubectl("get -n probe pod stateful-0")
	c.kubectl("wait -n probe --for condition=Ready --timeout 5s pod -l 'app in (single, stateful)'")
	c.kubectl("uncordon -l kubernetes.io/hostname!=" + m.Name)
	c.kubectl("rollout status -n probe deployment/spread")
}

// podsOf has the UID and the node of each pod of an application that is not being deleted.
func (c *cluster) podsOf(app string) string { return c.podsIn("-n probe -l app=" + app) }

func (c *cluster) podsIn(selection string) string {
	return c.kubectl("get pods " + selection + ` -o go-template='{{range .items}}` +
		`{{if not .metadata.deletionTimestamp}}{{.metadata.uid}} on {{.spec.nodeName}}; {{end}}{{end}}'`)
}

func (c *cluster) placeSinglePods(host *lab.Machine) {
	on := " on " + host.Name + ";"
	if !strings.Contains(c.podsOf("single"), on) || !strings.Contains(c.podsOf("stateful"), on) {
		// The timeout ends a wait in which kubectl takes the new stateful-0 for the old one.
		c.onlyOn(host, func() { c.kubectl("delete pods --timeout 45s -n probe -l 'app in (single, stateful)'") })
	}
}

// prepareLoss makes the loss of a node as bad as it can be. That node gets the leaders, and the
// clients at the survivor are connected to its apiserver, unless zones keep them at their own.
// host gets the single pods.
func (c *cluster) prepareLoss(victim, host, survivor *lab.Machine) {
	c.placeSinglePods(host)
	for _, leader := range []string{"kube-controller-manager", "kube-scheduler"} {
		c.moveLeader(leader, victim)
	}
	c.kubectl("delete -n probe --ignore-not-found pod/clients lease/operator")
	if c.form != "" {
		defer survivor.Run("rm /var/log/preferred-backend; sleep 1") // until the translator's next read
		survivor.Run("printf " + c.net.Host(victim.Name) + " >/var/log/preferred-backend; sleep 1")
	} else if !c.apiByZone {
		defer c.onlyAPIServerOf(victim, survivor)()
	}
	c.startClients(survivor)
}

// onlyAPIServerOf resets the new connections of a node's pods to any other apiserver.
func (c *cluster) onlyAPIServerOf(server, node *lab.Machine) (undo func()) {
	node.Run(fmt.Sprintf(`nft -f - <<END
table inet test {
	chain prerouting { type filter hook prerouting priority 0; iifname "veth*" ct status dnat tcp dport { 6443, 7445 } ip daddr != %s ct state new reject with tcp reset; }
}
END`, c.net.Host(server.Name)))
	return func() { node.Run("nft delete table inet test") }
}

func (c *cluster) startClients(on *lab.Machine) {
	c.a.Put("/root/clients.yaml", fmt.Appendf(nil, clientsManifest, on.Name, c.version(currentRelease)), 0o600)
	c.kubectl("apply -n probe -f clients.yaml")
	c.kubectl("get -n probe lease operator")
	c.untilAllWork(time.Now())
}

// moveLeader ends the leaders of other nodes, until the one of this node has the Lease.
func (c *cluster) moveLeader(name string, to *lab.Machine) {
	holder := func() string {
		host, _, _ := strings.Cut(c.kubectl("get -n kube-system lease "+name+" -o jsonpath={.spec.holderIdentity}"), "_")
		return host
	}
	if holder() == to.Name {
		return
	}
	signal := func(signal string) {
		for _, m := range c.controlPlane {
			if m != to {
				m.Try("pkill -" + signal + " -f '^" + name + " .*--kubeconfig'") // it may be restarting
			}
		}
	}
	signal("STOP")
	c.kubectl("patch -n kube-system lease " + name + ` -p '{"spec": {"holderIdentity": ""}}'`)
	lab.Until(c, name+" leads at "+to.Name, func() bool { time.Sleep(time.Second); return holder() == to.Name })
	signal("CONT")
	for _, m := range c.controlPlane { // the former leader exits, and is started again
		if m != to {
			m.Eventually("pid=$(pgrep -f '^" + name + " .*--kubeconfig'); sleep 13; kill -0 $pid")
		}
	}
}

// call is a line of a workload's log.
type call struct {
	what  string
	began time.Time
	ok    bool
}

func (c *cluster) calls(file string) (calls []call) {
	text, err := os.ReadFile(filepath.Join(c.volume, file))
	if err != nil && !os.IsNotExist(err) {
		c.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if !strings.HasSuffix(line, "\n") {
			break // it is being written
		}
		began, err := strconv.ParseInt(words[1], 10, 64)
		c.must(err)
		calls = append(calls, call{words[0], time.Unix(0, began), words[2] == "true"})
	}
	slices.SortFunc(calls, func(a, b call) int { return a.began.Compare(b.began) })
	return calls
}

// service is what the calls of one kind have met since a fault.
type service struct {
	lastFailure time.Duration // after the fault
	longestGap  time.Duration // between two answers
	works       bool          // for the last four seconds
}

func (s service) String() string {
	return fmt.Sprintf("(last failure %v, longest gap %v, works %t)", s.lastFailure, s.longestGap, s.works)
}

func (c *cluster) services(fault time.Time) map[string]service {
	all := map[string]service{}
	answered := map[string]time.Duration{}
	for _, call := range c.calls("calls.log") {
		after, s := call.began.Sub(fault).Round(100*time.Millisecond), all[call.what]
		switch {
		case after < 0:
			continue
		case call.ok:
			s.longestGap = max(s.longestGap, after-answered[call.what])
			answered[call.what] = after
		case call.what != "idle" || s.lastFailure == 0: // of that connection, the first end counts
			s.lastFailure = after
		}
		s.works = call.ok && after-s.lastFailure > 4*time.Second
		all[call.what] = s
	}
	return all
}

// untilWork waits until the calls of some kinds have worked for some seconds.
func (c *cluster) untilWork(fault time.Time, patience time.Duration, kinds ...string) map[string]service {
	c.Helper()
	for ; ; time.Sleep(time.Second) {
		all := c.services(fault)
		if !slices.ContainsFunc(kinds, func(kind string) bool { return !all[kind].works }) {
			return all
		}
		if time.Since(fault) > patience {
			c.Fatalf("%v do not all work after %v: %+v", kinds, patience, all)
		}
	}
}

func (c *cluster) untilAllWork(since time.Time) map[string]service {
	c.Helper()
	return c.untilWork(since, 2*time.Minute, "dns", "spread", "single", "stateful")
}

// operatorExits counts how often the operator has ended.
func (c *cluster) operatorExits(at *lab.Machine) int {
	out := at.Eventually("kubectl --kubeconfig " + c.kubeconfig + " --server https://" + c.address(at, "6443") +
		` get -n probe pod clients -o jsonpath='{.status.containerStatuses[?(@.name=="operator")].restartCount}'`)
	exits, err := strconv.Atoi(out)
	c.must(err)
	return exits
}

// auditStatefulSet fails if a process of its pod has written after the next one has begun.
func (c *cluster) auditStatefulSet() {
	c.Helper()
	var processes []string
	for _, line := range c.calls("stateful.log") {
		i := slices.Index(processes, line.what)
		if i < 0 {
			processes = append(processes, line.what)
		} else if i != len(processes)-1 {
			c.Fatalf("the StatefulSet's pod has run twice: %s wrote at %v, and these began: %v",
				line.what, line.began, processes)
		}
	}
	if len(processes) < 2 {
		c.Fatalf("the StatefulSet's pod has never moved: %v", processes)
	}
	c.Logf("FIGURE audit: %d processes of the StatefulSet's pod, never two at a time", len(processes))
}
