package e2e

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/agent"
	"twok/internal/pair/member"
	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
)

// etcdState is what must not change while twok is installed and removed.
type etcdState struct {
	pid     int
	started string // the process's start, in the kernel's ticks
	id      uint64 // member ID
	leader  uint64
	term    uint64
	changes float64 // etcd_server_leader_changes_seen_total
}

func (p *pair) etcdState(site string) etcdState {
	p.Helper()
	s := p.Site(site)
	l := etcdState{pid: p.etcdPID(site)}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", l.pid))
	p.Must(err)
	_, rest, _ := strings.Cut(string(stat), ") ")
	f := strings.Fields(rest)
	if len(f) < 20 {
		p.Fatalf("/proc/%d/stat: %q", l.pid, stat)
	}
	l.started = f[19] // field 22
	st := p.Status(site)
	l.id, l.leader, l.term = st.Header.MemberId, st.Leader, st.RaftTerm
	l.changes = p.metric(s.ClientURL, "etcd_server_leader_changes_seen_total")
	return l
}

func (p *pair) metric(url, name string) float64 {
	p.Helper()
	tls, err := p.Config.TLS.Client()
	p.Must(err)
	req, err := http.NewRequestWithContext(p.WaitContext(), http.MethodGet, url+"/metrics", nil)
	p.Must(err)
	resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: tls, DisableKeepAlives: true}}).Do(req)
	p.Must(err)
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if v, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			f, err := strconv.ParseFloat(v, 64)
			p.Must(err)
			return f
		}
	}
	p.Fatalf("%s has no %s", url, name)
	return 0
}

func (p *pair) etcdStates() [2]etcdState { return [2]etcdState{p.etcdState("a"), p.etcdState("b")} }

// undisturbed: both etcds are the same processes, with the same leader in the same term, and every
// write was answered.
func (p *pair) undisturbed(what string, before [2]etcdState) {
	p.Helper()
	p.WaitForWrite(what + ": a write")
	if now := p.etcdStates(); now != before {
		p.Errorf("%s: the etcds were %+v, are %+v", what, before, now)
	}
	if n := p.Writer.Unknown(); n != 0 {
		p.Errorf("%s: %d writes failed", what, n)
	}
}

// load writes all the time; a write that takes longer than any election failed.
func (p *pair) load(sites ...string) { p.Helper(); p.WriteWithTimeout(time.Minute, sites...) }

// slowElections is for tests in which no election may happen. With a short election timeout a busy
// machine is enough to cause one.
func slowElections(c *lab.Config) {
	c.Timing, c.ClaimAfter = lab.Timing{Heartbeat: 100 * time.Millisecond, Election: 5 * time.Second}, 11*time.Second
}

// claimAfter starts both agents anew with another claim-after.
func (p *pair) claimAfter(d time.Duration) {
	p.Helper()
	for _, name := range lab.Sites {
		p.Site(name).AgentFlags("--claim-after", d.String())
		p.restart(name, "")
	}
	p.WaitForWhole()
}

// bare is a pair of etcds that nobody watches over, under load.
func bare(t *testing.T, minor string, opts ...func(*lab.Config)) *pair {
	t.Helper()
	p := prepare(t, minor, append([]func(*lab.Config){external, slowElections}, opts...)...)
	p.Must(p.StartArbiter(p.WaitContext()))
	for _, name := range lab.Sites {
		p.Must(p.Site(name).StartEtcd())
	}
	p.Must(p.WaitServing(p.WaitContext()))
	p.LeaderSite()
	p.load()
	return p
}

func (p *pair) on() {
	p.Helper()
	for _, name := range lab.Sites {
		p.Must(p.Site(name).StartAgent())
	}
}

func (p *pair) off() {
	p.Helper()
	for _, name := range lab.Sites {
		p.Site(name).StopAgent()
		if p.Site(name).AgentAlive() {
			p.Fatalf("the agent of %s lives", name)
		}
	}
}

