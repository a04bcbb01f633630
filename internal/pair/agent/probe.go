package agent

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
	"twok/internal/pair/failover"
	"twok/internal/pair/probe"
	"twok/internal/pair/statefile"
	"twok/internal/pair/stores"
	"twok/internal/roundtrip"
)

// Pauses between two probes that did not pass.
const (
	probeRetryInterval    = 2 * time.Second
	maxProbeRetryInterval = time.Minute
)

// expiryInterval is the time between two looks at the expiry of the credentials.
const expiryInterval = 10 * time.Second

// ScratchSuffix is appended to the record's name to name the probe's register. Each member has its
// own, so that two probes do not disturb each other. A member that came back under a new ID keeps
// the name under which it passed before, unless the store forbids that name.
func ScratchSuffix(member uint64) string { return ".probe." + arbiter.KnownID(member) }

// storeAtStart trusts a store that passed before, under the same name, until it fails. An agent
// that is restarted while its pair has no leader must not wait for a probe.
func (a *Agent) storeAtStart() failover.StoreState {
	if a.stateFile.ProbedArbiter() == a.cfg().ArbiterName {
		return failover.StoreTrusted
	}
	return failover.StoreNotProbed
}

// probeStore probes the arbiter's store until it passes (A1). The core does not arm before that.
func (a *Agent) probeStore(ctx context.Context) {
	wait := probeRetryInterval
	warned := false
	var forbiddenID uint64 // the earlier ID whose name the store has just forbidden
	for {
		member, cluster := a.poller.Identity()
		if member == 0 || cluster == 0 { // a new member: it gets its ID when etcd starts
			if !clock.Sleep(ctx, a.cfg().Tick) {
				return
			}
			continue
		}
		if host := a.sharedHost(ctx); host != "" && !warned {
			warned = true
			a.log.Warn("the arbiter's store is on the host of "+host+": if that host is "+
				"lost, no member can take over", zap.String("host", a.cfg().ArbiterHost))
		}
		scratchID := a.stateFile.ScratchID(member)
		if scratchID == forbiddenID {
			scratchID = member
		}
		err := a.checkCircular(ctx, ScratchSuffix(scratchID), cluster)
		a.inspector.Checks.SetCircular(err)
		if errors.Is(err, stores.ErrCircular) {
			a.distrustStore("circular", err.Error(),
				"put the record in a store at a third site that does not depend on this pair")
			if !clock.Sleep(ctx, maxProbeRetryInterval) {
				return
			}
			continue
		}
		var rep probe.Report
		if err == nil {
			rep, err = a.probe(ctx, ScratchSuffix(scratchID))
			a.inspector.Checks.SetProbe(rep, err)
		}
		if scratchID != member && arbiter.Class(err) == arbiter.ErrForbidden {
			forbiddenID = scratchID
			continue
		}
		forbiddenID = 0
		switch {
		case ctx.Err() != nil:
			return
		case err == nil && rep.Problem == nil:
			a.poller.SetStoreState(failover.StoreTrusted)
			if err := a.stateFile.SetProbed(a.cfg().ArbiterName, scratchID); err != nil {
				a.log.Warn("the probe's outcome could not be stored", zap.Error(err))
			}
			a.log.Info("the arbiter's store passed its probe", zap.Int("rounds", rep.Rounds),
				zap.Duration("took", rep.Took), zap.String("as", arbiter.KnownID(scratchID)),
				zap.Bool("unquoted_if_match", rep.Unquoted),
				zap.Duration("read_p50", rep.Read.P50), zap.Duration("read_p99", rep.Read.P99),
				zap.Duration("swap_p50", rep.Swap.P50), zap.Duration("swap_p99", rep.Swap.P99))
			for _, w := range rep.Warnings {
				a.log.Warn("warning about the arbiter's store", zap.String("warning", w))
			}
			a.watchExpiry(ctx, rep)
			return
		case err == nil:
			a.distrustStore(string(rep.Problem.Fault), rep.Problem.What, rep.Problem.Remedy)
			wait = maxProbeRetryInterval
		default:
			log := a.log.Warn
			if errors.Is(err, probe.ErrBusy) {
				log = a.log.Info
			}
			if repeated, ok := a.logLimit.allow("probe "+err.Error(), time.Now()); ok {
				log("the arbiter's store could not be probed", zap.Error(err), zap.Int("repeated", repeated))
			}
		}
		if !clock.Sleep(ctx, wait) {
			return
		}
		wait = min(2*wait, maxProbeRetryInterval)
	}
}

