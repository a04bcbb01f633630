package proxy

import (
	"strings"
	"testing"
	"time"
)

// fleet is three listed servers, a to c, with the steps that a proxy takes after each probe.
type fleet struct {
	clusters
	servers  []*server
	now      time.Time
	starting bool
}

func newFleet(n int) *fleet {
	f := &fleet{now: epoch}
	for _, addr := range strings.Split("abc", "")[:n] {
		f.servers = append(f.servers, &server{addr: addr, health: health{cond: Refused}})
	}
	return f
}

func (f *fleet) settled() { f.settle(f.servers, len(f.servers), f.starting, f.now) }

// ready is one probe of each of these servers, which finds this position.
func (f *fleet) ready(names string, p position) {
	for _, name := range names {
		s := f.servers[name-'a']
		f.now = f.now.Add(time.Second)
		s.cond, s.good = Ready, f.now
		p.floor, p.seniority = f.revision, p.revision
		f.observe(s, sighting{began: f.now, at: f.now.Add(ms), result: Ready, position: p})
		f.settled()
	}
}

func (f *fleet) down(names string, d time.Duration) {
	for _, name := range names {
		f.servers[name-'a'].cond = Refused
	}
	f.now = f.now.Add(d)
	f.settled()
}

func (f *fleet) usable() (names string) {
	for _, s := range f.servers {
		if f.apply(*s, f.starting).cond.usable() {
			names += s.addr
		}
	}
	return names
}

func TestWhichClusterIsUsed(t *testing.T) {
	real := position{cluster: "1", revision: 100, founded: true}
	founded := position{cluster: "2", revision: 1, founded: true}
	refounded := position{cluster: "1", revision: 1, founded: true}
	restored := position{cluster: "2", revision: 90}
	for _, c := range []struct {
		name    string
		servers int
		events  func(*fleet)
		want    string
	}{
		{"another ID", 3, func(f *fleet) { f.ready("a", founded) }, "bc"},
		{"the same ID", 3, func(f *fleet) { f.ready("a", refounded) }, "bc"},
		{"the others are gone", 3, func(f *fleet) {
			f.down("bc", time.Hour)
			f.ready("a", founded)
		}, ""},
		{"a restart does not make it a restore", 2, func(f *fleet) {
			f.down("b", time.Hour)
			f.ready("a", founded)
			f.ready("a", position{cluster: "2", revision: 5})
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
			f.ready("b", position{cluster: "1", revision: 110})
			f.down("b", time.Minute)
			f.ready("a", position{cluster: "1", revision: 101})
		}, "a"},
		{"--force-new-cluster beside a majority", 3, func(f *fleet) {
			for range 2 {
				f.ready("a", position{cluster: "1", revision: 200})
				f.ready("bc", real)
			}
			f.ready("a", position{cluster: "1", revision: 200})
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
		{"the only server", 1, func(f *fleet) { f.ready("a", founded) }, "a"},
	} {
		f := newFleet(c.servers)
		f.ready("abc"[:c.servers], real)
		if c.events(f); f.usable() != c.want {
			t.Errorf("%s: clients may go to %q, want %q", c.name, f.usable(), c.want)
		}
	}
}

func TestWhichAPIServersAreUsed(t *testing.T) {
	for version, want := range map[int64]string{230: "", 50_000: "a"} { // an empty etcd; a deleted Service
		f := newFleet(2)
		f.ready("ab", position{cluster: "one", version: 200})
		f.down("b", time.Hour)
		if f.ready("a", position{cluster: "another", version: version}); f.usable() != want {
			t.Errorf("a new Service at version %d: %q", version, f.usable())
		}
	}
}

// The new cluster is on this machine, and so answers first.
func TestStartBesideANewCluster(t *testing.T) {
	for _, id := range []string{"1", "2"} {
		f := newFleet(2)
		f.starting = true
		founded := position{cluster: id, revision: 1, founded: true}
		f.ready("a", founded)
		f.ready("b", position{cluster: "1", revision: 100})
		if f.usable() != "b" {
			t.Errorf("cluster %s, after the first probes: %q", id, f.usable())
		}
		f.ready("a", founded)
		if f.starting = false; f.usable() != "b" {
			t.Errorf("cluster %s, afterwards: %q", id, f.usable())
		}
	}
}
