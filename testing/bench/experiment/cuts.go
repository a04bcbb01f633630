package experiment

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"time"

	"twok/arbiter/httpcas"
	"twok/internal/pair/stores"
	"twok/testing/chaos/trace"
	"twok/testing/lab"
)

// The cases of cuts that break the link of a pair whose arbiter is not the usual one.
const (
	farCase     = "link-far-arbiter"
	storePrefix = "link-on-" // and one of lab.StoreKinds
)

// cuts breaks and heals a pair on loopback, so it needs no privileges.
func cuts() Experiment {
	var cases []string
	for _, kind := range lab.CutKinds {
		cases = append(cases, string(kind))
	}
	cases = append(cases, farCase)
	for _, kind := range lab.StoreKinds {
		cases = append(cases, storePrefix+kind)
	}
	return Experiment{
		Name:     "cuts",
		About:    "a pair with claim-after 3s is cut and healed, while eight clients write",
		Cases:    cases,
		Stores:   true,
		Batch:    20,
		Programs: []Program{Twok},
		Run:      runCuts,
		Table:    tableCuts,
	}
}

func runCuts(ctx context.Context, s *Session, n int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(5+n)*time.Minute)
	defer cancel()
	cfg := lab.Config{
		Mode:         lab.Supervise,
		ClaimAfter:   3 * time.Second,
		PollInterval: 10 * time.Millisecond, // the resolution of the time until the pair is whole
		// Losses every few seconds would hold each promotion down for longer (F35).
		AgentFlags: []string{"--hold-down", "0"},
	}
	kind := lab.CutLink
	switch store, isStore := strings.CutPrefix(s.Case, storePrefix); {
	case isStore:
		server, startErr := lab.StartStore(ctx, store, filepath.Join(s.Dir, "store"), s.Log)
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, server.Close()) }()
		if err := lab.Setenv(server.Env); err != nil {
			return err
		}
		cfg.Arbiter, cfg.AgentEnv = server.URL, server.Env
	case s.Case == farCase:
		store, openErr := httpcas.NewServer(filepath.Join(s.Dir, "store"))
		if openErr != nil {
			return openErr
		}
		defer func() { err = errors.Join(err, store.Close()) }()
		server := httptest.NewServer(far(store, 50*time.Millisecond))
		defer server.Close()
		cfg.Arbiter, cfg.ClaimAfter = server.URL+"/pair", 5*time.Second
	default:
		kind = lab.CutKind(s.Case)
	}
	if cfg.Arbiter != "" {
		if cfg.Register, err = stores.Open(cfg.Arbiter, nil); err != nil {
			return err
		}
	}
	var traces [2]string
	if err := s.onLoopback(ctx, cfg, false, func(c *lab.Cluster) error {
		traces = [2]string{c.Site("a").Trace, c.Site("b").Trace}
		return cutAll(ctx, c, kind, n, s.Add)
	}); err != nil {
		return err
	}
	ls, err := trace.Read(traces[0], traces[1])
	if err != nil {
		return err
	}
	return errors.Join(trace.Replay(ls), trace.Assert(ls, trace.Allowed{}))
}

// far serves as a distant store does. A call opens a connection, shakes hands for TLS and sends its
// request, so it arrives after two and a half round trips.
func far(store http.Handler, rtt time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(rtt * 5 / 2)
		store.ServeHTTP(w, r) // a small answer is sent when the handler returns
		time.Sleep(rtt / 2)
	}
}

func tableCuts(s Summary) string {
	table := "| Cut | etcd | Runs | Cut → first write | Healed → whole | Survivor | Writes lost " +
		"| Needless stops of the loser |\n|---|---|---|---|---|---|---|---|\n"
	for _, c := range s.Of("cuts") {
		v := c.Values
		table += fmt.Sprintf("| %s | %s | %s | %s | %s | %s | %.0f of %.0f | %.0f |\n",
			c.Case, c.Etcd, runs(c), seconds(v["first_write"]), seconds(v["whole"]),
			tally(c.Notes["survivor"]), v["lost"].Sum, v["acked"].Sum, v["needless_stops"].Sum)
	}
	return table
}

