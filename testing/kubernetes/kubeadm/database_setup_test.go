package kubeadm

import (
	"fmt"
	"strings"
	"time"

	"twok/testing/lab"
)

// There are two databases, so that one fault meets a primary at either site. The page prefers the
// site of the first.
var databases = []string{"db", "other"}

const asAdmin = "export KUBECONFIG=/etc/kubernetes/admin.conf\n"

// volumeManifest takes a database and a node.
const volumeManifest = `apiVersion: v1
kind: PersistentVolume
metadata: {name: %[1]s-%[2]s}
spec:
  storageClassName: %[1]s
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /srv/%[1]s}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[2]s]}]}]}}
`

// databaseManifest takes a name and an image. All else is the operator's default.
const databaseManifest = `apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: %[1]s}
spec:
  instances: 2
  imageName: %[2]s
  storage: {size: 1Gi, storageClass: %[1]s}
  bootstrap: {initdb: {postInitApplicationSQL: [create table commits (id text), grant all on commits to app]}}
`

const committersManifest = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: committers}
spec:
  selector: {matchLabels: {app: committers}}
  template:
    metadata: {labels: {app: committers}}
    spec:
      volumes: [{name: log, hostPath: {path: /run/volume}}]
      containers:
      - name: commit
        image: localhost/probe:1
        args: [commit, /log, db, other]
        volumeMounts: [{name: log, mountPath: /log}]
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: DB_PASSWORD, valueFrom: {secretKeyRef: {name: db-app, key: password}}}
        - {name: OTHER_PASSWORD, valueFrom: {secretKeyRef: {name: other-app, key: password}}}