// watchExpiry keeps the expiry in the probe's report current, because credentials are replaced
// without a restart. It sends nothing, and returns at once for a store whose credentials have none.
func (a *Agent) watchExpiry(ctx context.Context, rep probe.Report) {
	if rep.Credentials == nil {
		return
	}
	for clock.Sleep(ctx, expiryInterval) {
		// Credentials that cannot be read fail each read of the record, which reports them.
		if expiry, err := rep.Credentials.CredentialsExpiry(); err == nil {
			rep.CredentialsExpiry = expiry
			a.inspector.Checks.SetProbe(rep, nil)
		}
	}
}

func (a *Agent) probe(ctx context.Context, suffix string) (probe.Report, error) {
	return probe.Run(ctx, probe.Config{
		Open:    func() (arbiter.Register, error) { return a.cfg().Scratch(suffix) },
		Timeout: arbiterTimeout, RunID: arbiter.NewNonce(),
		Consistent: stores.IsVouchedFor(a.cfg().ArbiterName),
	})
}

// distrustStore keeps this member from claiming.
func (a *Agent) distrustStore(fault, what, remedy string) {
	a.poller.SetStoreState(failover.StoreProbeFailed)
	if err := a.stateFile.SetProbed("", 0); err != nil {
		a.log.Warn("the probe's outcome could not be stored", zap.Error(err))
	}
	a.log.Error("the arbiter's store failed its probe: this member does not claim",
		zap.String("fault", fault), zap.String("what", what), zap.String("remedy", remedy))
}

// sharedHost names the member on whose host the arbiter's store runs. It is empty if the host names
// show no such member, or if everything runs on one machine, as in a test.
func (a *Agent) sharedHost(ctx context.Context) string {
	if a.cfg().ArbiterHost == "" {
		return ""
	}
	s := a.stateFile.Site()
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	own := append([]string{a.cfg().ClientURL, a.cfg().PeerURL}, s.PeerURLs...)
	return sharedHost(a.cfg().ArbiterHost, own, otherMemberURLs(s), func(host string) []string {
		addrs, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			return nil // comparing the names is enough for a warning
		}
		return addrs
	})
}

// lookupTimeout is for all names together: those of both members and of the store, at a distant
// name server.
const lookupTimeout = 5 * roundtrip.Far

func sharedHost(store string, own, other []string, lookup func(host string) []string) string {
	known := map[string][]string{}
	addrs := func(host string) []string {
		if net.ParseIP(host) != nil {
			return []string{host}
		}
		if _, ok := known[host]; !ok {
			known[host] = append(lookup(host), host)
		}
		return known[host]
	}
	loopback := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	remote := false // a member has an address that is not loopback
	for _, m := range []struct {
		name string
		urls []string
	}{{"this member", own}, {"the other member", other}} {
		for _, raw := range m.urls {
			u, err := url.Parse(raw)
			if err != nil || loopback(u.Hostname()) || u.Hostname() == "" {
				continue
			}
			remote = true
			if loopback(store) {
				continue
			}
			for _, x := range addrs(u.Hostname()) {
				if slices.Contains(addrs(store), x) && !loopback(x) {
					return m.name
				}
			}
		}
	}
	if remote && loopback(store) {
		return "this member"
	}
	return ""
}

func otherMemberURLs(s statefile.Site) (urls []string) {
	for _, m := range s.Other {
		urls = append(append(urls, m.PeerURLs...), m.ClientURLs...)
	}
	return urls
}
