package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/daemon/check"
	"twok/internal/pair/preflight"
	"twok/testing/lab"
)

// checkReport is what `twok agent --check --json` prints.
type checkReport struct {
	OK     bool           `json:"ok"`
	Checks []check.Result `json:"checks"`
}

func (r checkReport) get(name string) check.Result {
	for _, c := range r.Checks {
		if c.Name == name {
			return c
		}
	}
	return check.Result{Name: name, Detail: "not among the checks"}
}

// checkStatus is the part of /health that is about the checks.
type checkStatus struct {
	Armed    bool
	Reason   string
	Checks   []check.Result
	Warnings []string
}

// check runs `twok agent --check` with the flags of the site's agent.
func (p *pair) check(site string, more ...string) (int, checkReport) {
	p.Helper()
	args := append([]string{"agent", "--check", "--json"}, withFlags(p.Site(site).AgentArgs()[2:], more)...)
	code, out, stderr := p.run(args...)
	var r checkReport
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		p.Fatalf("check %s: exit %d: %v: %s%s", site, code, err, out, stderr)
	}
	if names := check.Names(r.Checks, check.Refused); r.OK != (code == 0) || r.OK != (len(names) == 0) {
		p.Errorf("check %s: exit %d, ok %t, refused %q", site, code, r.OK, names)
	}
	return code, r
}

// refuses: exactly these checks refuse, and say so in these words.
func (p *pair) refuses(site string, words map[string]string, more ...string) {
	p.Helper()
	var r checkReport
	lab.Eventually(p, fmt.Sprintf("the check at %s refuses %v", site, words), func(context.Context) error {
		var code int
		code, r = p.check(site, more...)
		for _, name := range check.Names(r.Checks, check.Refused) {
			if _, ok := words[name]; !ok {
				return fmt.Errorf("%+v", r.get(name))
			}
		}
		for name, w := range words {
			if c := r.get(name); c.State != check.Refused || !strings.Contains(c.Detail, w) || c.Remedy == "" {
				return fmt.Errorf("%+v, want %q", c, w)
			}
		}
		if code != 1 {
			return fmt.Errorf("exit %d", code)
		}
		return nil
	})
}

// shows: the running agent's /health has this HTTP status, and its checks are so.
func (p *pair) shows(site string, status int, ok func(st checkStatus) bool) {
	p.Helper()
	lab.Eventually(p, fmt.Sprintf("/health of %s has status %d", site, status), func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.Site(site).HealthURL, nil)
		p.Must(err)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		if err != nil {
			return err
		}
		var st checkStatus
		if err := json.Unmarshal(b, &st); err != nil {
			return err
		}
		if resp.StatusCode != status || !ok(st) {
			return fmt.Errorf("status %d: %s", resp.StatusCode, b)
		}
		return nil
	})
}

// A healthy pair passes, in both modes, while clients write and the agents run; and nothing
// notices: the same processes, the same leader and term, every write there.
func TestCheckHealthy(t *testing.T) {
	long(t)
	for _, minor := range lab.Minors {
		for _, mode := range []lab.Mode{lab.External, lab.Supervise} {
			if !full && (minor == "3.6" || (minor == "3.5") != (mode == lab.Supervise)) {
				continue
			}
			t.Run(minor+"/"+string(mode), func(t *testing.T) {
				t.Parallel()
				p := start(t, minor, slowElections, neverClaims, func(c *lab.Config) { c.Mode = mode })
				p.load()
				before := p.etcdStates()
				var want []string
				for _, c := range preflight.Checks() {
					want = append(want, c.Name)
				}
				for _, site := range lab.Sites {
					code, r := p.check(site)
					if code != 0 {
						t.Errorf("exit %d", code)
					}
					var got []string
					for _, c := range r.Checks {
						got = append(got, c.Name)
						// The parent of these etcds is no systemd and no kubelet.
						if c.State != check.OK && (c.Name != "etcd-restart" || mode != lab.External) {
							t.Errorf("%+v", c)
						}
					}
					if !slices.Equal(got, want) {
						t.Errorf("checks %q, want %q", got, want)
					}
				}
				p.undisturbed("the checks", before)
				for _, site := range lab.Sites {
					p.shows(site, http.StatusOK, func(st checkStatus) bool {
						return st.Armed && len(st.Checks) == len(want) && len(st.Warnings) == 0 && len(check.Names(st.Checks, check.Refused)) == 0
					})
				}
				p.wholeAndAudited()
			})
		}
	}
}

