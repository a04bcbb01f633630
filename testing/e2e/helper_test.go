package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/testing/lab"
)

// full runs every combination, not only a part that fits an ordinary run.
var full = os.Getenv("TWOK_E2E") == "full"

func TestMain(m *testing.M) { os.Exit(lab.RunParallel(m, 4)) }

// long begins a test that `make test` leaves out. It runs beside others.
func long(t *testing.T) {
	t.Helper()
	lab.Long(t)
	t.Parallel()
}

// on runs a test on the one release that an ordinary run takes (none: ""), or on all of them.
func on(t *testing.T, ordinary string, f func(*testing.T, string)) {
	t.Helper()
	for _, minor := range lab.Minors {
		if full || minor == ordinary {
			t.Run(minor, func(t *testing.T) {
				t.Parallel()
				f(t, minor)
			})
		}
	}
}

// pair is a pair whose logs and traces are checked at the end of the test.
type pair struct {
	*lab.Pair
	reg      arbiter.Register // where the test reads and changes the record
	panicsOK bool             // an etcd may panic in this test
	noAgents bool             // no agent runs in this test, so there is no trace
	ledgers  int
}

// start is a pair that is whole, with clients that write.
func start(t *testing.T, minor string, opts ...func(*lab.Config)) *pair {
	t.Helper()
	p := prepare(t, minor, opts...)
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.Write()
	return p
}

// prepare chooses ports and directories and starts nothing.
func prepare(t *testing.T, minor string, opts ...func(*lab.Config)) *pair {
	t.Helper()
	p := &pair{Pair: lab.NewPair(t, minor, opts...)}
	t.Cleanup(func() { // before the pair's own, which removes the files
		if p.Writer != nil {
			p.Writer.Stop()
		}
		p.Check(p.Close())
		p.checkLogs()
		p.checkTrace()
	})
	if p.reg = p.Config.Register; p.reg == nil {
		var err error
		p.reg, err = httpcas.New(httpcas.Config{URL: p.Arbiter})
		p.Must(err)
	}
	return p
}

// step is a part of the test, in the same pair.
func (p *pair) step(name string, f func()) {
	whole := p.TB.(*testing.T)
	whole.Run(name, func(t *testing.T) {
		p.TB = t
		defer func() { p.TB = whole }()
		f()
	})
}

// claimTime is longer than any agent waits before it claims, so that a claim that must not come
// would have come.
const claimTime = 6 * time.Second

// consistently checks repeatedly, for d, that a condition keeps holding.
func (p *pair) consistently(what string, d time.Duration, f func(context.Context) error) {
	p.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if err := f(p.Context()); err != nil {
			p.Fatalf("%s: no longer so: %v", what, err)
		}
	}
}

// staysAlone: nobody adds the other member to the list of the one that leads there.
func (p *pair) staysAlone(site string) {
	p.Helper()
	p.consistently(site+" stays alone", 3*time.Second, func(ctx context.Context) error {
		list, err := p.Client(site).MemberList(ctx)
		if err == nil && len(list.Members) != 1 {
			err = fmt.Errorf("the list has %d members", len(list.Members))
		}
		return err
	})
}

// expectNoWrites checks that for d no write is acknowledged that begins from now on.
func (p *pair) expectNoWrites(what string, d time.Duration) {
	p.Helper()
	select {
	case <-p.Writer.NextAck():
		p.Fatalf("%s: a write was acknowledged", what)
	case <-time.After(d):
	}
}

// wholeAndAudited ends most tests.
func (p *pair) wholeAndAudited() arbiter.Record {
	p.Helper()
	rec := p.WaitForWhole()
	p.WaitForWrite("a write in the whole pair")
	p.Log(p.Audit())
	return rec
}

// health waits until the agent of that site says what ok wants.
func (p *pair) health(site, what string, ok func(lab.Health) bool) lab.Health {
	p.Helper()
	var h lab.Health
	lab.Eventually(p, fmt.Sprintf("%s: %s", site, what), func(ctx context.Context) error {
		var err error
		if h, err = p.Site(site).Health(ctx); err == nil && !ok(h) {
			err = fmt.Errorf("the agent says %s", h)
		}
		return err
	})
	return h
}

func (p *pair) reason(site, reason string) {
	p.Helper()
	h := p.health(site, "reason "+reason, func(h lab.Health) bool { return h.Reason == reason })
	if h.Armed || h.Remedy == "" {
		p.Errorf("%s with the reason %s: armed %t, remedy %q", site, reason, h.Armed, h.Remedy)
	}
}

func (p *pair) role(site, role string) {
	p.Helper()
	p.health(site, "role "+role, func(h lab.Health) bool { return h.Role == role })
}

// readsLog says whether a site's agent has a segment of etcd's log open.
func (p *pair) readsLog(site string) bool {
	p.Helper()
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.Site(site).AgentPID()))
	p.Must(err)
	return slices.ContainsFunc(fds, func(fd string) bool {
		to, _ := os.Readlink(fd) // an error: it was closed meanwhile
		return strings.Contains(to, ".wal")
	})
}

func (p *pair) etcdPID(site string) int {
	p.Helper()
	pid, err := p.Site(site).EtcdPID()
	p.Must(err)
	return pid
}

// lines are the trace of a site's agents.
func (p *pair) trace(site string) []lab.TraceLine {
	p.Helper()
	data, err := os.ReadFile(p.Site(site).Trace)
	p.Must(err)
	var out []lab.TraceLine
	for line := range bytes.Lines(data) {
		var l lab.TraceLine
		if err := json.Unmarshal(line, &l); err != nil {
			if !bytes.HasSuffix(line, []byte("\n")) {
				break // being written, or its writer was killed
			}
			p.Fatalf("trace of %s: %q: %v", site, line, err)
		}
		out = append(out, l)
	}
	return out
}

