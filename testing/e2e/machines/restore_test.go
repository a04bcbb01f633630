package machines

import (
	"strconv"
	"strings"
	"testing"

	"twok/testing/lab"
)

// docs/tasks/restore.md as printed: a rollback, the loss of both disks, and of both machines.
func TestRestore(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newDefaults(t, "3.6")
	printed := func(text string) string { return lab.ManualCommands(t, "tasks/restore.md", text) }
	grow := func() {
		w.accept(w.b, w.invite(w.a, "twok pair init --yes"), "", 0, "The pair is protected")
	}
	var revision int64
	lose := func() {
		out := w.a.Run(`etcdctl put lost value -w fields | sed -n 's/"Revision" : //p'`)
		var err error
		revision, err = strconv.ParseInt(strings.TrimSpace(out), 10, 64)
		w.must(err)
	}
	restored := func() {
		for _, m := range w.members() {
			m.Eventually("twok status")
			m.Says(`etcdctl get old; test -z "$(etcdctl get lost)"`, 0, "value")
			m.Says("timeout 3 etcdctl watch old --rev "+strconv.FormatInt(revision+1, 10)+" || true", 0, "compacted")
			m.Says("! find /var/lib/etcd/default/member ! -user etcd | grep .", 0)
		}
	}
	grow()
	w.a.Eventually("twok backup now")
	id := strings.Fields(w.a.Run("twok backup list | grep ' ok$' | tail -n 1"))[0]
	key := []byte(w.a.Run("twok backup key"))
	w.a.Says("twok backup verify", 0, "verified snapshot "+id)

	w.step("a test restore beside the pair")
	w.same(w.a, etcdProcess, func() {
		w.a.Says("twok restore --yes --data-dir /root/test && test -s test/member/snap/db", 0, "none is used")
	})

	w.step("a rollback")
	lose()
	w.a.Says("twok restore --yes "+id, 40, "has a leader")
	w.b.Says(lab.Pasting("restore", strings.Replace(printed("--override-live-survivor"), "SNAPSHOT", id, 1)),
		0, "b accepts writes")
	restored()

	w.step("a rollback in supervise mode")
	w.a.Says("twok service install agent -- /usr/bin/etcd", 0)
	w.a.Eventually("twok status")
	lose()
	w.a.Says("twok restore --yes --override-live-survivor "+id, 0, "a accepts writes")
	restored()

	// Nothing runs on the machine of the command. The other one waits with an empty disk.
	units := map[*lab.Machine]string{w.a: "twok-etcd", w.b: "twok-agent etcd"}
	loseDisks := func(other *lab.Machine) {
		w.a.Eventually("twok backup now")
		lose()
		for m, units := range units {
			m.Run("systemctl kill -s KILL " + units + "; systemctl stop " + units + "; rm -r /var/lib/etcd/default")
			m.Put("/root/backup.key", key, 0o600)
		}
		other.Run("install -d -m 700 -o etcd /var/lib/etcd/default; systemctl start --no-block " + units[other])
	}
	w.step("both disks")
	loseDisks(w.a)
	w.b.Says(lab.Pasting("restore", printed("twok restore --backup-key-file")), 0,
		"watching the record", "b accepts writes")
	restored()

	w.step("both disks in supervise mode")
	loseDisks(w.b)
	w.a.Says("twok restore --yes --override-live-survivor --backup-key-file backup.key", 0, "a accepts writes")
	restored()

	w.step("both machines")
	w.a.Eventually("twok backup now")
	url := strings.TrimSpace(w.a.Run(". /etc/twok/agent.env; echo $TWOK_BACKUP"))
	lose()
	for _, m := range w.members() {
		m.PowerOff()
	}
	record := "cat /var/lib/twok-arbiter/v." + url[strings.LastIndex(url, "/")+1:]
	before := w.third.Run(record)
	w.a, w.b = w.boot("a"), w.boot("b")
	for _, m := range w.members() {
		w.installEtcd(m, "3.6")
		m.Run("systemctl start etcd")
	}
	w.a.Put("/root/backup.key", key, 0o600)
	command := strings.Replace(printed("on the first machine"), "URL", url+" --yes", 1) // as a person answers
	w.a.Says(lab.Pasting(w.token, command), 0, "a accepts writes", "run `twok pair init`")
	grow()
	restored()
	if after := w.third.Run(record); after != before {
		t.Errorf("the former record has changed from\n%s\nto\n%s", before, after)
	}
	w.b.Eventually("twok backup verify")
}