`

// databaseCluster has the databases and their operator on a and b.
type databaseCluster struct {
	*cluster
	stock  bool // it has the third control-plane node c, and no twok
	byPage bool
}

func (c *cluster) apply(manifest string) {
	c.a.Put("/root/apply.yaml", []byte(manifest), 0o600)
	c.kubectl("apply -f apply.yaml")
}

func (c *databaseCluster) start() {
	c.kubectl("delete -n probe daemonset probe")
	c.kubectl("taint nodes a b node-role.kubernetes.io/control-plane-")
	if c.stock {
		c.c = c.boot("c", currentRelease)
		c.join(c.c, true)
		c.useOwnAPIServers()
	} else {
		c.prepare()
		for _, m := range c.members {
			m.Run(c.installCommand())
		}
		c.protected()
	}
	c.step("CloudNativePG")
	for _, m := range []*lab.Machine{c.a, c.b} {
		m.Run("for image in /run/shared/database/*.tar; do ctr -n k8s.io images import $image; done")
		for _, name := range databases {
			m.Run("mkdir -p /srv/" + name)
			c.apply(fmt.Sprintf(volumeManifest, name, m.Name))
		}
	}
	c.kubectl("apply --server-side -f /run/shared/database/operator.yaml")
	c.awaitOperator()
	for _, name := range databases {
		c.apply(fmt.Sprintf(databaseManifest, name, c.a.Run("cat /run/shared/database/image")))
	}
	c.awaitDatabases()
	c.apply(committersManifest)
	if !c.stock {
		c.a.Says("twok kubeadm check", 0, "Cluster default/db (its operator, Deployment cnpg-system/cnpg-controller-manager, is only on")
	}
}

func (c *databaseCluster) page(text string) string {
	return asAdmin + lab.ManualCommands(c, "cloudnative-pg.md", text)
}

func (c *databaseCluster) followPage() {
	c.step("the page's settings")
	c.byPage = true
	c.a.Run(c.page("patch deployment"))
	c.awaitOperator()
	before := strings.Split(strings.TrimSuffix(c.podsIn("-l cnpg.io/podRole=instance"), "; "), "; ")
	for _, name := range databases {
		c.a.Eventually(strings.Replace(c.page("dataDurability"), " db ", " "+name+" ", 1))
	}
	for _, pod := range before {
		lab.Until(c, "the instances are restarted", func() bool {
			time.Sleep(2 * time.Second)
			return !strings.Contains(c.podsIn("-l cnpg.io/podRole=instance"), pod)
		})
	}
	c.awaitDatabases()
	if !c.stock {
		for _, m := range c.controlPlane {
			m.Run(c.page("install --prefer-pods"))
		}
		c.a.Says("twok kubeadm check --wait 2m", 0, "the operator runs on more than one node for: Cluster default/db")
	}
}

func (c *databaseCluster) awaitOperator() {
	c.kubectl("rollout status --timeout 20s -n cnpg-system deployment")
}

// primary returns the pod and its node, or nothing while a database has not just one.
func (c *databaseCluster) primary(database string) (pod, node string) {
	words := strings.Fields(c.kubectl("get pods -l cnpg.io/instanceRole=primary,cnpg.io/cluster=" + database +
		" -o jsonpath='{.items[*].metadata.name} {.items[*].spec.nodeName}'"))
	if len(words) != 2 {
		return "", ""
	}
	return words[0], words[1]
}

func (c *databaseCluster) query(database, sql string) (string, int) {
	return c.a.Try(asAdmin + fmt.Sprintf(`timeout 20 kubectl exec service/%s-rw -c postgres -- psql -Atc %q app`, database, sql))
}

// awaitDatabases waits until each one is healthy and replicates. The kubelet's back-off may hold an
// instance for five minutes.
func (c *databaseCluster) awaitDatabases() {
	want := "streaming|async\n"
	if c.byPage {
		want = "streaming|quorum\n"
	}
	for _, name := range databases {
		for end := time.Now().Add(7 * time.Minute); ; time.Sleep(3 * time.Second) {
			state := c.kubectl("get cluster " + name + " -o jsonpath='{.status.readyInstances} {.status.phase}'")
			if state == "2 Cluster in healthy state" {
				state, _ = c.query(name, "select state, sync_state from pg_stat_replication")
			}
			if state == want {
				break
			} else if time.Now().After(end) {
				c.Fatalf("%s is not healthy: %s\n%s", name, state, c.kubectl("get pods -A -o wide"))
			}
		}
	}
}

// switchOver does what `kubectl cnpg promote` does.
func (c *databaseCluster) switchOver(database string, to *lab.Machine) {
	isThere := func() bool { _, node := c.primary(database); return node == to.Name }
	if isThere() {
		return
	}
	pod := c.kubectl("get pods -l cnpg.io/podRole=instance,cnpg.io/cluster=" + database +
		" --field-selector spec.nodeName=" + to.Name + " -o jsonpath={.items[0].metadata.name}")
	c.kubectl(fmt.Sprintf(`patch cluster %s --subresource status --type merge -p '{"status": {"targetPrimary": %q, `+
		`"targetPrimaryTimestamp": %q, "phase": "Switchover in progress"}}'`,
		database, pod, time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")))
	lab.Until(c, pod+" is the primary", func() bool { time.Sleep(2 * time.Second); return isThere() })
}

// moveOperator deletes the leader, and keeps its successor off that node until another one leads.
func (c *databaseCluster) moveOperator(to *lab.Machine) {
	leadsThere := func() bool {
		holder, _, _ := strings.Cut(c.kubectl("get -n cnpg-system leases -o jsonpath={.items[0].spec.holderIdentity}"), "_")
		return holder != "" && strings.Contains(c.kubectl("get -n cnpg-system pods -o name --field-selector spec.nodeName="+to.Name), holder)
	}
	c.awaitOperator()
	if leadsThere() {
		return
	}
	from := c.otherOfPair(to).Name
	c.kubectl("taint --overwrite node " + from + " test:NoSchedule")
	c.kubectl("delete -n cnpg-system pods --field-selector spec.nodeName=" + from)
	lab.Until(c, "the operator leads at "+to.Name, func() bool { time.Sleep(2 * time.Second); return leadsThere() })
	c.kubectl("taint node " + from + " test-")
	c.awaitOperator()
}

// endBackOffs replaces each replica that has restarted, because the kubelet would wait twice as long
// after each fault as after the one before.
func (c *databaseCluster) endBackOffs() {
	c.kubectl(`delete pods --ignore-not-found none $(kubectl --kubeconfig /etc/kubernetes/admin.conf get pods -l cnpg.io/instanceRole=replica ` +
		`-o jsonpath='{.items[?(@.status.containerStatuses[0].restartCount>0)].metadata.name}')`)
}
