package kubeadm

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

var plays = flag.String("plays", "",
	"selects among the plays of BenchmarkDatabase, TestPassingFaults or TestLikeTalos, such as twok/page/power")

// siteFault takes the site of b away for a while.
type siteFault struct {
	name      string
	lasts     time.Duration
	partition bool
	begin     func(*databaseCluster)
}

var siteFaults = []siteFault{
	{"partition-20s", 20 * time.Second, true, (*databaseCluster).separate},
	{"partition-45s", 45 * time.Second, true, (*databaseCluster).separate},
	{"partition-180s", 3 * time.Minute, true, (*databaseCluster).separate},
	{"power-loss", 2 * time.Minute, false, func(c *databaseCluster) { c.lose(c.b) }},
	{"reboot", 20 * time.Second, false, (*databaseCluster).shutDownSite},
}

// separate leaves both sites their arbiter if twok has to choose one. Otherwise it decides for a.
func (c *databaseCluster) separate() {
	if c.byPage && !c.stock {
		c.cut("a", "b")
	} else {
		c.cutOff(c.b)
	}
}

func (c *databaseCluster) shutDownSite() {
	if c.byPage {
		c.a.Run(strings.ReplaceAll(c.page("kubectl drain"), "NODE", "b"))
	}
	c.shutDown(c.b)
}

// BenchmarkDatabase is the table of docs/testing.md: CloudNativePG on a pair with twok, and on stock
// Kubernetes with three control-plane nodes. It fails if the page's settings lose a commit or have
// two primaries, or if the preferred primary's site loses a partition.
func BenchmarkDatabase(b *testing.B) {
	if !withDatabase {
		b.Skip("make check STEP=bench-database runs this")
	}
	selected, err := regexp.Compile(*plays)
	if err != nil {
		b.Fatal(err)
	}
	for _, name := range []string{"twok", "stock"} {
		b.Run(name, func(b *testing.B) {
			c := &databaseCluster{cluster: newPair(b, currentRelease, false, false), stock: name == "stock"}
			c.start()
			if !c.stock {
				c.playShortCuts(selected)
				c.setWatchers("--prefer-pods none") // these plays say which site wins
			}
			c.playAll("defaults", selected, b.ReportMetric)
			c.followPage()
			c.playAll("page", selected, b.ReportMetric)
		})
	}
}

func (c *databaseCluster) playAll(settings string, selected *regexp.Regexp, report func(float64, string)) {
	for _, f := range siteFaults {
		for _, operator := range []*lab.Machine{c.a, c.b} {
			if name := settings + "/" + f.name + "/operator-at-" + operator.Name; selected.MatchString(c.Name() + "/" + name) {
				c.step(name)
				c.play(name, f, operator, report)
			}
		}
	}
}

// arrange returns the node of each primary. The preferred one is at the site that is to win a
// partition, and else at the site that goes down.
func (c *databaseCluster) arrange(f siteFault, operator *lab.Machine) map[string]*lab.Machine {
	primaries := map[string]*lab.Machine{"db": c.b, "other": c.a}
	if f.partition {
		primaries = map[string]*lab.Machine{"db": c.a, "other": c.b}
	}
	c.restartKubelets()
	time.Sleep(20 * time.Second) // a kubelet that starts reports its pods as not ready until their probes pass
	// A new leader gives each node its whole grace period again, which delays a failover.
	c.moveLeader("kube-controller-manager", operator)
	c.moveOperator(operator)
	c.awaitDatabases()
	for name, node := range primaries {
		c.switchOver(name, node)
	}
	c.endBackOffs()
	c.awaitDatabases()
	if !c.stock {
		c.protected()
	}
	if c.byPage && !c.stock {
		c.a.Eventually("twok kubeadm check | grep 'the site of " + primaries["db"].Name + " has the preferred pods'")
	} else {
		c.moveEtcdLeader(primaries["db"])
	}
	c.awaitCommits()
	return primaries
}

// commitsAt says whether the clients of a node have had no pause for five seconds.
func (c *databaseCluster) commitsAt(node string) bool {
	since := time.Now().Add(-5 * time.Second)
	for _, name := range databases {
		if pauseAt(node, c.commits(name, since), since) > 3*time.Second {
			return false
		}
	}
	return true
}

func (c *databaseCluster) awaitCommits() {
	lab.Until(c, "all clients commit", func() bool { time.Sleep(2 * time.Second); return c.commitsAt("a") && c.commitsAt("b") })
}

func (c *databaseCluster) play(name string, f siteFault, operator *lab.Machine, report func(float64, string)) {
	primaries := c.arrange(f, operator)
	began := time.Now()
	c.Logf("the fault begins at %s", began.UTC().Format("15:04:05.0"))
	f.begin(c)
	end := time.Now().Add(f.lasts)
	time.Sleep(20 * time.Second)
	for time.Now().Before(end) && (f.partition || !c.commitsAt("a")) { // a node that is off does nothing more
		time.Sleep(min(3*time.Second, time.Until(end)))
	}
	c.heal()
	if !c.b.IsOn() {
		c.b.PowerOn()
	}
	c.kubectl("uncordon b")
	c.nodesAreReady(time.Now())
	c.awaitDatabases()
	c.awaitCommits()
	for _, database := range databases {
		commits := c.commits(database, began.Add(-5*time.Second))
		pause := pauseAt("a", commits, began)
		rows, code := c.query(database, "select id from commits")
		if code != 0 {
			c.Fatal(rows)
		}
		lost := countLost(commits, rows)
		overlap := twoPrimariesFor(commits)
		_, primary := c.primary(database)
		row := name + "/primary-at-" + primaries[database].Name
		c.Logf("FIGURE %s: pause %v, %d of %d commits lost, two primaries for %v, the primary is now at %s",
			row, pause, lost, len(commits), overlap, primary)
		c.Logf("pauses of %s: %s", database, strings.Join(describePauses("a", commits), "; "))
		report(pause.Seconds(), row+"-s")
		if c.byPage && !c.stock && (lost > 0 || overlap > 0 || primaries[database] == c.a && primary != "a") {
			c.Errorf("%s: want no loss, one primary at a time, and no failover away from a", row)
		}
	}
	if !c.stock {
		c.Log(c.acts(c.b, began))
	}
	c.Log(c.failoverLog(began))
}

// failoverLog shows where a pause goes: what the operator and the instances at a have logged since
// a fault, with each message once in ten seconds.
func (c *databaseCluster) failoverLog(began time.Time) string {
	return c.a.Run(fmt.Sprintf(`awk -v from=%s '
		$1 >= from && (match($0, /"message":"[^"]*"/) || match($0, /"msg":"[^"]*"/)) {
			split(FILENAME, name, "_")
			line = name[2] " " substr($0, RSTART, RLENGTH)
			if (!seen[substr($1, 1, 18) line]++) print substr($1, 12, 10), line
		}' /var/log/pods/*/manager/*.log /var/log/pods/*/postgres/*.log | sort`, began.UTC().Format("2006-01-02T15:04:05")))
}
