package machines

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// The two runs begin with the primary at different sites, so each row has each member in each role.
func TestPatroni(t *testing.T) {
	for name, pigsty := range map[string]bool{"plain": false, "Pigsty": true} {
		t.Run(name, func(t *testing.T) {
			if alone(t, patroniTools) {
				newSites(t, patroniSetup{pigsty: pigsty}).live()
			}
		})
	}
}

func (s *sites) cutLink(*lab.Machine) { s.partition() }

func (s *sites) cutOff(m *lab.Machine) { s.isolate(m.Name) }

func (s *sites) powerOff(m *lab.Machine) {
	s.cutOff(m)
	m.PowerOff()
}

func (s *sites) shutDown(m *lab.Machine) {
	m.ShutDown()
	s.cutOff(m)
}

// endFault heals the network, and starts the machine if it is off.
func (s *sites) endFault(hit *lab.Machine) {
	s.heal()
	if !hit.IsOn() {
		hit.PowerOn()
	}
}

func (s *sites) live() {
	// The restart hands over, so the member list lacks the primary's own member for a moment.
	restartAndCut := func(replica *lab.Machine) {
		s.other(replica).Run("systemctl stop etcd; sleep 12; systemctl start etcd")
		wouldSurvive(s.other(replica))
		s.cutLink(replica)
	}
	// As without step 3 of the page, etcd's leader is at the replica's site.
	cutAtFollower := func(m *lab.Machine) {
		s.other(m).Run("twok-weight on_start primary")
		wouldSurvive(s.other(m))
		s.cutLink(m)
	}
	primary := s.first()
	installed := time.Now()
	s.followPage()
	s.settle(primary)
	s.audit("the installation", installed, primary, false)
	s.restartWhileDrained(s.other(primary))
	for _, c := range []struct {
		name        string
		fault       func(*lab.Machine)
		hitsPrimary bool
	}{
		{"partition", s.cutLink, false},
		{"partition after a restart of the primary's etcd", restartAndCut, false},
		{"the primary's site is cut off, also from the arbiter", s.cutOff, true},
		{"partition, with the primary at the other site", s.cutLink, false},
		{"the replica loses its power", s.powerOff, false},
		{"the primary loses its power", s.powerOff, true},
		{"the replica shuts down", s.shutDown, false},
		{"the primary shuts down", s.shutDown, true},
		{"partition, with etcd's leader at the replica's site", cutAtFollower, true},
	} {
		s.settle(primary)
		hit := s.other(primary)
		if c.hitsPrimary {
			hit = primary
		}
		began := time.Now()
		c.fault(hit)
		primary = s.other(hit)
		s.awaitCommit(c.name, primary)
		s.endFault(hit)
		s.settle(primary)
		s.audit(c.name, began, primary, c.hitsPrimary)
	}
	s.rebootAlone(primary)
	s.synchronous(primary)
	// No callback lowers the weight of a site whose Patroni is stopped while its etcd runs.
	primary.Run("systemctl stop patroni")
	wouldSurvive(s.other(primary))
	primary.Run("systemctl start patroni")
	s.remove(s.other(primary))
}

// restartWhileDrained restarts Patroni at a site whose etcd cannot start.
func (s *sites) restartWhileDrained(replica *lab.Machine) {
	primary := s.other(replica)
	began := time.Now()
	primary.Run("twok drain " + replica.Name)
	replica.Eventually("! systemctl is-active etcd")
	replica.Run("timeout 60 systemctl restart patroni")
	primary.Run("timeout 30 patronictl -c /etc/patroni/config.yml list")
	s.replicates(primary)
	primary.Run("twok undrain")
	s.settle(primary)
	s.audit("a restart at a drained site", began, primary, false)
}

// rebootAlone starts the primary's machine while the other one is off.
func (s *sites) rebootAlone(primary *lab.Machine) {
	replica := s.other(primary)
	replica.ShutDown()
	s.partition()
	primary.ShutDown()
	primary.PowerOn()
	s.awaitCommit("a reboot of the only site", primary)
	primary.Run("timeout 30 patronictl -c /etc/patroni/config.yml list")
	s.heal()
	replica.PowerOn()
	s.settle(primary)
}

// synchronous measures how long commits hang in a partition, also with the page's remedy.
func (s *sites) synchronous(primary *lab.Machine) {
	for _, c := range []struct{ name, command string }{
		{"a partition with synchronous_mode", setSynchronous + "true"},
		{"the same with the page's settings", s.shortenTimers()},
	} {
		primary.Run(c.command)
		awaitSynchronous(primary)
		began := time.Now()
		s.partition()
		s.awaitCommit(c.name, primary)
		s.heal()
		s.settle(primary)
		s.audit(c.name, began, primary, false)
	}
	primary.Run(setSynchronous + "false")
}