// cutAll cuts and heals the pair n times. add gets each round, even one that lost a write.
func cutAll(ctx context.Context, c *lab.Cluster, kind lab.CutKind, n int, add func(map[string]float64, map[string]string) error) error {
	w, err := lab.StartWriter(lab.WriterConfig{Endpoints: []string{c.Site("a").ClientURL, c.Site("b").ClientURL},
		Clients: 8, Deadline: 300 * time.Millisecond, Pause: 10 * time.Millisecond})
	if err != nil {
		return err
	}
	defer w.Stop()
	acked := int64(0)
	for i := range n {
		values, notes, err := cutOnce(ctx, c, w, kind)
		if err != nil {
			return err
		}
		if i == n-1 {
			w.Stop() // so that the last audit sees every write
		}
		r, err := lab.Audit(ctx, w, c.AuditMembers())
		if err != nil {
			return err
		}
		values, notes, err = audited(values, notes, r, acked)
		acked = r.Acked
		if values != nil {
			err = errors.Join(err, add(values, notes))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// audited adds an audit's findings to a round; before is the number of writes acknowledged earlier.
// Of a round that lost writes only the loss is kept. Of a round with any other fault nothing is
// kept.
func audited(values map[string]float64, notes map[string]string, r lab.AuditReport, before int64) (map[string]float64, map[string]string, error) {
	found := map[string]float64{"acked": float64(r.Acked - before), "lost": float64(r.LostKeys)}
	switch {
	case r.OK():
		maps.Copy(values, found)
		return values, notes, nil
	case r.LostKeys > 0:
		return found, map[string]string{"survivor": "not counted"}, fmt.Errorf("the audit failed: %s", r)
	}
	return nil, nil, fmt.Errorf("the audit failed: %s", r)
}

// cutOnce is one cut and its heal. The values are the seconds from the cut to the first write and
// from the heal until the pair is whole.
func cutOnce(ctx context.Context, c *lab.Cluster, w *lab.Writer, kind lab.CutKind) (values map[string]float64, notes map[string]string, err error) {
	if err := sleepUntil(ctx, time.Now().Add(time.Second)); err != nil { // writes before the cut
		return nil, nil, err
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, nil, err
	}
	cut := time.Now()
	if err := c.Cut(kind, leader); err != nil {
		return nil, nil, err
	}
	next := w.NextAck()
	var first time.Time
	written := func() error {
		select {
		case first = <-next:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("wait for a write that began after the cut: %w", ctx.Err())
		}
	}
	if kind.Claims() {
		if err := written(); err != nil {
			return nil, nil, err
		}
		if err := sleepUntil(ctx, time.Now().Add(2*time.Second)); err != nil { // alone for a while
			return nil, nil, err
		}
	}
	healed := time.Now()
	if err := c.Heal(); err != nil {
		return nil, nil, err
	}
	if !kind.Claims() {
		if err := written(); err != nil {
			return nil, nil, err
		}
	}
	if _, err := c.WaitWhole(ctx, nil); err != nil {
		return nil, nil, err
	}
	whole := time.Since(healed).Seconds()
	survivor, err := winnerSince(cut, c.Site("a").Trace, c.Site("b").Trace)
	if err != nil {
		return nil, nil, err
	}
	values = map[string]float64{"first_write": first.Sub(cut).Seconds(), "whole": whole}
	notes = map[string]string{"survivor": "nobody claimed"}
	if survivor >= 0 {
		if values["needless_stops"], err = stopsSince(cut, c.Site(lab.Sites[1-survivor]).Trace); err != nil {
			return nil, nil, err
		}
		notes["survivor"] = "the follower"
		if lab.Sites[survivor] == leader {
			notes["survivor"] = "the former leader"
		}
	}
	return values, notes, nil
}

// winnerSince is whose trace has the last swap that was won since the cut; -1 if there is none.
func winnerSince(cut time.Time, traces ...string) (winner int, err error) {
	winner, won := -1, cut
	for i, file := range traces {
		err := eachLine(file, func(b []byte) {
			var l lab.TraceLine
			if json.Unmarshal(b, &l) != nil { // the agent may be writing its last one
				return
			}
			if l.From == "claiming" && l.To == "appending" && !l.T.Before(won) {
				winner, won = i, l.T.Time
			}
		})
		if err != nil {
			return -1, err
		}
	}
	return winner, nil
}

// stopsSince counts how often an agent has stopped its etcd for a claim since the cut.
func stopsSince(cut time.Time, file string) (stops float64, err error) {
	err = eachLine(file, func(b []byte) {
		var l lab.TraceLine
		if json.Unmarshal(b, &l) == nil && l.From == "leaderless" && l.To == "stopping" && l.T.After(cut) {
			stops++
		}
	})
	return stops, err
}