// did counts an action in the site's trace.
func (p *pair) did(site, action string) int {
	p.Helper()
	n := 0
	for _, l := range p.trace(site) {
		if slices.Contains(l.Actions, action) {
			n++
		}
	}
	return n
}

// record reads the record as it is.
func (p *pair) record() arbiter.Record {
	p.Helper()
	rec, err := p.Record(p.WaitContext())
	p.Must(err)
	return rec
}

// swap changes the record behind the agents' backs.
func (p *pair) swap(f func(*arbiter.Record)) {
	p.Helper()
	ctx := p.WaitContext() // a swap without an answer must not be repeated
	lab.Eventually(p, "change the record", func(context.Context) error {
		b, v, err := p.reg.Read(ctx)
		if err != nil {
			return err
		}
		rec, err := arbiter.Decode(b)
		if err != nil {
			return err
		}
		f(&rec)
		rec.Nonce = arbiter.NewNonce()
		if b, err = arbiter.Encode(rec); err != nil {
			p.Fatal(err)
		}
		return p.reg.CompareAndSwap(ctx, v, b)
	})
}

// raw replaces the record's bytes and returns the old ones.
func (p *pair) raw(next []byte) (old []byte) {
	p.Helper()
	ctx := p.WaitContext()
	lab.Eventually(p, "replace the record", func(context.Context) error {
		b, v, err := p.reg.Read(ctx)
		if err != nil {
			return err
		}
		old = b
		return p.reg.CompareAndSwap(ctx, v, next)
	})
	return old
}

// recordFile is the file of the embedded arbiter that holds the record.
func (p *pair) recordFile() string { return filepath.Join(p.Config.Dir, "arbiter", "v.pair") }

// restart starts the site's agent anew with other failpoints. In supervise mode its etcd
// goes on meanwhile and is adopted.
func (p *pair) restart(site, failpoints string) {
	p.Helper()
	s := p.Site(site)
	s.KillAgent()
	p.failpoints(site, failpoints)
	p.Must(s.StartAgent())
}

func (p *pair) failpoints(site, spec string) {
	p.Site(site).AgentEnv("TWOK_FAILPOINTS=" + spec)
}

// died waits until the agent of the site was killed at its failpoint.
func (p *pair) died(site string) {
	p.Helper()
	lab.Until(p, "the agent of "+site+" dies at its failpoint", func() bool { return !p.Site(site).AgentAlive() })
}

// run runs twok and returns its status and output.
func (p *pair) run(args ...string) (code int, stdout, stderr string) {
	p.Helper()
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(p.WaitContext(), lab.Twok(p), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.Config.Dir, &out, &errs
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		p.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// agentLines are the agent's own lines of its log; a supervised etcd writes there too.
func (p *pair) agentLines(site string) []string {
	return p.logLines(p.Site(site).AgentLog, `"logger":"twok`)
}

// logContains says whether the log of the site's agent has these words.
func (p *pair) logContains(site, words string) bool {
	return len(p.logLines(p.Site(site).AgentLog, words)) > 0
}

func (p *pair) logLines(path string, with ...string) []string {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	var out []string
	r := bufio.NewReader(f)
	for {
		line, err := r.ReadString('\n')
		if slices.ContainsFunc(with, func(s string) bool { return strings.Contains(line, s) }) {
			out = append(out, strings.TrimSpace(line))
		}
		if err != nil {
			if err != io.EOF {
				p.Error(err)
			}
			return out
		}
	}
}

// More lines of one kind than these within floodWindow are a flood.
const (
	floodWindow   = 10 * time.Second
	floodWarnings = 12
	floodNotes    = 60
)

// checkLogs: no panic of etcd, no flood of the agent's.
func (p *pair) checkLogs() {
	for _, name := range lab.Sites {
		for _, path := range []string{p.Site(name).AgentLog, p.Site(name).EtcdLog} {
			for _, l := range p.logLines(path, `"level":"panic"`, "panic:") {
				// etcd answers a request that comes while it ends with a read of a closed
				// backend (3.5), or, once it was removed, with a panic about its own ID (3.7).
				if !p.panicsOK && !strings.Contains(l, "invalid memory address") && !strings.Contains(l, "failed to find local ID in cluster members") {
					p.Errorf("%s: somebody panicked: %s", path, l)
					break
				}
			}
		}
		seen := map[string][]time.Time{}
		reported := map[string]bool{}
		for _, line := range p.agentLines(name) {
			var m struct {
				Level, Msg, Action, Error, Reason, Role, From, To string
				TS                                                time.Time
			}
			if json.Unmarshal([]byte(line), &m) != nil || m.Level == "debug" {
				continue
			}
			key := strings.Join([]string{m.Level, m.Msg, m.Action, m.Reason, m.Role, m.From, m.To}, " ")
			limit := floodNotes
			if m.Level != "info" {
				limit = floodWarnings
			}
			seen[key] = append(seen[key], m.TS)
			if n := len(seen[key]); n > limit && m.TS.Sub(seen[key][n-1-limit]) < floodWindow && !reported[key] {
				reported[key] = true
				p.Errorf("the agent of %s floods its log: %s", name, line)
			}
		}
	}
}

// confirmed waits for the survivor's first confirmation in the record (P10).
func (p *pair) confirmed() {
	p.Helper()
	lab.Eventually(p, "the confirmation", func(ctx context.Context) error {
		rec, err := p.Record(ctx)
		if err == nil && rec.Confirmed.Index == 0 {
			err = errors.New("the record holds none")
		}
		return err
	})
}