const setSynchronous = "patronictl -c /etc/patroni/config.yml edit-config --force -s synchronous_mode="

// shortenTimers is the page's command, and the time until both sites have read its settings.
func (s *sites) shortenTimers() string {
	return lab.ManualCommands(s, "patroni.md", "wal_sender_timeout") + "sleep 12"
}

// PostgreSQL knows the synchronous standby before etcd does. As the page says, Patroni before 4.0.6
// never drops one that it loses in between, with or without twok.
func awaitSynchronous(primary *lab.Machine) {
	primary.Eventually("patronictl -c /etc/patroni/config.yml list | grep 'Sync Standby'")
}

// remove takes twok away. The primary must stay, and a switchover must not call the deleted script.
func (s *sites) remove(primary *lab.Machine) {
	s.settle(primary)
	began := time.Now()
	s.followRemoval()
	s.awaitCommit("the removal", primary)
	s.audit("the removal", began, primary, false)

	next := s.other(primary)
	began = time.Now()
	primary.Run("patronictl -c /etc/patroni/config.yml switchover --force --candidate " + next.Name)
	s.replicates(next)
	for _, m := range []*lab.Machine{primary, next} {
		if log := patroniLog(m, began); strings.Contains(log, "twok-weight") {
			s.Errorf("%s still calls twok-weight:\n%s", m.Name, log)
		}
	}
}

// After lockTime a primary without its lock has stopped, and one that goes on has renewed it.
const lockTime = 25 * time.Second

// awaitCommit waits for a commit after lockTime.
func (s *sites) awaitCommit(name string, primary *lab.Machine) {
	s.Helper()
	time.Sleep(lockTime)
	now := time.Now()
	lab.Until(s, "the primary commits after: "+name, func() bool {
		time.Sleep(500 * time.Millisecond)
		return len(s.commits(primary, now)) > 0
	})
}

// settle waits until the replica streams, and the primary's site is the one that would survive.
func (s *sites) settle(primary *lab.Machine) {
	s.Helper()
	s.replicates(primary)
	wouldSurvive(primary)
}

func (s *sites) replicates(primary *lab.Machine) {
	s.Helper()
	primary.Eventually(`psql -h /tmp -U postgres -Atc "select state from pg_stat_replication" | grep streaming`)
	s.other(primary).Eventually("curl -sf " + s.other(primary).Name + ":8008/replica")
}

func patroniLog(m *lab.Machine, since time.Time) string {
	return m.Run(fmt.Sprintf("journalctl -u patroni --since @%d", since.Unix()))
}

func wouldSurvive(primary *lab.Machine) {
	primary.Helper()
	primary.Eventually(fmt.Sprintf(
		"twok status | grep 'partitions now, %[1]s takes over.* %[1]s has the higher weight\\.'", primary.Name))
}

type commit struct{ began, done time.Time }

// commits are those at a machine's PostgreSQL that began after a moment.
func (s *sites) commits(m *lab.Machine, since time.Time) (commits []commit) {
	for line := range strings.Lines(m.Run("cat /var/log/commits 2>/dev/null || true")) {
		var began, done int64
		_, err := fmt.Sscan(line, &began, &done)
		s.must(err)
		if began > since.UnixNano() {
			commits = append(commits, commit{time.Unix(0, began), time.Unix(0, done)})
		}
	}
	return commits
}

// audit fails if the other site has committed after the primary's first commit, or at all if the
// primary was to stay.
func (s *sites) audit(name string, since time.Time, primary *lab.Machine, moved bool) {
	own := s.commits(primary, since)
	former := s.commits(s.other(primary), since)
	if len(former) > 0 {
		last := former[len(former)-1].done
		if !moved || last.After(own[0].began) {
			s.Errorf("%s: two primaries: %s committed from %v, and the other site until %v",
				name, primary.Name, own[0].began, last)
		}
	}
	log := patroniLog(primary, since)
	if !moved && strings.Contains(log, "demoting self") {
		s.Errorf("%s: the primary was demoted:\n%s", name, log)
	}
	s.Logf("FIGURE %s: the longest gap between commits is %v", name, s.longestGap(since))
}

// longestGap is the longest time after a moment in which neither site has committed.
func (s *sites) longestGap(since time.Time) (gap time.Duration) {
	all := slices.Concat(s.commits(s.a, since), s.commits(s.b, since))
	slices.SortFunc(all, func(x, y commit) int { return x.done.Compare(y.done) })
	last := since
	for _, c := range all {
		gap = max(gap, c.done.Sub(last))
		last = c.done
	}
	return gap.Round(100 * time.Millisecond)
}
