package lab

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"twok/arbiter"
)

// Health is what an agent's health endpoint says.
type Health struct {
	Armed       bool   `json:"armed"`
	Unprotected bool   `json:"unprotected"`
	Whole       bool   `json:"whole"`
	Reason      string `json:"reason"`
	Remedy      string `json:"remedy"`
	Role        string `json:"role"`
	Generation  uint64 `json:"generation"`
	WaitingFor  string `json:"waiting_for"`
	Survivor    string `json:"survivor"`
	Takeover    string `json:"takeover"`

	LastTakeover struct{ Way, Reason string } `json:"last_takeover"`

	Slow struct{ Cause, Detail string } `json:"slow"`

	Backup BackupHealth `json:"backup"`

	Stuck *struct { // nil: no step is stuck
		Error     string `json:"error"`
		EtcdFatal string `json:"etcd_fatal"`
	} `json:"stuck"`
}

// BackupHealth is zero for an agent that makes no backups.
type BackupHealth struct {
	Key       string `json:"key"`
	CopiesLog bool   `json:"copies_log"`
	CopyLagMS int64  `json:"copy_lag_ms"`
	Problem   string `json:"problem"`
}

// String is a few words: the role, and armed or the reason why not.
func (h Health) String() string {
	switch {
	case h.Armed:
		return h.Role + ", armed"
	case h.Reason != "" && h.Reason != "none" && h.Reason != h.Role:
		return h.Role + " (" + h.Reason + ")"
	}
	return h.Role
}

var healthClient = &http.Client{Timeout: time.Second}

// Health asks the site's agent.
func (s *Site) Health(ctx context.Context) (Health, error) {
	var h Health
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.HealthURL, nil)
	if err != nil {
		return h, err
	}
	resp, err := healthClient.Do(req)
	if err != nil {
		return h, err
	}
	defer resp.Body.Close()
	// The HTTP status may signal "not armed". The body has the details in either case.
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		return h, err
	}
	if err := json.Unmarshal(data, &h); err != nil {
		return h, fmt.Errorf("health of %s: %s: %w: %s", s.Name, resp.Status, err, strings.TrimSpace(string(data)))
	}
	return h, nil
}

// errNotWhole means that the pair is not whole yet. The wrapping error says what is missing.
var errNotWhole = errors.New("the pair is not whole")

// ErrAgentEnded means that an agent exited by itself, which must never happen.
var ErrAgentEnded = errors.New("an agent ended")

// Record reads the pair's record.
func (c *Cluster) Record(ctx context.Context) (arbiter.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	data, v, err := c.register.Read(ctx)
	if err != nil {
		return arbiter.Record{}, err
	}
	if !v.Exists() {
		return arbiter.Record{}, errors.New("there is no record yet")
	}
	return arbiter.Decode(data)
}

// reader reads the record.
type reader interface {
	Read(ctx context.Context) ([]byte, arbiter.Version, error)
}

// embedded is the URL of a record in the embedded arbiter. (The product's client for it is
// arbiter/httpcas, whose own tests use this package.)
type embedded string

func (u embedded) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, string(u), nil)
	if err != nil {
		return nil, arbiter.Absent, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, arbiter.Absent, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return nil, arbiter.Absent, err
	case resp.StatusCode == http.StatusNotFound:
		return nil, arbiter.Absent, nil
	case resp.StatusCode != http.StatusOK:
		return nil, arbiter.Absent, fmt.Errorf("the arbiter answers %s: %.300s", resp.Status, data)
	}
	return data, arbiter.At(resp.Header.Get("ETag")), nil
}

// Whole returns the record if everybody sees the pair as whole: both agents are armed at the
// record's generation, the record notes that these two members are whole in that generation, and
// exactly one of the members leads. An error other than errNotWhole means that this could not be
// determined, which does not count as whole either.
func (c *Cluster) Whole(ctx context.Context) (arbiter.Record, error) {
	not := func(format string, args ...any) (arbiter.Record, error) {
		return arbiter.Record{}, fmt.Errorf("%w: %s", errNotWhole, fmt.Sprintf(format, args...))
	}
	var gen [2]uint64
	for i, name := range Sites {
		if s := c.sites[name]; s.agent != nil && !s.agent.Alive() {
			return arbiter.Record{}, fmt.Errorf("%w: that of %s: %s; see %s", ErrAgentEnded, name, lastLine(s.AgentLog), s.AgentLog)
		}
		h, err := c.sites[name].Health(ctx)
		switch {
		case err != nil:
			return not("agent of %s: %v", name, err)
		case !h.Armed || h.Unprotected || !h.Whole:
			return not("%s: %s", name, h)
		}
		gen[i] = h.Generation
	}
	rec, err := c.Record(ctx)
	if err != nil {
		return not("record: %v", err)
	}
	if rec.WholeGeneration != rec.Generation || gen != [2]uint64{rec.Generation, rec.Generation} {
		return not("the record is of generation %d, whole at %d; the agents are at %d and %d", rec.Generation, rec.WholeGeneration, gen[0], gen[1])
	}
	leads := 0
	for _, name := range Sites {
		st, err := c.sites[name].Status(ctx)
		switch {
		case err != nil:
			return not("etcd of %s: %v", name, err)
		case st.Leader == 0 || st.IsLearner || len(st.Errors) > 0:
			return not("etcd of %s: leader %x, learner %t, errors %q", name, st.Leader, st.IsLearner, st.Errors)
		case st.Header.MemberId != rec.WholeMembers[0] && st.Header.MemberId != rec.WholeMembers[1]:
			return not("the record's whole note does not name %s's member %x", name, st.Header.MemberId)
		case st.Leader == st.Header.MemberId:
			leads++
		}
	}
	if leads != 1 {
		return not("%d members say that they lead", leads)
	}
	return rec, nil
}

// WaitWhole waits until Whole succeeds or an agent has exited by itself. If progress is not nil, it
// is called with what is missing whenever that changes.
func (c *Cluster) WaitWhole(ctx context.Context, progress func(string)) (arbiter.Record, error) {
	last := ""
	for {
		rec, err := c.Whole(ctx)
		if err == nil {
			return rec, nil
		}
		if errors.Is(err, ErrAgentEnded) {
			return rec, err
		}
		if s := err.Error(); s != last {
			last = s
			if progress != nil && ctx.Err() == nil {
				progress(s)
			}
		}
		select {
		case <-ctx.Done():
			return rec, fmt.Errorf("%w: %w", ctx.Err(), err)
		case <-time.After(cmp.Or(c.cfg.PollInterval, 50*time.Millisecond)):
		}
	}
}
