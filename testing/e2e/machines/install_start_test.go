package machines

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

// Under its own unit, an etcd that would be the only voter waits for its agent (P38). The audit
// after each step fails if the writer got an answer from such an etcd.
func TestRemediesOfStarts(t *testing.T) {
	if !alone(t, installTools) {
		return
	}
	o := &operator{installOn(newInstallation(t, "3.5", withDisks), signal)}
	for _, step := range []struct {
		name string
		play func(*operator)
	}{
		{"snapshot restored with Debian's etcdctl", (*operator).restoreOneMember},
		{"empty disk, and only this member in the flags", (*operator).foundOnEmptyDisk},
		{"force-new-cluster", (*operator).forceNewCluster},
		{"power cut of the survivor", (*operator).bootWithoutRoute},
	} {
		ok := t.Run(step.name, func(row *testing.T) {
			o.use(row)
			defer o.use(t)
			step.play(o)
			o.isProtected()
			o.audit()
		})
		if !ok {
			return
		}
	}
	o.removeFromSurvivor()
}

// waits starts a member's etcd, and checks that it serves nothing and that both journals say why.
func (o *operator) waits(m member, reason string) {
	o.Helper()
	m.Run("systemctl start --no-block " + m.unit)
	lab.Until(o.TB, "the journal of etcd says "+reason, func() bool {
		_, code := m.Try("journalctl -u " + m.unit + " | grep -a 'waits for the twok agent: " + reason + "'")
		return code == 0 || strings.Contains(o.statusOf(m), reason)
	})
	time.Sleep(3 * time.Second) // longer than etcd needs to lead alone
	if out, code := m.Try("ctl --command-timeout 2s put must-not x"); code == 0 {
		o.Fatalf("%s takes a write: %s", m.Name, out)
	}
}

func (o *operator) statusOf(m member) string {
	out, _ := m.Try("twok status")
	return out
}

func (o *operator) restoreOneMember() {
	script, err := lab.DebianEtcdctl(o.Context(), io.Discard)
	o.must(err)
	o.a.Put("/root/etcdctl", o.read(strings.TrimSuffix(script, "etcdctl")+"root/usr/bin/etcdctl"), 0o755)
	o.systemctl(o.a, "stop")
	o.b.Run("ctl snapshot save /root/snapshot.db")
	o.a.Put("/root/snapshot.db", []byte(o.b.Run("cat snapshot.db")), 0o600)
	o.a.Run(fmt.Sprintf(`mv %[1]s %[1]s.old
		./etcdctl snapshot restore snapshot.db --data-dir %[1]s
		chown -R etcd: %[1]s`, o.a.dataDir))
	o.waits(o.a, "founded-anew")
	o.told(o.a, "restored on this member only")
	o.a.Run(fmt.Sprintf("systemctl stop etcd; rm -r %[1]s %[1]s.old; chown etcd /var/lib/etcd", o.a.dataDir))
	o.startOnEmptyDisk(o.a)
}

// startOnEmptyDisk follows docs/tasks/replace-machine.md, because the first etcd may be ended.
func (o *operator) startOnEmptyDisk(m member) { m.Run("systemctl start --no-block " + m.unit) }

func (o *operator) foundOnEmptyDisk() {
	o.a.Run("cp /etc/default/etcd /root/settings; sed -i 's/,b=[^\"]*//' /etc/default/etcd")
	o.systemctl(o.a, "stop")
	o.a.Run(fmt.Sprintf("find %s -mindepth 1 -delete", o.a.dataDir))
	o.startOnEmptyDisk(o.a)
	o.armed()
	if out, code := o.a.Try(fmt.Sprintf("ls -d %s/member.set-aside-*/wal", o.a.dataDir)); code == 0 {
		o.Errorf("etcd has founded a cluster: %s", out)
	}
	o.a.Says("twok service install agent --json && cat /etc/default/etcd", 0, `"changed": true`,
		"ETCD_INITIAL_CLUSTER_STATE=")
	o.a.Run("cp /root/settings /etc/default/etcd")
	o.systemctl(o.a, "restart")
}

func (o *operator) forceNewCluster() {
	o.a.Run("twok pause")
	o.a.Run("systemctl stop etcd; echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/default/etcd")
	o.waits(o.a, "start-waits")
	o.told(o.a, "remove --force-new-cluster")
	o.a.Run("sed -i /FORCE_NEW/d /etc/default/etcd; systemctl restart etcd; twok resume")
}

func (o *operator) bootWithoutRoute() {
	o.b.PowerOff()
	o.told(o.a, bringBack)
	o.a.PowerOff()
	o.isolate(o.a.Name)
	o.a.BootEndsAt = "twok-agent.service" // etcd's unit waits, as one without a quorum does
	o.a.PowerOn()
	o.waits(o.a, "start-waits")
	o.a.Says("journalctl -u etcd", 0, "twok allow-start")
	o.a.Says(lab.Pasting("start", o.told(o.a, "twok allow-start")), 0)
	o.until(o.a.Name, "leads alone", isAlone)
	o.heal()
	o.b.PowerOn()
}

// removeFromSurvivor leaves a single etcd, which starts without anybody's consent.
func (o *operator) removeFromSurvivor() {
	o.b.PowerOff()
	o.told(o.a, bringBack)
	o.must(o.net.Set(network.Both("a", "third", network.All)...))
	o.a.Says("twok service remove agent --yes", 0)
	o.systemctl(o.a, "restart")
	o.written()
}
