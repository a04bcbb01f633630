package kubeadm

import (
	"fmt"
	"regexp"
	"time"

	"twok/internal/kubeadm/facts"
	"twok/testing/lab"
)

const (
	shortCut       = 20 * time.Second
	shortCutTrials = 3
)

func (c *databaseCluster) setWatchers(flags string) {
	for _, m := range c.controlPlane {
		m.Run("twok kubeadm install " + flags)
	}
}

// playShortCuts is the worst case of asynchronous replication: the primaries are at b, and the only
// operator and etcd's leader at a, unless twok moves the leader. It fails if the defaults lose a commit.
func (c *databaseCluster) playShortCuts(selected *regexp.Regexp) {
	c.installTools(c.a)
	for _, m := range c.controlPlane { // or each trial would wait five minutes for the leader
		m.Run("twok service install agent --return-after 10s")
	}
	for _, s := range []struct {
		name, flags   string
		failoverDelay int
	}{
		{"watcher-off", "--mode off --prefer-pods none", 0},
		{"no-preference", "--mode enforce --prefer-pods none", 0},
		{"failover-delay", "--mode enforce --prefer-pods none", 60},
		{"defaults", "--mode enforce --prefer-pods " + facts.DefaultPreferPods, 0},
	} {
		name := "short-cut/" + s.name
		if !selected.MatchString(c.Name() + "/" + name) {
			continue
		}
		c.protected() // the loser of the last trial may still be held down
		c.setWatchers(s.flags)
		for _, database := range databases {
			c.kubectl(fmt.Sprintf(`patch cluster %s --type merge -p '{"spec": {"failoverDelay": %d}}'`,
				database, s.failoverDelay))
		}
		for range shortCutTrials {
			c.step(name)
			if lost := c.playShortCut(name, s.name == "defaults"); lost > 0 && s.name == "defaults" {
				c.Errorf("%s has lost %d commits", name, lost)
			}
		}
	}
}

func (c *databaseCluster) playShortCut(name string, isPreferred bool) (lost int) {
	c.restartKubelets()
	c.moveOperator(c.a)
	c.awaitDatabases()
	for _, database := range databases {
		c.switchOver(database, c.b)
	}
	c.endBackOffs()
	c.awaitDatabases()
	c.protected()
	c.moveEtcdLeader(c.a)
	if isPreferred {
		c.a.Eventually("twok kubeadm check | grep 'the site of b has the preferred pods'")
	}
	c.connectOperator(c.b)
	c.awaitCommits()
	began := time.Now()
	c.cut("a", "b")
	time.Sleep(shortCut)
	c.heal()
	c.nodesAreReady(time.Now())
	time.Sleep(shortCut) // the operator may begin a failover after the link has healed
	c.awaitDatabases()
	c.awaitCommits()
	for _, database := range databases {
		commits := c.commits(database, began.Add(-5*time.Second))
		rows, code := c.query(database, "select id from commits")
		if code != 0 {
			c.Fatal(rows)
		}
		_, primary := c.primary(database)
		lost += countLost(commits, rows)
		c.Logf("FIGURE %s/%s: pause at a %v, at b %v, %d of %d commits lost, the primary is now at %s",
			name, database, pauseAt("a", commits, began), pauseAt("b", commits, began),
			countLost(commits, rows), len(commits), primary)
	}
	return lost
}

// connectOperator restarts the operator at a, while new connections reach only one apiserver.
func (c *databaseCluster) connectOperator(to *lab.Machine) {
	defer c.onlyAPIServerOf(to, c.a)()
	c.kubectl("taint --overwrite node b test:NoSchedule")
	c.kubectl("delete -n cnpg-system pods --all")
	c.awaitOperator()
	c.kubectl("taint node b test-")
	c.moveOperator(c.a)
}
