package experiment

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"twok/internal/stores"
	"twok/testing/chaos/trace"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// failovers cuts a pair in every way, with every arbiter, and lets it come back.
func failovers() Experiment {
	return Experiment{
		Name:     "failover",
		About:    "every kind of cut and arbiter, claim-after 3 s and 20 s: cut to first write, heal to whole",
		Cases:    failoverCases(),
		Batch:    5,
		Programs: []Program{Twok},
		Run:      runFailover,
		Table:    tableFailover,
	}
}

var failoverAfter = []string{"3s", "20s"}

// failoverCases are CLAIM-AFTER-ARBITER-CUT.
func failoverCases() (out []string) {
	for _, after := range failoverAfter {
		for _, a := range cluster.Arbiters {
			for _, k := range lab.CutKinds {
				out = append(out, after+"-"+a+"-"+string(k))
			}
		}
	}
	return out
}

// runFailover cuts one pair n times, on a new store.
func runFailover(ctx context.Context, s *Session, n int) (err error) {
	after, rest, _ := strings.Cut(s.Case, "-")
	kind, cut, _ := strings.Cut(rest, "-")
	ctx, cancel := context.WithTimeout(ctx, 8*time.Minute)
	defer cancel()
	cfg := lab.Config{Dir: s.Dir, Etcd: s.Bin, Mode: lab.Supervise, Twok: s.Program(Twok)}
	if cfg.ClaimAfter, err = time.ParseDuration(after); err != nil {
		return err
	}
	store := filepath.Join(s.Dir, "store")
	end, err := startArbiter(ctx, kind, store, s.Log, &cfg)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, end()); err == nil {
			err = errors.Join(os.RemoveAll(store), os.RemoveAll(filepath.Join(s.Dir, "a", "data")),
				os.RemoveAll(filepath.Join(s.Dir, "b", "data")))
		}
	}()
	return Cuts(ctx, cfg, lab.CutKind(cut), n, s.Add)
}

// startArbiter starts a store of this kind for the pair, which has its own of kind serve.
func startArbiter(ctx context.Context, kind, dir string, log io.Writer, cfg *lab.Config) (end func() error, err error) {
	switch kind {
	case "serve":
		return func() error { return nil }, nil
	case "configmap":
		k, err := lab.StartKubernetes(ctx, dir, "", log)
		if err != nil {
			return nil, err
		}
		cfg.Arbiter, cfg.AgentEnv, end = k.URL, k.Env, k.Close
	default:
		st, err := lab.StartStore(ctx, kind, dir, log)
		if err != nil {
			return nil, err
		}
		cfg.Arbiter, cfg.AgentEnv, end = st.URL, st.Env, st.Close
	}
	for _, kv := range cfg.AgentEnv { // this program reads the record, too
		name, value, _ := strings.Cut(kv, "=")
		if err := os.Setenv(name, value); err != nil {
			return nil, errors.Join(err, end())
		}
	}
	return end, nil
}

// Cuts starts a pair, cuts it n times in this way, and lets it come back. add gets what each round took, also if it lost
// something, which is an error, too. So is a trace that is refused.
func Cuts(ctx context.Context, cfg lab.Config, kind lab.CutKind, n int, add func(map[string]float64, map[string]string) error) (err error) {
	if n > 1 {
		// Losses every few seconds would hold each promotion down for longer (F35).
		cfg.AgentFlags = append(slices.Clone(cfg.AgentFlags), "--hold-down", "0")
	}
	if cfg.Arbiter != "" {
		if cfg.Register, err = stores.Open(cfg.Arbiter, nil); err != nil {
			return err
		}
	}
	cfg.Poll = 10 * time.Millisecond // the resolution of the time until the pair is whole
	c, err := lab.NewCluster(cfg)
	if err != nil {
		return err
	}
	if err := errors.Join(cutAll(ctx, c, kind, n, add), c.Close()); err != nil {
		return err
	}
	ls, err := trace.Read(c.Site("a").Trace, c.Site("b").Trace)
	if err == nil {
		err = errors.Join(trace.Replay(ls), trace.Assert(ls, trace.Allowed{}))
	}
	return err
}

func cutAll(ctx context.Context, c *lab.Cluster, kind lab.CutKind, n int, add func(map[string]float64, map[string]string) error) error {
	if err := c.Start(ctx); err != nil {
		return err
	}
	if _, err := c.WaitWhole(ctx, nil); err != nil {
		return err
	}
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

// audited adds to a round what its audit found, when so many writes had been acknowledged before. Of a round that lost
// something only that is kept, and of one that is wrong otherwise nothing.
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

// cutOnce is one cut and its heal. The values are the seconds from the cut to the first write and to the survivor's steps,
// and from the heal until the pair is whole.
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
	survivor, values, err := claimSince(cut, c.Site("a").Trace, c.Site("b").Trace)
	if err != nil {
		return nil, nil, err
	}
	values["first_write"], values["whole"] = first.Sub(cut).Seconds(), whole
	if lead, ok := values["lead"]; ok { // a write shows it before the agent looks again
		values["lead"] = min(lead, values["first_write"])
	}
	notes = map[string]string{"survivor": "nobody claimed"}
	if survivor >= 0 {
		notes["survivor"] = "the follower"
		if lab.Sites[survivor] == leader {
			notes["survivor"] = "the former leader"
		}
	}
	return values, notes, nil
}

// claimSteps are the steps of which the time since the cut is kept, if the survivor made them.
var claimSteps = []string{"claim", "stop", "named", "append", "lead"}

