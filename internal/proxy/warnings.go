package proxy

import (
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"
)

// WarningCode names a kind of warning. docs/proxy.md lists them.
type WarningCode string

// The codes.
const (
	CertificateExpiry WarningCode = "certificate"
	NoGivenUpstream   WarningCode = "given-servers"
	OtherCluster      WarningCode = "other-cluster"
	StateNotStored    WarningCode = "state-dir"
)

var warningCodes = []WarningCode{CertificateExpiry, NoGivenUpstream, OtherCluster, StateNotStored}

// Warning is something that may keep clients from an upstream later.
type Warning struct {
	Code   WarningCode `json:"code"`
	Detail string      `json:"detail"`
}

// expiryWarnings are about the certificate of the probes. Their connections outlive it, so its end
// would otherwise show only at the next restart of an upstream.
func expiryWarnings(id identity, now time.Time) []Warning {
	if id.cert == nil || id.cert.Leaf == nil {
		return nil
	}
	c := id.cert.Leaf
	// A kubelet renews its certificate before the last tenth of its life.
	notice := min(c.NotAfter.Sub(c.NotBefore)/20, 14*24*time.Hour)
	if c.NotAfter.Sub(now) > notice {
		return nil
	}
	verb := "expires"
	if now.After(c.NotAfter) {
		verb = "expired"
	}
	return []Warning{{CertificateExpiry, fmt.Sprintf("the certificate in --cert %s at %s: renew it, "+
		"because without probes clients do not leave a server that has no quorum",
		verb, c.NotAfter.UTC().Format(time.RFC3339))}}
}

// upstreamWarnings are about the list of upstreams.
func upstreamWarnings(states []UpstreamStatus) (all []Warning) {
	for _, s := range states {
		if s.State == Foreign {
			all = append(all, Warning{OtherCluster, fmt.Sprintf("%s gets no clients: %s; "+
				"join it to the cluster in use; if it is the right one, list only its cluster in --servers",
				s.Address, s.Detail)})
		}
	}
	ready := func(discovered bool) bool {
		return slices.ContainsFunc(states, func(s UpstreamStatus) bool {
			return s.Discovered == discovered && (s.Ready || !discovered && s.State == Unknown)
		})
	}
	if ready(true) && !ready(false) {
		all = append(all, Warning{NoGivenUpstream, "only discovered servers are ready: " +
			"if those in --servers are permanently gone, list the current ones there"})
	}
	return all
}

// warnings returns those that apply now, and logs the new ones.
func (p *Proxy) warnings(states []UpstreamStatus, now time.Time) []Warning {
	all := slices.Concat(expiryWarnings(p.identity, now), upstreamWarnings(states))
	if p.stateErr != nil {
		all = append(all, Warning{StateNotStored, p.stateErr.Error()})
	}
	var before []Warning
	if st := p.status.Load(); st != nil {
		before = st.Warnings
	}
	for _, w := range all {
		if !slices.Contains(before, w) {
			p.log.Warn(w.Detail, zap.String("warning", string(w.Code)))
		}
	}
	return append([]Warning{}, all...)
}
