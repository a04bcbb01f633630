package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/arbiter"
	"twok/internal/pair/agentreport"
	"twok/testing/lab"
)

// installed writes the settings that `twok service install agent` would at a site, and returns the
// file. Each site's health port is another one, so that it cannot reach the other agent. The
// client URL keeps a command away from etcd's default port while the site's etcd is down.
func (p *pair) installed(site string) string {
	p.Helper()
	s, file := p.Site(site), filepath.Join(p.Config.Dir, site+".env")
	health, err := url.Parse(s.HealthURL)
	p.Must(err)
	p.Must(os.WriteFile(file, fmt.Appendf(nil,
		"TWOK_ARBITER=%s\nTWOK_DATA_DIR=%s\nTWOK_HEALTH_LISTEN=%s\nTWOK_CLIENT_URL=%s\n",
		p.Arbiter, s.DataDir, health.Host, s.ClientURL), 0o600))
	return file
}

// statusSays waits until twok status, without a flag at a site, exits so and has these words.
func (p *pair) statusSays(site string, code int, words ...string) (out string) {
	p.Helper()
	lab.Eventually(p, "twok status at "+site, func(context.Context) error {
		got, stdout, stderr := p.run("status", "--settings-file", p.installed(site))
		out = stdout + stderr
		lacks := func(w string) bool { return !strings.Contains(out, w) }
		if got != code || slices.ContainsFunc(words, lacks) {
			return fmt.Errorf("exit code %d, want %d and %q:\n%s", got, code, words, out)
		}
		return nil
	})
	p.Logf("at %s:\n%s", site, out)
	return out
}

// reported waits until exactly the agents of these sites have a report in etcd.
func (p *pair) reported(sites ...string) {
	p.Helper()
	lab.Eventually(p, fmt.Sprint("the reports of ", sites), func(ctx context.Context) error {
		return p.hasReports(ctx, sites...)
	})
}

func (p *pair) hasReports(ctx context.Context, sites ...string) error {
	got, err := agentreport.Read(ctx, p.Client("a"))
	lacks := func(site string) bool { return got[arbiter.FormatID(p.ID(site))].Role == "" }
	if err == nil && (len(got) != len(sites) || slices.ContainsFunc(sites, lacks)) {
		err = fmt.Errorf("there are %+v", got)
	}
	return err
}

// logStopsGrowing checks that the log does not grow for longer than a lease lasts. It waits for the
// agents' first checks, which change the reports.
func (p *pair) logStopsGrowing(sites ...string) {
	p.Helper()
	for range 4 {
		before := p.Status("a").RaftIndex
		p.consistently("the reports", agentreport.TTL+agentreport.RenewInterval,
			func(ctx context.Context) error { return p.hasReports(ctx, sites...) })
		if p.Status("a").RaftIndex == before {
			return
		}
	}
	p.Error("the log of a pair at rest keeps growing")
}

// withTLS gives etcd certificates that end tomorrow.
func withTLS(t *testing.T) func(*lab.Config) {
	return func(c *lab.Config) {
		var err error
		if c.TLS, err = lab.NewCA("pair").TLS(t.TempDir()); err != nil {
			t.Fatal(err)
		}
	}
}

