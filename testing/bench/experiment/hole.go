package experiment

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/testing/lab"
	"twok/walsurgery"
)

// promotion is in the log entry of a promotion, and of no other change (etcd membership.ConfigChangeContext).
const promotion = `"isPromote":true`

// promotionHole lets the promotion of a rejoined member reach it, and nothing later, and loses the survivor.
func promotionHole() Experiment {
	return Experiment{
		Name:  "promotion-hole",
		About: "the promotion reaches the rejoined member, what follows does not, the survivor is killed; CASE is how many more reads pass",
		Cases: []string{"0", "1", "2"},
		// One run is one pair.
		Programs: []Program{Twok, NoToken},
		Run: func(ctx context.Context, s *Session, n int) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
			defer cancel()
			return holeOnce(ctx, s)
		},
		Table: tableHole,
	}
}

// holeRun is one run, as it is left among the raw logs.
type holeRun struct {
	Acked      int64     `json:"acked"`      // by the survivor, until it was killed
	Promotion  uint64    `json:"promotion"`  // the index of its entry in the rejoined member's log; 0: it is not there
	Last       uint64    `json:"last"`       // the end of that log
	Applied    uint64    `json:"applied"`    // of its database
	Reason     string    `json:"reason"`     // why its agent does not claim
	ByHand     string    `json:"by_hand"`    // what twok wal survive said
	RuleOff    string    `json:"rule_off"`   // what it said without the rule
	Claimed    bool      `json:"claimed"`    // without the rule
	LostOff    revisions `json:"lost_off"`   // at the member that claimed without the rule
	Generation uint64    `json:"generation"` // of the record while the survivor was dead

	Audit lab.AuditReport `json:"audit"` // when the pair was whole again
}

// waitAfter is how long the rejoined member's agent has for a claim that it must not make.
const (
	holeClaimAfter = 800 * time.Millisecond
	waitAfter      = 5 * holeClaimAfter
	holeClients    = 64
	holeFill       = 2000
	// An answer may take so long before the agents take the survivor for silent.
	holeAnswer = 350 * time.Millisecond
)

