package proxy

import (
	"strings"
	"testing"
	"time"
)

// fleet is three listed upstreams, a to c, with the steps that a proxy takes after each probe.
type fleet struct {
	clusters
	states   []*upstreamState
	now      time.Time
	starting bool
}

func newFleet(n int) *fleet {
	f := &fleet{now: epoch}
	for _, addr := range strings.Split("abc", "")[:n] {
		f.states = append(f.states, &upstreamState{addr: addr, health: health{state: Refused}})
	}
	return f
}

func (f *fleet) settled() { f.reselect(f.states, len(f.states), f.starting, f.now) }

// ready is one probe of each of these upstreams, which finds this cluster info.
func (f *fleet) ready(names string, p clusterInfo) {
	for _, name := range names {
		s := f.states[name-'a']
		f.now = f.now.Add(time.Second)
		s.state = Ready
		s.lastOKStart = f.now
		p.minRevision = f.revision
		p.seniority = p.revision
		f.observe(s, probeResult{began: f.now, at: f.now.Add(ms), state: Ready, clusterInfo: p})
		f.settled()
	}
}

func (f *fleet) down(names string, d time.Duration) {
	for _, name := range names {
		f.states[name-'a'].state = Refused
	}
	f.now = f.now.Add(d)
	f.settled()
}

func (f *fleet) usable() (names string) {
	for _, s := range f.states {
		if f.effectiveState(*s, f.starting).state.usable() {
			names += s.addr
		}
	}
	return names
}

func TestWhichClusterIsUsed(t *testing.T) {
	real := clusterInfo{cluster: "1", revision: 100, newlyFounded: true}
	newlyFounded := clusterInfo{cluster: "2", revision: 1, newlyFounded: true}
	refounded := clusterInfo{cluster: "1", revision: 1, newlyFounded: true}
	restored := clusterInfo{cluster: "2", revision: 90}
	for _, c := range []struct {
		name   string
		states int
		events func(*fleet)
		want   string
	}{
		{"another ID", 3, func(f *fleet) { f.ready("a", newlyFounded) }, "bc"},
		{"the same ID", 3, func(f *fleet) { f.ready("a", refounded) }, "bc"},
		{"the others are gone", 3, func(f *fleet) {
			f.down("bc", time.Hour)
			f.ready("a", newlyFounded)
		}, ""},
		{"a restart does not make it a restore", 2, func(f *fleet) {
			f.down("b", time.Hour)
			f.ready("a", newlyFounded)
			f.ready("a", clusterInfo{cluster: "2", revision: 5})
		}, ""},
		{"it joins again", 3, func(f *fleet) {
			f.ready("a", refounded)
			f.ready("a", real)
		}, "abc"},
		{"a takeover", 2, func(f *fleet) {
			f.down("b", time.Second)
			f.ready("a", real)
		}, "a"},
		{"a forced claim", 2, func(f *fleet) {
			f.ready("b", clusterInfo{cluster: "1", revision: 110})
			f.down("b", time.Minute)
			f.ready("a", clusterInfo{cluster: "1", revision: 101})
		}, "a"},
		{"--force-new-cluster beside a majority", 3, func(f *fleet) {
			for range 2 {
				f.ready("a", clusterInfo{cluster: "1", revision: 200})
				f.ready("bc", real)
			}
			f.ready("a", clusterInfo{cluster: "1", revision: 200})
		}, "bc"},
		{"a restore on one member", 3, func(f *fleet) {
			f.down("abc", time.Minute)
			f.ready("a", restored)
		}, "a"},
		{"not during an election", 3, func(f *fleet) {
			f.down("bc", time.Second)
			f.ready("a", restored)
		}, ""},
		{"a server of another cluster is listed", 3, func(f *fleet) {
			f.ready("a", restored)
			f.ready("bc", real)
			f.down("bc", time.Hour)
		}, ""},
		{"a majority is built anew", 3, func(f *fleet) { f.ready("ab", refounded) }, "ab"},
		{"and the last one follows", 3, func(f *fleet) { f.ready("abc", refounded) }, "abc"},
		{"the only server", 1, func(f *fleet) { f.ready("a", newlyFounded) }, "a"},
	} {
		f := newFleet(c.states)
		f.ready("abc"[:c.states], real)
		c.events(f)
		if f.usable() != c.want {
			t.Errorf("%s: clients may go to %q, want %q", c.name, f.usable(), c.want)
		}
	}
}

func TestWhichAPIServersAreUsed(t *testing.T) {
	for version, want := range map[int64]string{230: "", 50_000: "a"} { // an empty etcd; a deleted Service
		f := newFleet(2)
		f.ready("ab", clusterInfo{cluster: "one", version: 200})
		f.down("b", time.Hour)
		f.ready("a", clusterInfo{cluster: "another", version: version})
		if f.usable() != want {
			t.Errorf("a new Service at version %d: %q", version, f.usable())
		}
	}
}

// The new cluster is on this machine, and so answers first.
func TestStartBesideANewCluster(t *testing.T) {
	for _, id := range []string{"1", "2"} {
		f := newFleet(2)
		f.starting = true
		newlyFounded := clusterInfo{cluster: id, revision: 1, newlyFounded: true}
		f.ready("a", newlyFounded)
		f.ready("b", clusterInfo{cluster: "1", revision: 100})
		if f.usable() != "b" {
			t.Errorf("cluster %s, after the first probes: %q", id, f.usable())
		}
		f.ready("a", newlyFounded)
		f.starting = false
		if f.usable() != "b" {
			t.Errorf("cluster %s, afterwards: %q", id, f.usable())
		}
	}
}

func TestNewClusterWaitsForASilentServer(t *testing.T) {
	founded := clusterInfo{cluster: "2", revision: 1, newlyFounded: true, neverShared: true}
	f := newFleet(2)
	f.starting = true
	f.ready("a", founded)
	f.down("b", time.Hour)
	if !f.mayBeNew(f.states, 2) || f.mayBeNew(f.states[:1], 1) {
		t.Error("it must wait while b is listed, and only then")
	}
	f.ready("b", clusterInfo{cluster: "1", revision: 100})
	if f.mayBeNew(f.states, 2) || f.usable() != "b" {
		t.Errorf("after b's answer, clients go to %q", f.usable())
	}
}
