package platforms

import (
	"context"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/agent"
)

// The loser's agent starts while its etcd is down, after etcd's certificates were taken from it.
//
// Rules: P12.
func TestAgentStartsWhileEtcdIsDown(t *testing.T) {
	a, b := machines(t)
	c := kubeadm
	c.install(a)
	a.unit(nil, c.command(a)...)
	a.agent(nil)
	stopEtcd, stopAgent := b.unit(nil, c.command(b)...), b.agent(nil)
	whole(a, 1)

	// Without a data directory it waits. The etcd that comes was removed, and ends again and again.
	stopAgent()
	stopEtcd()
	a.put("first")
	stopAgent = b.agent(nil)
	b.until("it waits", func(st agent.Status) bool { return st.Reason == "etcd-down" && st.Unprotected })
	stopEtcd = b.unit(nil, c.command(b)...)
	whole(a, 2)

	// With one it knows the settings from before, and is added again before etcd has run.
	stopAgent()
	stopEtcd()
	a.put("second")
	b.agent(nil, "--data-dir", b.data)
	b.until("it is a learner", func(st agent.Status) bool { return st.Role == "catching-up" })
	b.unit(nil, c.command(b)...)
	whole(a, 3)
	b.has("first", "second")
}

// Talos and kubeadm take a data directory with any file in it for that of a member.
func TestEmptyDirectoryStaysEmpty(t *testing.T) {
	a, b := machines(t)
	c := configuration{minor: "3.7", flags: plain}
	c.install(a)
	before, err := os.Stat(a.data)
	a.must(err)
	a.agent(nil, "--data-dir", a.data)
	a.until("it has made its checks", func(st agent.Status) bool { return len(st.Checks) > 5 })
	c.check(a, "--data-dir", a.data)
	if out, code := a.twok(nil, "agent", "--data-dir", a.data); code != 1 ||
		!strings.Contains(out, "another agent") {
		t.Errorf("a second agent ends with %d: %s", code, out)
	}
	after, err := os.Stat(a.data)
	a.must(err)
	if files, _ := os.ReadDir(a.data); len(files) > 0 || !after.ModTime().Equal(before.ModTime()) {
		t.Fatalf("the directory was written to, and has %v", files)
	}
	a.unit(nil, c.command(a)...)
	c.run(b)
	whole(a, 1)
	a.eventually("the agent has its files", func(context.Context) error {
		if _, err := os.Stat(a.data + "/" + agent.StateFileName); err != nil {
			return err
		}
		_, err := os.Stat(a.data + "/twok-agent.lock")
		return err
	})
}

// kubeadm join adds a learner, starts its pod, and promotes that ID. The node was lost before, or
// kubeadm reset has removed its member.
//
// Rules: P12.
func TestKubeadmJoin(t *testing.T) {
	for _, how := range []string{"lost", "reset"} {
		t.Run(how, func(t *testing.T) {
			a, b := machines(t)
			c := kubeadm
			c.install(a)
			stopA, stopB := c.run(a), c.run(b)
			whole(a, 1)
			st := b.until("a status", func(agent.Status) bool { return true })
			if how == "reset" {
				id, err := strconv.ParseUint(st.MemberID, 16, 64)
				b.must(err)
				a.etcd("remove b", func(ctx context.Context, c *clientv3.Client) error {
					list, err := c.MemberList(ctx)
					if err == nil && len(list.Members) > 1 {
						_, err = c.MemberRemove(ctx, id)
					}
					return err
				})
			}
			b.lose(stopB)
			b.sh("rm -r data/*")
			a.put("alone")

			var learner uint64
			a.etcd("add b", func(ctx context.Context, c *clientv3.Client) error {
				added, err := c.MemberAddAsLearner(ctx, []string{"https://" + b.ip + ":2380"})
				if err == nil {
					learner = added.Member.ID
				}
				return err
			})
			c.run(b, "--initial-cluster-state=existing")
			promote(a, learner)
			whole(a, 1)
			b.has("alone")

			a.lose(stopA)
			b.put("the new member takes over")
			b.has("alone")
		})
	}
}

// lose kills a supervising agent and its etcd, which has a process group of its own.
func (m *machine) lose(stopAgent func()) {
	stopAgent()
	started := regexp.MustCompile(`"started etcd","pid":(\d+)`).FindAllStringSubmatch(m.log("agent"), -1)
	pid := started[len(started)-1][1]
	m.sh("kill -KILL " + pid + " || true; while [ -e /proc/" + pid + "/fd/0 ]; do sleep 0.05; done")
}
