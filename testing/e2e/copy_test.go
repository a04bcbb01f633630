package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"twok/testing/lab"
)

// TestCopyElsewhere: somebody copies the disk of one member of an idle pair and starts the copy
// elsewhere, where it reaches the arbiter and nobody else. The copy claims and leads alone. The
// pair goes on all the time, takes the record back, and the copy stops.
func TestCopyElsewhere(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		for _, whose := range []string{"leader", "follower"} {
			t.Run(whose, func(t *testing.T) {
				t.Parallel()
				files := issue(t, lab.NewCA("CA"), t.TempDir())
				// An election after the copy would leave the pair without its proof.
				p := prepare(t, minor, slowElections, func(c *lab.Config) { c.TLS = files })
				p.Must(p.Start(p.WaitContext()))
				before := p.WaitForWhole()
				site := p.LeaderSite()
				if whose == "follower" {
					site = lab.Other(site)
				}
				pids := [2]int{p.etcdPID("a"), p.etcdPID("b")}
				// The agents read the record again when the copy leads by it.
				for _, name := range lab.Sites {
					p.Network.Cut(name, lab.ArbiterSite)
					p.Network.Cut(lab.ArbiterSite, name)
				}
				log := p.startCopy(site)
				p.confirmed()
				for _, name := range lab.Sites {
					p.Network.Heal(name, lab.ArbiterSite)
					p.Network.Heal(lab.ArbiterSite, name)
				}
				lab.Eventually(p, "the pair takes the record back", func(ctx context.Context) error {
					rec, err := p.Record(ctx)
					if err == nil && rec.Generation < before.Generation+2 {
						err = fmt.Errorf("generation %d, survivor %s", rec.Generation, rec.Survivor.Name)
					}
					return err
				})
				lab.Until(p, "the copy stops", func() bool { return len(p.logLines(log, `"reason":"clone"`)) > 0 })
				p.Write()
				p.wholeAndAudited()
				if now := [2]int{p.etcdPID("a"), p.etcdPID("b")}; now != pids {
					t.Errorf("the etcds were %v, are %v", pids, now)
				}
				if !p.logContains(site, "clone") {
					t.Errorf("the agent of %s does not say what happened", site)
				}
			})
		}
	})
}

// startCopy copies the data directory of a running site and starts an agent with an etcd on the
// copy. No other etcd trusts its CA, so nothing but the arbiter talks to it. It returns the
// log of both.
func (p *pair) startCopy(site string) (log string) {
	p.Helper()
	s, t := p.Site(site), p.TB.(*testing.T)
	dir := s.DataDir + ".elsewhere"
	p.Must(s.SignalEtcd(syscall.SIGSTOP))
	err := os.CopyFS(dir, os.DirFS(s.DataDir))
	p.Must(s.SignalEtcd(syscall.SIGCONT))
	p.Must(err)
	ports, err := lab.Ports(3)
	p.Must(err)
	foreign := issue(t, lab.NewCA("another CA"), t.TempDir())
	was := p.Config.TLS
	url := func(port int) string { return fmt.Sprintf("https://127.0.0.1:%d", port) }
	args := slices.Clone(s.AgentArgs())
	for i, a := range args {
		args[i] = strings.NewReplacer(
			s.DataDir, dir, s.Trace, s.Trace+".elsewhere",
			s.ClientURL, url(ports[0]), s.PeerURL, url(ports[1]),
			was.AgentCert, foreign.AgentCert, was.AgentKey, foreign.AgentKey,
			was.Cert, foreign.Cert, was.Key, foreign.Key, was.CA, foreign.CA,
		).Replace(a)
		switch {
		case i > 0 && args[i-1] == "--health-listen":
			args[i] = fmt.Sprintf("127.0.0.1:%d", ports[2])
		case i > 0 && args[i-1] == "--arbiter": // not through the pair's network
			args[i] = p.Arbiter
		}
	}
	log = filepath.Join(s.Dir, "elsewhere.log")
	_, err = s.Processes().Start("elsewhere", log, nil, args...)
	p.Must(err)
	return log
}