func holeOnce(ctx context.Context, s *Session) error {
	c, err := lab.NewCluster(lab.Config{Dir: s.Dir, Etcd: s.Bin, Mode: lab.Supervise, Timing: lab.Fast, Twok: s.Program(Twok),
		ClaimAfter: holeClaimAfter, AgentFlags: []string{"--hold-down", "0", "--min-run", "3s"}})
	if err != nil {
		return err
	}
	g := newGate(promotion)
	r, err := hole(ctx, s, c, g)
	err = errors.Join(err, g.close(), c.Close())
	if r == nil {
		return err
	}
	data, jerr := json.MarshalIndent(r, "", " ")
	if err = errors.Join(err, jerr, os.WriteFile(filepath.Join(s.Dir, "run.json"), data, 0o644), s.Add(r.values())); err != nil {
		return err
	}
	for _, dir := range []string{c.Site("a").DataDir, c.Site("b").DataDir, filepath.Join(s.Dir, "off")} {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

func (r *holeRun) values() (map[string]float64, map[string]string) {
	v := map[string]float64{"acked": float64(r.Acked), "lost_twok": float64(r.Audit.LostKeys), "promoted": 0, "claimed_off": 0}
	if r.Promotion != 0 {
		v["promoted"] = 1
	}
	if r.Claimed {
		v["claimed_off"], v["lost_off"] = 1, float64(len(r.LostOff))
	}
	return v, map[string]string{"agent": r.Reason, "by_hand": r.ByHand, "rule_off": r.RuleOff}
}

// hole: site a survives alone, site b rejoins and is promoted. With an error there is a run only if the audit failed.
func hole(ctx context.Context, s *Session, c *lab.Cluster, g *gate) (*holeRun, error) {
	more, err := strconv.Atoi(s.Case)
	if err != nil {
		return nil, err
	}
	a, b := c.Site("a"), c.Site("b")
	// What b sends to a's port are requests, and a answers there; what a sends to b's are requests.
	for _, x := range []struct {
		site     *lab.Site
		requests bool
	}{{a, false}, {b, true}} {
		u, err := url.Parse(x.site.PeerURL)
		if err != nil {
			return nil, err
		}
		addr, err := g.open(u.Host, x.requests)
		if err != nil {
			return nil, err
		}
		x.site.AdvertisedPeerURL = "http://" + addr
	}
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	if _, err := c.WaitWhole(ctx, nil); err != nil {
		return nil, err
	}
	cl, err := a.Client()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if err := fill(ctx, cl, "/fill/", holeFill, 64); err != nil {
		return nil, err
	}
	if err := b.Kill(); err != nil {
		return nil, err
	}
	if err := a.WaitServing(ctx); err != nil {
		return nil, err
	}
	err = lab.Retry(ctx, "wait until the record names a, confirmed", func(ctx context.Context) error {
		rec, err := c.Record(ctx)
		if err == nil && (rec.Survivor.Name != "a" || rec.Confirmed.Index == 0) {
			err = fmt.Errorf("it names %q", rec.Survivor.Name)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	r := &holeRun{}
	// Raft keeps the survivor's configuration of one until the promotion is applied. Writes that read much keep the
	// applying behind, so that there are writes in between.
	clients, err := clientLimit(ctx, cl)
	if err != nil {
		return nil, err
	}
	w, err := lab.StartWriter(lab.WriterConfig{Endpoints: []string{a.ClientURL}, Clients: clients, Size: 64, Prefix: "/hole/", Put: slowPut})
	if err != nil {
		return nil, err
	}
	defer w.Stop()
	g.arm(more)
	err = b.Start()
	if err == nil {
		select {
		case <-g.fired:
			c.CutLink() // the clients' ports, which agents use
		case <-ctx.Done():
			err = fmt.Errorf("wait for the promotion: %w; see %s", ctx.Err(), b.AgentLog)
		}
	}
	if err == nil { // whatever the survivor can still commit alone, it commits now
		time.Sleep(3*lab.Fast.Election + rand.N(100*time.Millisecond))
		err = a.Kill()
	}
	w.Stop()
	if err != nil {
		return nil, err
	}
	r.Acked = w.Acked()
	time.Sleep(waitAfter)
	if err := r.refused(ctx, s, c, b); err != nil {
		return nil, err
	}
	if err := r.ruleOff(ctx, s, c, b, w.Writes()); err != nil {
		return nil, fmt.Errorf("with the rule off: %w", err)
	}

	// And on: the survivor is not lost after all.
	g.heal()
	c.HealLink()
	if err := errors.Join(a.Start(), b.Start()); err != nil {
		return nil, err
	}
	if _, err := c.WaitWhole(ctx, nil); err != nil {
		return nil, err
	}
	if r.Audit, err = lab.Audit(ctx, w, c.AuditMembers()); err != nil {
		return nil, err
	}
	if !r.Audit.OK() {
		return r, fmt.Errorf("the rejoined member did not claim, and yet: %s", r.Audit)
	}
	return r, nil
}

// clientLimit is how many clients may write at a time: holeClients, or fewer on a busy machine.
func clientLimit(ctx context.Context, cl *clientv3.Client) (int, error) {
	const tries = 20
	begun := time.Now()
	for i := range tries {
		if _, err := slowPut(ctx, cl, fmt.Sprint("/try/", i), ""); err != nil {
			return 0, err
		}
	}
	return max(4, min(holeClients, int(tries*holeAnswer/time.Since(begun)))), nil
}

// slowPut reads all that fill wrote in the write's transaction, and gets nothing of it.
func slowPut(ctx context.Context, cl *clientv3.Client, key, value string) (int64, error) {
	scan := clientv3.OpGet("/fill/", clientv3.WithPrefix(), clientv3.WithMinModRev(math.MaxInt64))
	resp, err := cl.Txn(ctx).Then(scan, clientv3.OpPut(key, value)).Commit()
	if err != nil {
		return 0, err
	}
	return resp.Header.Revision, nil
}

// refused: the agent has not claimed, and says why; nor does twok by hand. Etcd and agent of b are stopped then.
func (r *holeRun) refused(ctx context.Context, s *Session, c *lab.Cluster, b *lab.Site) error {
	h, err := b.Health(ctx)
	if err != nil {
		return err
	}
	r.Reason = h.Role + ", " + h.Reason
	rec, err := c.Record(ctx)
	if err != nil {
		return err
	}
	r.Generation = rec.Generation
	if rec.Survivor.Name != "a" {
		return fmt.Errorf("the rejoined member claimed generation %d without the token; it must not", rec.Generation)
	}
	b.KillAgent()
	if err := b.StopEtcd(); err != nil {
		return err
	}
	status, text, err := surviveByHand(ctx, s.Program(Twok), c.Arbiter, b.DataDir)
	if err != nil {
		return err
	}
	r.ByHand = text
	if status != 32 {
		return fmt.Errorf("twok wal survive ended with status %d, not 32: %s", status, text)
	}
	// What the promotion left in its log.
	log, err := walsurgery.Inspect(zap.NewNop(), filepath.Join(b.DataDir, "member", "wal"))
	if err != nil {
		return err
	}
	r.Last = log.Summary().Last.Index
	for e := range log.Changes() {
		if bytes.Contains(e.Data, []byte(promotion)) || e.Kind == walsurgery.KindConfChange && bytes.Contains(e.Change.Context, []byte(promotion)) {
			r.Promotion = e.Index
		}
	}
	return log.Close()
}

// surviveByHand runs twok wal survive and returns its first line.
func surviveByHand(ctx context.Context, twok, arbiter, dir string) (status int, text string, err error) {
	cmd := exec.CommandContext(ctx, twok, "wal", "survive", "--arbiter", arbiter, dir)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return 0, "", err
	}
	text, _, _ = strings.Cut(strings.TrimSpace(string(out)), "\n")
	return cmd.ProcessState.ExitCode(), strings.ReplaceAll(text, dir, "DIR"), nil
}

// ruleOff lets a twok without the rule claim, on copies of the directory and of the arbiter's.
func (r *holeRun) ruleOff(ctx context.Context, s *Session, c *lab.Cluster, b *lab.Site, acked revisions) error {
	off := filepath.Join(s.Dir, "off")
	dir, store := filepath.Join(off, "data"), filepath.Join(off, "arbiter")
	if err := errors.Join(os.Mkdir(off, 0o700), copyTree(b.DataDir, dir), copyTree(filepath.Join(s.Dir, "arbiter"), store)); err != nil {
		return err
	}
	at, err := freeURL()
	if err != nil {
		return err
	}
	u, err := url.Parse(c.Arbiter)
	if err != nil {
		return err
	}
	arb, err := b.Processes().Start("copy", filepath.Join(s.Dir, "off-arbiter.log"), nil,
		lab.OpenArbiter(s.Program(Twok), strings.TrimPrefix(at, "http://"), store)...)
	if err != nil {
		return err
	}
	defer arb.End(syscall.SIGKILL, time.Minute)
	status := 0
	err = lab.Retry(ctx, "ask the copy of the arbiter", func(ctx context.Context) (err error) {
		status, r.RuleOff, err = surviveByHand(ctx, s.Program(NoToken), at+u.Path, dir)
		if err == nil && status == 32 && strings.Contains(r.RuleOff, "connection refused") {
			err = errors.New(r.RuleOff)
		}
		return err
	})
	if err != nil {
		return err
	}
	switch status {
	case 0:
	case 32:
		return nil
	default:
		return fmt.Errorf("twok wal survive ended with status %d: %s", status, r.RuleOff)
	}
	r.Claimed, r.RuleOff = true, "claimed"
	have, _, err := survive(ctx, b, dir, "/hole/")
	r.LostOff = acked.missing(have)
	return err
}

func tableHole(s Summary) string {
	var b strings.Builder
	b.WriteString("| Reads that pass after the promotion | etcd | Runs | The promotion is in the log | twok: lost | Rule off: claimed | lost acknowledged writes in | most lost |\n|---|---|---|---|---|---|---|---|\n")
	for _, c := range s.Of("promotion-hole") {
		v := c.Values
		fmt.Fprintf(&b, "| %s | %s | %s | %d | %.0f of %.0f | %d | %d | %.0f |\n", c.Case, c.Etcd, runs(c), v["promoted"].NonZero,
			v["lost_twok"].Sum, v["acked"].Sum, v["claimed_off"].NonZero, v["lost_off"].NonZero, v["lost_off"].Max)
	}
	for _, note := range []string{"agent", "by_hand", "rule_off"} {
		counts := map[string]int{}
		for _, c := range s.Of("promotion-hole") {
			for text, n := range c.Notes[note] {
				counts[text] += n
			}
		}
		fmt.Fprintf(&b, "\n- %s: %s", map[string]string{"agent": "The agent says", "by_hand": "`twok wal survive` says", "rule_off": "Without the rule it says"}[note], tally(counts))
	}
	return b.String() + "\n"
}
