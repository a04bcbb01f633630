package kubeadm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"twok/testing/lab"
)

// probeManifest has a pod on each node that writes through the Service default/kubernetes.
const probeManifest = `apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: probe, labels: {twok/failover: stand-in}}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: probe, namespace: probe}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: probe, namespace: probe}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
  subjects: [{kind: ServiceAccount, name: probe, namespace: probe}]
- apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: probe, namespace: probe}
  spec:
    selector: {matchLabels: {app: probe}}
    template:
      metadata: {labels: {app: probe}}
      spec:
        serviceAccountName: probe
        tolerations: [{operator: Exists}]
        containers:
        - name: probe
          image: localhost/probe:1
          args: [$(NODE), /log/probe.acks]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          volumeMounts: [{name: log, mountPath: /log}]
        volumes: [{name: log, hostPath: {path: /var/log}}]
`

// ack is a write that was acknowledged to a node's pod or to its kubectl.
type ack struct {
	name        string
	began, done time.Time
}

func (c *cluster) acks(m *lab.Machine, file string) (acks []ack) {
	out := m.Run("cat /var/log/" + file + ".acks 2>/dev/null || true")
	for line := range strings.Lines(out) {
		name, doneText, _ := strings.Cut(strings.TrimSpace(line), " ")
		began, beganErr := strconv.ParseInt(name[strings.LastIndex(name, "-")+1:], 10, 64)
		done, doneErr := strconv.ParseInt(doneText, 10, 64)
		if beganErr != nil || doneErr != nil {
			c.Fatalf("%s: %s.acks has the line %q", m.Name, file, line)
		}
		acks = append(acks, ack{name, time.Unix(0, began), time.Unix(0, done)})
	}
	return acks
}

// longestGap is the longest time without an acknowledged write since then, up to now.
func longestGap(acks []ack, since time.Time) (gap time.Duration) {
	last := since
	for _, a := range append(acks, ack{done: time.Now()}) {
		if a.done.After(last) {
			gap = max(gap, a.done.Sub(last))
			last = a.done
		}
	}
	return gap.Round(100 * time.Millisecond)
}

// works waits until the pods of these nodes have written since then.
func (c *cluster) works(since time.Time, nodes ...*lab.Machine) {
	c.Helper()
	for _, m := range nodes {
		lab.Until(c, "the pod of "+m.Name+" writes", func() bool {
			time.Sleep(200 * time.Millisecond)
			return slices.ContainsFunc(c.acks(m, "probe"), func(a ack) bool { return a.began.After(since) })
		})
	}
}

// kubectlLoop runs until /run/stop-kubectl exists. A worker has only the kubelet's kubeconfig, with
// which it reads its Node.
const kubectlLoop = `rm -f /run/stop-kubectl
until [ -e /run/stop-kubectl ]; do
	name=kubectl-$(hostname)-$(date +%s%N)
	config=/run/twok-kubeadm/admin.conf
	[ -e $config ] || config=/etc/kubernetes/admin.conf
	if [ -e $config ]; then
		set -- --kubeconfig $config create -n probe configmap $name
	else
		set -- --kubeconfig /etc/kubernetes/kubelet.conf get --raw /api/v1/nodes/$(hostname)
	fi
	if timeout 1.5 kubectl "$@" >/dev/null 2>&1; then echo $name $(date +%s%N) >>/var/log/kubectl.acks; fi
	sleep 0.3
done`

// observe runs kubectl on some nodes while something happens, and for some time afterwards. It logs
// the longest gaps of kubectl and of the pods there, and returns the longest of all.
func (c *cluster) observe(what string, nodes []*lab.Machine, after time.Duration, happen func()) (longest time.Duration) {
	c.Helper()
	var loops sync.WaitGroup
	for _, m := range nodes {
		loops.Go(func() { m.Try(kubectlLoop) })
	}
	defer loops.Wait()
	defer func() {
		for _, m := range nodes {
			m.Run("touch /run/stop-kubectl")
		}
	}()
	time.Sleep(2 * time.Second)
	since := time.Now()
	happen()
	time.Sleep(after)
	var figures []string
	for _, m := range nodes {
		pod := longestGap(c.acks(m, "probe"), since)
		kubectl := longestGap(c.acks(m, "kubectl"), since)
		longest = max(longest, pod, kubectl)
		figures = append(figures, fmt.Sprintf("%s: pod %v, kubectl %v", m.Name, pod, kubectl))
	}
	c.Logf("FIGURE %s; longest gaps: %s", what, strings.Join(figures, "; "))
	return longest
}

// controllers names the processes that exit when they cannot renew their lease for ten seconds.
func (c *cluster) controllers(m *lab.Machine) string {
	return m.Run("pidof kube-controller-manager kube-scheduler")
}

// audit looks for each ConfigMap whose creation was acknowledged.
func (c *cluster) audit() {
	c.Helper()
	var acks []ack
	for _, m := range c.members {
		acks = append(acks, c.acks(m, "probe")...)
		if slices.Contains(c.controlPlane, m) {
			acks = append(acks, c.acks(m, "kubectl")...)
		}
	}
	stored := map[string]bool{}
	for name := range strings.FieldsSeq(c.kubectl("get configmaps -n probe -o name")) {
		stored[strings.TrimPrefix(name, "configmap/")] = true
	}
	lost := slices.DeleteFunc(slices.Clone(acks), func(a ack) bool {
		return stored[a.name] || a.done.After(c.savedAt) && a.began.Before(c.restoredAt)
	})
	if len(lost) > 0 || len(acks) == 0 {
		c.Fatalf("of %d acknowledged writes these are lost: %v", len(acks), lost)
	}
	c.Logf("FIGURE audit: %d acknowledged writes, none lost", len(acks))
}

// nodesAreReady also waits until each kubelet has renewed its lease since then.
func (c *cluster) nodesAreReady(since time.Time) {
	c.Helper()
	for _, m := range c.members {
		c.a.Eventually(fmt.Sprintf(`export KUBECONFIG=%[3]s
			kubectl wait --for=condition=Ready --timeout=5s node/%[1]s
			at=$(kubectl get lease -n kube-node-lease %[1]s -o jsonpath={.spec.renewTime})
			test $(date -d $at +%%s) -ge %[2]d`, m.Name, since.Unix(), c.kubeconfig))
	}
}