// At either member twok status needs no flag and no open health port, and never shows a report
// that has stopped being true.
func TestStatusAtEitherMember(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := prepare(t, minor, external, withTLS(t), func(c *lab.Config) {
			c.AgentFlags = append(c.AgentFlags, "--token-interval", "2s")
		})
		p.Must(p.Start(p.WaitContext()))
		p.WaitForWhole()
		const unseen = "The state of b is unknown, because its agent does not respond"
		p.step("both are seen", func() {
			for _, site := range lab.Sites {
				p.statusSays(site, 0, "If the network partitions now", "WARNING", "client-certificate")
			}
		})
		p.step("at rest", func() { p.logStopsGrowing("a", "b") })
		p.step("a deleted report", func() {
			_, err := p.Client("a").Delete(p.WaitContext(), agentreport.Prefix+arbiter.FormatID(p.ID("b")))
			p.Must(err)
			p.reported("a", "b")
		})
		p.step("a stopped agent", func() {
			p.Site("b").StopAgent()
			ctx, cancel := context.WithTimeout(p.WaitContext(), agentreport.TTL/2)
			defer cancel()
			for p.hasReports(ctx, "a") != nil {
				p.Must(ctx.Err()) // it was left to expire
			}
			p.statusSays("a", 1, unseen)
		})
		p.step("an observing agent", func() {
			p.Site("b").AgentFlags("--mode", "observe")
			p.Must(p.Site("b").StartAgent())
			p.reason("b", "mode-observe")
			p.consistently("it writes no report", agentreport.RenewInterval*2,
				func(ctx context.Context) error { return p.hasReports(ctx, "a") })
			p.Site("b").AgentFlags()
			p.restart("b", "")
			p.statusSays("a", 0)
		})
		p.step("a frozen agent", func() {
			p.Must(syscall.Kill(p.Site("b").AgentPID(), syscall.SIGSTOP))
			p.statusSays("a", 1, unseen)
			p.Must(syscall.Kill(p.Site("b").AgentPID(), syscall.SIGCONT))
			p.statusSays("a", 0)
		})
		p.step("a full database", func() {
			alarms := pb.NewMaintenanceClient(p.Client("a").ActiveConnection())
			alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: p.ID("b"),
				Alarm: pb.AlarmType_NOSPACE}
			_, err := alarms.Alarm(p.WaitContext(), alarm)
			p.Must(err)
			p.reported()
			for range 20 { // so many entries make the token due
				_, err = p.Client("a").Delete(p.WaitContext(), "nothing")
				p.Must(err)
			}
			p.logStopsGrowing()
			for _, site := range lab.Sites {
				p.health(site, "it stays armed", func(h lab.Health) bool { return h.Armed })
			}
			alarm.Action = pb.AlarmRequest_DEACTIVATE
			_, err = alarms.Alarm(p.WaitContext(), alarm)
			p.Must(err)
			p.statusSays("a", 0)
		})
		p.step("the member of the data directory", func() {
			file := filepath.Join(p.Config.Dir, "moved.env")
			p.Must(os.WriteFile(file, fmt.Appendf(nil, "TWOK_ARBITER=%s-old\nTWOK_DATA_DIR=%s\n",
				p.Arbiter, p.Site("b").DataDir), 0o600))
			code, out, errs := p.run("arbiter", "init", "--rebind", "--arbiter", p.Arbiter,
				"--settings-file", file)
			if code != 0 {
				p.Errorf("exit code %d: %s%s", code, out, errs)
			}
		})
		p.step("the other commands", func() {
			for _, command := range []string{"arbiter show", "arbiter history", "arbiter probe --rounds 1",
				"arbiter init --rebind", "pause", "resume", "drain b"} {
				if command != "resume" {
					p.WaitForWhole()
				}
				args := append(strings.Fields(command), "--settings-file", p.installed("b"))
				if code, out, errs := p.run(args...); code != 0 {
					p.Errorf("twok %s: exit code %d: %s%s", command, code, out, errs)
				}
			}
			p.role("b", "fenced")
			p.statusSays("b", 0, "a accepts writes alone, because the other member is drained.")
		})
	})
}

