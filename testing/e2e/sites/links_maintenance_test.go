package sites

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// A pair with TLS makes no needless failover, and the commands that operate it work with their default
// deadlines. They run at the site without a member, from where everything is far.
func TestLinksMaintenance(t *testing.T) {
	onEachProfile(t, func(t *testing.T, profile string, watch time.Duration) {
		p := operated{t: t, Test: cluster.Start(t, cluster.Options{
			Mode: "supervise", Real: true, TLS: true, Links: profile, Sites: []string{workerSite},
			AgentFlags: []string{"--claim-after", "5s", "--on-stop", "hand-over", "--record-interval", "1m"},
		})}
		w := p.Write(workerSite)
		time.Sleep(watch)
		if rec, err := p.Record(lab.Context(t)); err != nil || rec.Generation != 1 {
			t.Errorf("after %v without a fault the record is at generation %d: %v", watch, rec.Generation, err)
		}
		for range 10 {
			p.run("status", p.endpointFlags()...)
		}

		if p.warnsOfTiming("5s") {
			t.Error("a claim-after of 5s causes a warning")
		}
		if profile == "cities" && p.warnsOfTiming("3s") { // on other links the installer may choose more
			t.Error("the shipped claim-after causes a warning")
		}
		isFar := profile == "far" || profile == "lossy" // the others have a round trip of 20 ms
		if isFar && !p.warnsOfTiming("1s") {
			t.Error("a claim-after of 1s causes no warning")
		}

		p.run("pause")
		p.run("resume")
		p.awaitWhole()

		p.run("drain", append(p.endpointFlags(), p.LeaderSite())...)
		p.WaitForWrite(w)
		p.run("undrain")
		p.awaitWhole()

		// Each stop comes right after a rejoin, when etcd refuses a removal for a while. The second
		// one is a follower's.
		leader := p.LeaderSite()
		p.handOver(leader)
		p.handOver(leader)
		p.Audit(w)
	})
}

// operated is a pair with agents.
type operated struct {
	*cluster.Test
	t *testing.T
}

func (p operated) endpointFlags() []string {
	tls := p.TLS()
	return []string{"--endpoints", p.Site("a").ClientURL,
		"--client-cert", tls.AgentCert, "--client-key", tls.AgentKey, "--client-ca", tls.CA}
}

func (p operated) run(command string, args ...string) {
	p.t.Helper()
	began := time.Now()
	argv := append([]string{lab.Twok(p.t), command, "--arbiter", p.Arbiter}, args...)
	if out, err := p.Output(lab.Context(p.t), workerSite, argv...); err != nil {
		p.t.Fatalf("%v\n%s", err, out)
	}
	p.t.Logf("twok %s: %.1f s", command, time.Since(began).Seconds())
}

func (p operated) awaitWhole() {
	p.t.Helper()
	_, err := p.WaitWhole(lab.Context(p.t), nil)
	p.Must(err)
}

var roundTrips = regexp.MustCompile(`round trip to the other member \S+, call to the arbiter \w+`)

// warnsOfTiming runs `twok agent --check` at a.
func (p operated) warnsOfTiming(claimAfter string) bool {
	p.t.Helper()
	argv := p.Site("a").AgentArgs()
	argv = slices.Insert(argv, slices.Index(argv, "--"), "--check", "--claim-after", claimAfter)
	out, err := p.Output(lab.Context(p.t), "a", argv...)
	if err != nil {
		p.t.Fatalf("%v\n%s", err, out)
	}
	trips := roundTrips.FindString(strings.Join(strings.Fields(out), " "))
	if trips == "" {
		p.t.Errorf("the check reports no round trips:\n%s", out)
	}
	p.t.Log(trips)
	return strings.Contains(out, "WARNING  timing")
}

// handOver stops and starts a site.
func (p operated) handOver(site string) {
	p.t.Helper()
	began := time.Now()
	p.Must(p.Site(site).Stop())
	p.t.Logf("the stop of %s: %.1f s", site, time.Since(began).Seconds())
	rec, err := p.Record(lab.Context(p.t))
	p.Must(err)
	if !rec.HandOver || !rec.Drain {
		p.t.Errorf("%s has stopped without a hand-over: %+v", site, rec)
	}
	p.Must(p.Site(site).Start())
	p.awaitWhole()
}