// claimStep is the step that a line of an agent's trace is, empty if it is none.
func claimStep(l lab.TraceLine) string {
	switch {
	case l.From == l.To:
	case l.To == "stopping":
		return "claim"
	case l.From == "stopping" && l.To == "deciding":
		return "stop"
	case l.From == "claiming" && l.To == "appending":
		return "named"
	case l.From == "appending" && l.To == "rechecking":
		return "append"
	case l.To == "alone":
		return "lead"
	}
	return ""
}

// claimSince is whose trace has the last swap that was won since the cut, and when its steps came first, in seconds. Without
// one the survivor is -1.
func claimSince(cut time.Time, traces ...string) (survivor int, steps map[string]float64, err error) {
	survivor, steps = -1, map[string]float64{}
	var won time.Time
	for i, file := range traces {
		mine, named := map[string]float64{}, time.Time{}
		err := eachLine(file, func(b []byte) {
			var l lab.TraceLine
			if json.Unmarshal(b, &l) != nil || l.T.Before(cut) { // the agent may be writing its last one
				return
			}
			step := claimStep(l)
			if _, ok := mine[step]; !ok && step != "" {
				mine[step] = l.T.Sub(cut).Seconds()
			}
			if step == "named" {
				named = l.T.Time
			}
		})
		if err != nil {
			return -1, nil, err
		}
		if named.After(won) {
			survivor, steps, won = i, mine, named
		}
	}
	return survivor, steps, nil
}

// spread is a distribution of times: least, quartiles with the median in the middle, nine tenths, most.
func spread(d Dist) string {
	if d.N == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f · %.2f **%.2f** %.2f · %.2f · %.2f", d.Min, d.P25, d.P50, d.P75, d.P90, d.Max)
}

// tableFailover is, for each claim-after, what all runs of a kind show together, the steps of those, and each cell.
func tableFailover(s Summary) string {
	var b strings.Builder
	for _, after := range failoverAfter {
		cells := slices.DeleteFunc(s.Of("failover"), func(c Cell) bool { return !strings.HasPrefix(c.Case, after+"-") })
		if len(cells) == 0 {
			continue
		}
		const columns = "Runs | Cut → first write | Heal → whole | The former leader survives | Lost |\n"
		fmt.Fprintf(&b, "Claim-after %s; seconds: least · quartiles (**median**) · 90 of 100 · most.\n\n| All runs of | %s|---|---|---|---|---|---|\n", after, columns)
		pooled := poolFailover(cells)
		for _, c := range pooled {
			fmt.Fprintf(&b, "| %s | %s\n", c.Case, failoverRow(c))
		}
		b.WriteString("\nMedians of the steps, seconds after the cut:\n\n| All runs of | The claim begins | etcd is stopped | The record names it | The log has it | It leads | First write |\n|---|---|---|---|---|---|---|\n")
		for _, c := range pooled {
			if c.Values["named"].N > 0 {
				fmt.Fprintf(&b, "| %s | %s\n", c.Case, stepsRow(c))
			}
		}
		fmt.Fprintf(&b, "\nEach cell:\n\n| Arbiter | Cut | etcd | %s|---|---|---|---|---|---|---|---|\n", columns)
		for _, c := range cells {
			arb, cut := arbiterCut(c)
			fmt.Fprintf(&b, "| %s | %s | %s | %s\n", arb, cut, c.Etcd, failoverRow(c))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// arbiterCut are the parts of a case.
func arbiterCut(c Cell) (arbiter, cut string) {
	_, rest, _ := strings.Cut(c.Case, "-")
	arbiter, cut, _ = strings.Cut(rest, "-")
	return arbiter, cut
}

func failoverRow(c Cell) string {
	return fmt.Sprintf("%s | %s | %s | %d of %d | %.0f of %.0f |", runs(c), spread(c.Values["first_write"]), spread(c.Values["whole"]),
		c.Notes["survivor"]["the former leader"], c.Runs-c.Notes["survivor"]["nobody claimed"], c.Values["lost"].Sum, c.Values["acked"].Sum)
}

func stepsRow(c Cell) string {
	var b strings.Builder
	for _, k := range append(slices.Clone(claimSteps), "first_write") {
		if d := c.Values[k]; d.N > 0 {
			fmt.Fprintf(&b, "%.2f | ", d.P50)
		} else {
			b.WriteString("– | ")
		}
	}
	return strings.TrimSuffix(b.String(), " ")
}

// poolFailover is a cell a cut, over all arbiters and etcds, and one an arbiter and an etcd, over the cuts that the leader lives through.
func poolFailover(cells []Cell) (out []Cell) {
	add := func(what string, has func(arbiter, cut, etcd string) bool) {
		of := slices.DeleteFunc(slices.Clone(cells), func(c Cell) bool {
			arb, cut := arbiterCut(c)
			return !has(arb, cut, c.Etcd)
		})
		if len(of) > 0 {
			all := pool(of)
			all.Case = what
			out = append(out, all)
		}
	}
	for _, k := range lab.CutKinds {
		add(string(k), func(_, cut, _ string) bool { return cut == string(k) })
	}
	leads := func(cut string) bool { return cut != string(lab.CutKillLeader) && cut != string(lab.CutRestartBoth) }
	for _, a := range cluster.Arbiters {
		add(a+", the leader lives", func(arb, cut, _ string) bool { return arb == a && leads(cut) })
	}
	var etcds []string
	for _, c := range cells {
		etcds = append(etcds, c.Etcd)
	}
	slices.Sort(etcds)
	for _, v := range slices.Compact(etcds) {
		add("etcd "+v+", the leader lives", func(_, cut, etcd string) bool { return etcd == v && leads(cut) })
	}
	return out
}
