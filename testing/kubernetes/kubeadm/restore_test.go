package kubeadm

import (
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// docs/tasks/restore.md as printed: a rollback, and the loss of both nodes.
func TestRestore(t *testing.T) {
	c := newPair(t, currentRelease, false, false)
	c.prepare()
	for _, m := range c.controlPlane {
		m.Says(c.installCommand(), 0)
	}
	c.protected()
	c.restore(c.saveBackup)
	c.restoreOnNewNodes()
}

func (c *cluster) restoreCommands(text string) string {
	return lab.ManualCommands(c, "tasks/restore.md", text)
}

// saveBackup returns the ID of a new snapshot.
func (c *cluster) saveBackup() string {
	c.a.Eventually("twok backup now")
	return strings.Fields(c.a.Run("twok backup list | grep ' ok$' | tail -n 1"))[0]
}

// saveFile returns the name of a snapshot that etcdctl has saved.
func (c *cluster) saveFile() string {
	c.a.Run(strings.ReplaceAll(lab.ManualCommands(c, "backup.md", "exec etcd-NODE"), "NODE", "a"))
	c.a.Run("mv /var/lib/etcd/snapshot.db .")
	return "snapshot.db"
}

// restore takes the running cluster back to a snapshot.
func (c *cluster) restore(save func() string) {
	c.step("a restore")
	c.kubectl("create configmap saved")
	c.savedAt = time.Now()
	snapshot := save()
	c.kubectl("create configmap not-saved")
	since := time.Now()
	command := strings.Replace(c.restoreCommands("--override-live-survivor"), "SNAPSHOT", snapshot, 1)
	c.a.Says(lab.Pasting("restore", command), 0, "a accepts writes")
	c.restoredAt = time.Now()
	c.kubectl("create configmap restored")
	c.Logf("FIGURE the restored API takes writes after %v", time.Since(since).Round(time.Second))
	c.protected()
	c.caches("saved", "not-saved")
	c.works(time.Now(), c.members...)
}

// caches waits until the cache of each apiserver, which version 0 reads, has only one of two names.
func (c *cluster) caches(has, lacks string) {
	for _, m := range c.controlPlane {
		m.Eventually("kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://" + c.address(m, "6443") +
			" get --raw '/api/v1/namespaces/default/configmaps?resourceVersion=0' >cached; " +
			`grep -q '"` + has + `"' cached; ! grep -q '"` + lacks + `"' cached`)
	}
}

// restoreOnNewNodes keeps nothing of the nodes but the backup key and the certificates.
func (c *cluster) restoreOnNewNodes() {
	c.step("a restore on new nodes")
	c.saveBackup()
	c.kubectl("create configmap lost")
	url := lastLine(c.a.Run(". /etc/twok/agent.env; echo $TWOK_BACKUP"))
	c.a.Run("twok backup key >/run/volume/backup.key; cp -a /etc/kubernetes/pki kubeadm.yaml /run/volume")
	for _, m := range c.controlPlane {
		m.PowerOff()
	}
	c.members, c.controlPlane = nil, nil
	c.a, c.b = c.boot("a", currentRelease), c.boot("b", currentRelease)
	c.a.Run("apt install ./twok_*.deb; cp /run/volume/{backup.key,kubeadm.yaml} .; " +
		"mkdir -p /etc/kubernetes; cp -a /run/volume/pki /etc/kubernetes")
	commands := strings.NewReplacer("URL", url+" --yes", "NODE", "a", "ADDRESS:2380", c.address(c.a, "2380")).
		Replace(strings.TrimSpace(c.restoreCommands("kubeadm init")))
	c.a.Says(lab.Pasting(c.joinToken, commands+" --config kubeadm.yaml"+allowCgroupV1()), 0,
		"run `kubeadm init --ignore-preflight-errors=DirAvailable--var-lib-etcd`")
	c.joined(c.a, true)
	c.kubectl("delete node b")
	c.kubectl("wait -n kube-system --for delete pod/kube-apiserver-b")
	install := lab.Pasting(c.joinToken, strings.Replace(c.restoreCommands("twok kubeadm install"), "URL", url, 1))
	c.a.Says(install, 0)
	c.b.Run("apt install ./twok_*.deb")
	c.join(c.b, true)
	c.b.Says(install, 0)
	c.protected()
	c.caches("restored", "lost")
}