// Both members are restored with their old cluster token, after one has handed over as it does at
// each stop. twok status says so, and the page that it names gets the pair out of that state.
func TestStatusAfterRestoreWithOldToken(t *testing.T) {
	long(t)
	for name, c := range map[string]struct {
		failover bool   // before the snapshot, so that its token has a term that a new log lacks
		bFirst   bool   // with --on-loss stop, so that b is fenced before any election
		says     string // empty: the pair gets over it by itself
	}{
		"fenced":      {says: "does not accept writes: it was restored from a snapshot"},
		"serving":     {failover: true},
		"no election": {bFirst: true, says: "does not accept writes: it was restored from a snapshot"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, "3.7", external, func(cfg *lab.Config) {
				if c.bFirst {
					cfg.AgentFlags = append(cfg.AgentFlags, "--on-loss", "stop")
				}
			})
			r := newReader(p, "backup.md", "tasks/restore.md")
			restoreBoth := func(aside string, more ...string) {
				for _, site := range lab.Sites {
					p.Must(p.Site(site).Stop())
				}
				for _, site := range lab.Sites {
					p.Must(os.Rename(p.Site(site).DataDir, p.Site(site).DataDir+aside))
					r.restoreAt(site, more...)
				}
			}
			startBoth := func() {
				for _, site := range lab.Sites {
					p.Must(p.Site(site).Start())
				}
			}
			p.Must(p.Start(p.WaitContext()))
			p.WaitForWhole()
			if c.failover {
				p.Must(p.Site("b").Kill())
				p.role("a", "alone")
				startBoth()
				p.WaitForWhole()
			}
			r.put("a", "saved")
			r.at("a", r.block("snapshot save"))
			r.at("b", "twok hand-over --data-dir /var/lib/etcd --arbiter "+p.Arbiter)
			p.Must(p.Site("b").Stop())
			p.confirmed()
			if out := p.statusSays("a", 1, "handed over"); strings.Contains(out, "restore") {
				t.Errorf("nothing was restored yet:\n%s", out)
			}

			args := p.Site("a").EtcdArgs()
			oldToken := "etcd-cluster"
			if i := slices.Index(args, "--initial-cluster-token"); i >= 0 {
				oldToken = args[i+1]
			}
			restoreBoth(".first", "restored-1", oldToken)
			if c.bFirst {
				p.Must(p.Site("b").StartAgent()) // it would leave a running etcd alone after a hand-over
				p.role("b", "fenced")
			}
			startBoth()
			if c.says == "" {
				p.statusSays("a", 0, "The pair accepts writes, and")
				p.Must(p.Site("b").Kill())
				p.statusSays("a", 1, "a accepts writes alone.")
				startBoth()
				r.armed()
				r.has("saved", true)
				return
			}
			for _, site := range lab.Sites {
				out := p.statusSays(site, 1, c.says, "docs/tasks/restore.md")
				if strings.Contains(out, "force a claim") || strings.Contains(out, "arbiter claim") {
					t.Errorf("it points to a forced claim:\n%s", out)
				}
				p.health(site, "the alert fires", func(h lab.Health) bool { return h.Unprotected })
			}

			restoreBoth(".second")
			// Alone, b stays in term 1 as it did with the old token.
			notCalledRestored := func() {
				p.Must(p.Site("b").Start())
				p.consistently("a new token is no fault", 5*time.Second, func(context.Context) error {
					_, out, _ := p.run("status", "--settings-file", p.installed("b"))
					if strings.Contains(out, "old cluster token") {
						return errors.New(out)
					}
					return nil
				})
				p.Must(p.Site("b").Stop())
			}
			if c.bFirst {
				notCalledRestored() // beside the old record
			}
			if !c.bFirst { // a new record's name does as well
				p.Arbiter += "-restored"
				for _, site := range lab.Sites {
					p.Site(site).AgentFlags("--arbiter", p.Arbiter)
				}
			} else {
				r.at("a", "twok arbiter forget --accept-data-loss --yes --override-live-survivor")
			}
			if c.bFirst {
				notCalledRestored()
			}
			startBoth()
			for _, site := range lab.Sites {
				p.statusSays(site, 0, "The pair accepts writes, and")
			}
			r.has("saved", true)

			// A failover of a pair that was restored properly is no more than a failover.
			p.Must(p.Site("b").Kill())
			p.role("a", "alone")
			p.statusSays("a", 1, "a accepts writes alone.")
			startBoth()
			r.armed()
		})
	}
}

// A member that rejoins within the lease's TTL has a new ID, and its agent still has the lease.
func TestReportOfAFormerIDIsWithdrawn(t *testing.T) {
	t.Parallel()
	p := &pair{Pair: lab.NewPair(t, lab.Minors[len(lab.Minors)-1], external)}
	for _, site := range p.Members() {
		p.Must(p.Site(site).StartEtcd())
	}
	var publisher agentreport.Publisher
	for _, site := range p.Members() {
		publisher.Client = p.Client(site)
		lab.Eventually(p, "a leader", func(ctx context.Context) error {
			_, err := agentreport.Read(ctx, publisher.Client)
			return err
		})
		id := arbiter.FormatID(p.ID(site))
		p.Must(publisher.Publish(p.WaitContext(), id, agentreport.Report{Role: "following"}))
		p.Must(p.hasReports(p.WaitContext(), site))
	}
}
