package endpoints

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"twok/internal/daemon"
)

// Status is the answer of /health, and the result of Check.
type Status struct {
	Node string      `json:"node"`
	Mode daemon.Mode `json:"mode"`
	// Read says whether the last round could read the API. Otherwise only Problems is set below.
	Read bool `json:"read"`
	// Address is what this node publishes, and Server the health on it.
	Address string `json:"address,omitempty"`
	Server  State  `json:"server"`
	// Slices are all those in the Service.
	Slices        []SliceStatus `json:"slices"`
	Problems      []Problem     `json:"problems"`
	SettingsError string        `json:"settings_error,omitempty"`
	Reload        daemon.Reload `json:"reload,omitzero"`
}

// SliceStatus is one slice of the Service.
type SliceStatus struct {
	Name  string   `json:"name"`
	Ready []string `json:"ready"` // the addresses that are
	Zone  string   `json:"zone,omitempty"`
	Hints []string `json:"hints,omitempty"`
}

// statusAfter describes a round. v is nil if nothing could be read.
func statusAfter(cfg Config, v *view, p plan) Status {
	st := Status{
		Node: cfg.Node, Mode: cfg.Mode, Read: v != nil, Server: Unknown,
		Slices: []SliceStatus{}, Problems: append([]Problem{}, p.problems...),
	}
	if v == nil {
		return st
	}
	if p.target.IsValid() {
		st.Address = p.target.String()
		if v.localHealth.target == p.target {
			st.Server = v.localHealth.state
		}
	}
	for _, s := range v.slices {
		x := SliceStatus{Name: s.Meta.Name, Ready: append([]string{}, s.readyAddresses()...)}
		if s.wellFormed() {
			x.Zone = s.zone()
			x.Hints = s.hints()
		}
		st.Slices = append(st.Slices, x)
	}
	return st
}

// Has says whether there is a problem of this kind.
func (s Status) Has(code Code) bool {
	return slices.ContainsFunc(s.Problems, func(p Problem) bool { return p.Code == code })
}

// Own returns this node's slice. Its name is empty if there is none.
func (s Status) Own() SliceStatus {
	for _, x := range s.Slices {
		if x.Name == sliceName(s.Node) {
			return x
		}
	}
	return SliceStatus{}
}

// Status returns the result of the last round.
func (p *Publisher) Status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

// Live fails if no round ends.
func (p *Publisher) Live() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	// This is more than all requests of a round can take together.
	if d := time.Since(p.roundEndedAt); d > 2*time.Minute {
		return fmt.Errorf("no round has finished for %v", d.Round(time.Second))
	}
	return nil
}

// Ready passes while pods can use this node's slice, or could if it were written.
func (p *Publisher) Ready(context.Context) error {
	st := p.Status()
	if st.Server == Ready && (st.Mode == daemon.Observe || len(st.Own().Ready) > 0) {
		return nil
	}
	var details []string
	for _, x := range st.Problems {
		details = append(details, x.Detail)
	}
	return errors.New(cmp.Or(strings.Join(details, "; "), "the slice is not written yet"))
}

// Healthy implements daemon.Status.
func (s Status) Healthy() bool { return s.Server == Ready && len(s.Problems) == 0 }

// WithReload implements daemon.Status.
func (s Status) WithReload(r daemon.Reload) Status {
	s.Reload = r
	s.SettingsError = r.Refusal()
	return s
}