// twokKeys are the keys that twok has in the pair.
func (p *pair) twokKeys() (keys []string) {
	p.Helper()
	get, err := p.Client(p.LeaderSite()).Get(p.WaitContext(), "/twok/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	p.Must(err)
	for _, kv := range get.Kvs {
		keys = append(keys, string(kv.Key))
	}
	return keys
}

// extraFiles returns the names beside etcd's own directory.
func (p *pair) extraFiles(site string) (names []string) {
	p.Helper()
	ds, err := os.ReadDir(p.Site(site).DataDir)
	p.Must(err)
	for _, d := range ds {
		if d.Name() != "member" {
			names = append(names, d.Name())
		}
	}
	return names
}

// TestOnAndOff: twok is installed on a healthy pair under load, removed, installed again: no etcd is
// stopped, no leader changes, no write fails, and nothing stays but the token's key, the record and
// two files beside each member's data. Then a cut fails over.
func TestOnAndOff(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := bare(t, minor)
		if keys := p.twokKeys(); len(keys) != 0 || len(p.extraFiles("a"))+len(p.extraFiles("b")) != 0 {
			t.Fatalf("before twok: keys %q, files %q %q", keys, p.extraFiles("a"), p.extraFiles("b"))
		}
		before := p.etcdStates()
		p.on()
		first := p.WaitForWhole()
		p.undisturbed("on", before)
		p.off()
		p.undisturbed("off", before)
		if keys := p.twokKeys(); !slices.Equal(keys, []string{pairtoken.Key}) {
			t.Errorf("off: the keys %q", keys)
		}
		for _, name := range lab.Sites {
			if names := p.extraFiles(name); !slices.Equal(names, []string{member.AgentLockName, agent.StateFileName}) {
				t.Errorf("off: beside the data of %s: %q", name, names)
			}
			if _, err := p.Site(name).Health(p.WaitContext()); err == nil {
				t.Errorf("off: the health endpoint of %s answers", name)
			}
		}
		rec := p.record()
		p.consistently("nothing touches the record", 3*time.Second, func(context.Context) error {
			if now := p.record(); now != rec {
				return fmt.Errorf("it was %+v, is %+v", rec, now)
			}
			return nil
		})
		p.undisturbed("off for a while", before)
		p.on()
		if again := p.WaitForWhole(); again.ID != first.ID || again.Generation != first.Generation || again.Survivor != first.Survivor {
			t.Errorf("on again: the record was %+v, is %+v", first, again)
		}
		p.undisturbed("on again", before)
		p.Writer.Stop()
		p.Log(p.Audit())
		p.Write()
		p.failover(lab.CutLink)
	})
}

// TestOffWhileAlone: both agents are removed while one member is alone as the survivor. It goes
// on alone, also when the link is whole again: nobody adds the other one. Once they are back, the pair
// becomes whole, and the survivor's etcd was never stopped.
func TestOffWhileAlone(t *testing.T) {
	long(t)
	on(t, "", func(t *testing.T, minor string) {
		p := bare(t, minor)
		p.on()
		p.WaitForWhole()
		p.Write()
		p.CutLink()
		p.WaitForWrite("a write by the survivor")
		p.confirmed()
		alone := p.record()
		survivor := p.Site(alone.Survivor.Name)
		p.role(survivor.Name, "alone")
		p.load(survivor.Name)
		was := p.etcdState(survivor.Name)
		same := func(what string) {
			t.Helper()
			p.WaitForWrite(what + ": a write")
			if now := p.etcdState(survivor.Name); now != was {
				t.Errorf("%s: the survivor's etcd was %+v, is %+v", what, was, now)
			}
			if n := p.Writer.Unknown(); n != 0 {
				t.Errorf("%s: %d writes failed", what, n)
			}
		}
		p.off()
		same("off")
		p.HealLink()
		p.staysAlone(survivor.Name)
		same("off, the link whole")
		if rec := p.record(); rec.Generation != alone.Generation || rec.Survivor != alone.Survivor {
			t.Errorf("off: the record was %+v, is %+v", alone, rec)
		}
		p.on()
		if rec := p.WaitForWhole(); rec.Generation != alone.Generation || rec.Survivor != alone.Survivor {
			t.Errorf("on again: the record was %+v, is %+v", alone, rec)
		}
		if now := p.etcdState(survivor.Name); now.pid != was.pid || now.started != was.started || now.leader != was.leader {
			t.Errorf("on again: the survivor's etcd was %+v, is %+v", was, now)
		}
		if n := p.Writer.Unknown(); n != 0 {
			t.Errorf("on again: %d writes failed", n)
		}
		p.Writer.Stop()
		p.Log(p.Audit())
		p.Write()
		p.failover(lab.CutKillLeader)
	})
}

// TestOneAgentOff: one agent is removed, or killed. No etcd notices, and the other agent stays
// armed: it takes over if the member without an agent is lost.
func TestOneAgentOff(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := bare(t, minor)
		before := p.etcdStates()
		p.on()
		p.WaitForWhole()
		var gone *lab.Site
		for i, off := range []func(*lab.Site){(*lab.Site).StopAgent, (*lab.Site).KillAgent} {
			gone = p.Site(p.LeaderSite())
			if i == 0 {
				gone = p.Site(lab.Other(gone.Name))
			}
			stays := lab.Other(gone.Name)
			off(gone)
			p.health(stays, "armed", func(h lab.Health) bool { return h.Armed })
			p.undisturbed("an agent off", before)
			if i == 0 {
				p.Must(gone.StartAgent())
				p.health(gone.Name, "armed again", func(h lab.Health) bool { return h.Armed })
			}
		}
		p.Must(gone.Kill())
		p.WaitForWrite("the member with an agent leads alone")
		p.Must(gone.Start())
		p.wholeAndAudited()
	})
}