// Before any agent runs: a healthy pair passes, nothing is written to the record or to the pair,
// and each thing that is made wrong is named: a third voter, flags, timing, a store that ignores
// conditions, the pair as its own arbiter, a port that is taken.
func TestCheckBeforeAgents(t *testing.T) {
	long(t)
	p := prepare(t, "3.6", external, func(c *lab.Config) {
		c.Timing, c.ClaimAfter = lab.Timing{Heartbeat: 200 * time.Millisecond, Election: 2 * time.Second}, 5*time.Second
	})
	p.noAgents = true
	p.Must(p.StartArbiter(p.WaitContext()))
	for _, s := range lab.Sites {
		p.Must(p.Site(s).StartEtcd())
	}
	p.Must(p.WaitServing(p.WaitContext()))
	passes := func(site string) checkReport {
		t.Helper()
		var r checkReport
		lab.Eventually(p, "the check at "+site+" passes", func(context.Context) error {
			var code int
			if code, r = p.check(site); code != 0 {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
		return r
	}
	for _, s := range lab.Sites {
		r := passes(s)
		for name, says := range map[string]string{"record": "none yet", "token": "record-missing", "health-listen": "free", "etcd-process": "signal mode"} {
			if c := r.get(name); c.State != check.OK || !strings.Contains(c.Detail, says) {
				t.Errorf("%+v, want %q", c, says)
			}
		}
	}
	if b, v, err := p.reg.Read(p.WaitContext()); err != nil || v.Exists() {
		t.Errorf("the check made a record: %q, %v", b, err)
	}
	if get, err := p.Client("a").Get(p.WaitContext(), "/twok", clientv3.WithPrefix()); err != nil || len(get.Kvs) != 0 {
		t.Errorf("the check wrote keys: %v, %v", get, err)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	p.Must(err)
	p.refuses("a", map[string]string{"health-listen": "address already in use"}, "--health-listen", l.Addr().String())
	p.Must(l.Close())
	p.refuses("a", map[string]string{"timing": "election timeout is 2s"}, "--election-timeout", "1s", "--claim-after", "1500ms")
	nginx := lab.StartNginx(t)
	p.refuses("a", map[string]string{"arbiter-probe": "store-untrusted"}, "--arbiter", "http://"+nginx.Addr+"/pair")
	p.refuses("b", map[string]string{"arbiter-circular": "depends on the pair itself"},
		"--arbiter", "etcd://"+strings.TrimPrefix(p.Site("a").ClientURL, "http://")+"/pair")
	p.refuses("a", map[string]string{"arbiter-probe": "connection refused"},
		"--arbiter", "http://"+lab.FreeAddress(t)+"/pair")
	// The other member's URLs: all else is fit, and this agent would watch an etcd that is not its
	// own.
	p.refuses("a", map[string]string{"data-dir": "uses " + p.Site("b").DataDir}, "--client-url", p.Site("b").ClientURL, "--peer-url", p.Site("b").PeerURL)
	p.refuses("a", map[string]string{"etcd-answers": "may be the client port"}, "--peer-url", p.Site("a").ClientURL)
	if code, _, stderr := p.run("agent", "--check", "--data-dir", p.Site("a").DataDir, "--arbiter", p.Arbiter, "--claim-after", "400ms", "--election-timeout", "1s"); code != 2 {
		t.Errorf("exit %d: %s", code, stderr)
	}

	// A third voter that never starts.
	third := p.addNobody("a", (*clientv3.Client).MemberAdd)
	p.refuses("a", map[string]string{"voters": "third-voter", "other-member": "connection refused"})
	p.removeMember("a", third)
	passes("a")

	// Flags that A0 excludes, one by one, on a real etcd.
	for _, flag := range []string{"--pre-vote=false", "--unsafe-no-fsync"} {
		p.Site("b").EtcdFlags(flag)
		p.Must(p.Site("b").KillEtcd())
		p.refuses("b", map[string]string{"etcd-flags": flag})
		passes("a")
	}
	p.Site("b").EtcdFlags()
	p.Must(p.Site("b").KillEtcd())
	passes("b")

	// The WAL elsewhere.
	wal := filepath.Join(p.Site("b").DataDir, "member", "wal")
	p.Site("b").EtcdFlags("--wal-dir", filepath.Join(p.Config.Dir, "wal-b"))
	p.Site("b").PauseRestarter()
	p.Must(p.Site("b").StopEtcd())
	p.Must(os.Rename(wal, filepath.Join(p.Config.Dir, "wal-b")))
	p.Must(p.Site("b").StartEtcd())
	p.refuses("b", map[string]string{"wal-dir": "--wal-dir " + p.Config.Dir, "locks": "no WAL"})
	if _, r := p.check("b"); r.get("free-space").State != check.NotChecked {
		t.Errorf("without a WAL: %+v", r.get("free-space"))
	}
}

// The other member goes: the survivor's agent says that it is alone, the check refuses. The
// survivor goes, and the other one is back: the check there refuses what needs a leader, and
// nothing else.
func TestCheckAlone(t *testing.T) {
	long(t)
	p := start(t, "3.6", external, servesOnLoss)
	p.Must(p.Site("b").Kill())
	p.role("a", "alone")
	p.refuses("a", map[string]string{"voters": "this member is alone"})

	// A double failure: what refuses is what docs/tasks/force-claim.md tells the person who is to force a
	// claim, and not the port that the agent of this member has.
	p.Must(p.Site("a").Kill())
	p.Must(p.Site("b").Start())
	p.role("b", "lost")
	p.refuses("b", map[string]string{"etcd-answers": "member list"})
	p.Must(p.Site("a").Start())
	p.wholeAndAudited()
	for _, s := range lab.Sites {
		p.shows(s, http.StatusOK, func(st checkStatus) bool {
			return st.Armed && len(check.Names(st.Checks, check.Refused)) == 0
		})
	}
}

// Members of different minor versions: a warning at both, no refusal.
func TestCheckMixedVersions(t *testing.T) {
	long(t)
	p := start(t, "3.7", external, func(c *lab.Config) { c.EtcdOf = map[string]lab.Binaries{"b": {Etcd: lab.Binary(t, "3.6")}} })
	for _, s := range lab.Sites {
		code, r := p.check(s)
		if c := r.get("mixed-versions"); code != 0 || c.State != check.Warning || !strings.Contains(c.Detail, "3.6.") || !strings.Contains(c.Detail, "3.7.") {
			t.Errorf("%s: exit %d, %+v", s, code, c)
		}
	}
	p.wholeAndAudited()
}

// withFlags adds flags to an agent's, before etcd's command.
func withFlags(args, more []string) []string {
	i := slices.Index(args, "--")
	if i < 0 {
		i = len(args)
	}
	return slices.Insert(slices.Clone(args), i, more...)
}

// The agents' client certificates expire while everything is well: both say so and that they are
// not armed, nobody takes a leader that it cannot see for one that is lost, and clients do not
// notice. Renewed files arm the pair again, by themselves.
func TestCertificateExpires(t *testing.T) {
	long(t)
	ca, dir := lab.NewCA("CA"), t.TempDir()
	files := issue(t, ca, dir)
	p := start(t, "3.6", external, neverClaims, func(c *lab.Config) { c.TLS = files })
	before := p.record()
	a, b := p.pids()
	for _, s := range lab.Sites {
		lab.Eventually(p, s+": a day is left, a warning", func(context.Context) error {
			code, r := p.check(s)
			if code != 0 || r.get("client-certificate").State != check.Warning || r.get("peer-certificate").State != check.Warning {
				return fmt.Errorf("exit %d, %+v", code, r)
			}
			return nil
		})
	}
	// The other clients keep theirs: the writer has read its file.
	p.Must(ca.Issue("root", lab.ValidFor(5*time.Second)).Write(filepath.Join(dir, "root")))
	for _, s := range lab.Sites {
		p.shows(s, http.StatusServiceUnavailable, func(st checkStatus) bool {
			return !st.Armed && len(st.Warnings) > 0 && strings.HasPrefix(st.Warnings[0], "client-certificate: ") && strings.Contains(st.Warnings[0], "expired")
		})
	}
	// A connection that is open goes on. One that has to be made anew is refused.
	p.Site("a").KillAgent()
	p.Site("b").KillAgent()
	p.refuses("a", map[string]string{"client-certificate": "--client-cert: expired", "etcd-answers": "expired certificate"})
	for _, s := range lab.Sites {
		p.Site(s).AgentFlags("--claim-after", "3s")
		p.Must(p.Site(s).StartAgent())
	}
	p.consistently("the pair goes on", claimTime, func(ctx context.Context) error {
		if x, y := p.pids(); x != a || y != b {
			return fmt.Errorf("the etcds were %d and %d, are %d and %d", a, b, x, y)
		}
		if rec, err := p.Record(ctx); err != nil || rec.Generation != before.Generation {
			return fmt.Errorf("the record is of generation %d, %v", rec.Generation, err)
		}
		return nil
	})
	p.WaitForWrite("a write while the agents see nothing")
	issue(t, ca, dir)
	p.wholeAndAudited()
	for _, s := range lab.Sites {
		p.shows(s, http.StatusOK, func(st checkStatus) bool { return st.Armed && len(st.Warnings) == 0 })
	}
}
