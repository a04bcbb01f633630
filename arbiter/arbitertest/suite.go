package arbitertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/connect"
)

// Run runs every case of the suite, each on registers of its own. open makes a
// fresh one and may end the test.
func Run(t *testing.T, open func(t *testing.T) Fixture) {
	for _, c := range Cases() {
		t.Run(c.Name, func(t *testing.T) {
			err := c.Run(func() (Fixture, error) { return open(t), nil })
			var cannot *Cannot
			if errors.As(err, &cannot) {
				t.Skip(err)
			}
			if err != nil {
				t.Fatalf("%s (%s): %v", c.Name, c.Asserts, err)
			}
		})
	}
}

// Case is one test of the suite.
type Case struct {
	Name    string
	Asserts string // the assertions of the package documentation and the rules behind them
	body    func(k *kit)
}

// Run runs the case. nil: it held. A *Cannot: the fixture excuses it. Any other
// error: the register is not fit to be an arbiter.
func (c Case) Run(open func() (Fixture, error)) (err error) {
	k := &kit{open: open}
	defer func() {
		for _, f := range k.closers {
			f()
		}
		switch v := recover().(type) {
		case nil:
		case failure:
			err = v.err
		default:
			panic(v)
		}
	}()
	c.body(k)
	return nil
}

// Cases lists the suite.
func Cases() []Case {
	return []Case{
		{"absent", "C4; P3, F11", caseAbsent},
		{"create and read", "C1, C3; P3", caseCreate},
		{"stale version", "C1; P1", caseStale},
		{"versions that match nothing", "C1; P1", caseNoSuchVersion},
		{"ABA", "C1; P1", caseABA},
		{"values byte for byte", "C3", caseBytes},
		{"empty is not absent", "C4; F11", caseEmpty},
		{"white space and garbage", "C4; F11", caseGarbage},
		{"forbidden is not absent", "C4; F11", caseForbidden},
		{"read your write from a second client", "C3; A1", caseReadYourWrite},
		{"one creator of many", "C1; P1, P3, F1, F2", caseCreateRace},
		{"one winner of many", "C1; P1, F1, F2, F28", caseSwapRace},
		{"no lost update in a storm", "C1; P1, F28", caseStorm},
		{"no torn read in a storm", "C3; A1", caseTorn},
		{"linearizable history", "C1, C2, C3; A1, P1, F29", caseHistory},
		{"swap: reply lost after apply", "C2, C5; P1, F29", caseReplyLost},
		{"create: reply lost after apply", "C2, C5; P1, P3, F29", caseCreateReplyLost},
		{"swap: reply torn after apply", "C2, C5; P1", caseReplyTorn},
		{"swap: cut before apply", "C2, C5; P1", caseCutBefore},
		{"swap: applied late", "C2, C5; P1", caseHeld},
		{"swap: the store fails", "C2, C5; P1", caseFails},
		{"read: lost, torn, failed", "C4, C5; P1", caseReadFaults},
		{"connection refused", "C2, C5; P7", caseRefused},
		{"deadline", "C6; P7, F13", caseDeadline},
		{"cancelled before", "C2, C6", caseCancelled},
	}
}

// Reject runs every case on a register that is known to be wrong. It insists that the cases named
// in caught fail, and that those in fine do not, and returns all that failed. Some cases find their
// fault by chance, so each gets ten tries to do what it must.
func Reject(t *testing.T, caught, fine []string, run func(Case) error) (failed []string) {
	t.Helper()
	known := map[string]bool{}
	for _, c := range Cases() {
		known[c.Name] = true
		must, mustNot := slices.Contains(caught, c.Name), slices.Contains(fine, c.Name)
		err := run(c)
		for try := 1; try < 10 && (err == nil && must || err != nil && mustNot); try++ {
			err = run(c)
		}
		var cannot *Cannot
		if err == nil || errors.As(err, &cannot) {
			continue
		}
		failed = append(failed, c.Name)
		t.Logf("%s: %v", c.Name, err)
	}
	for _, name := range caught {
		if !slices.Contains(failed, name) {
			t.Errorf("not caught by %q, but by %q (a case: %v)", name, failed, known[name])
		}
	}
	for _, name := range fine {
		if slices.Contains(failed, name) || !known[name] {
			t.Errorf("%q failed too: is the server up? (a case: %v)", name, known[name])
		}
	}
	return failed
}

// kit is what a case works with. Its methods end the case by a failure.
type kit struct {
	open    func() (Fixture, error)
	closers []func()
}

type failure struct{ err error }

func (k *kit) failf(format string, args ...any) { panic(failure{fmt.Errorf(format, args...)}) }

func (k *kit) must(err error) {
	if err != nil {
		panic(failure{err})
	}
}

func (k *kit) fixture() Fixture {
	f, err := k.open()
	k.must(err)
	if f.Close != nil {
		k.closers = append(k.closers, f.Close)
	}
	return f
}

func (k *kit) client(f Fixture) arbiter.Register {
	r, err := f.Open()
	k.must(err)
	return r
}

func (k *kit) clients(f Fixture, n int) []arbiter.Register {
	rs := make([]arbiter.Register, n)
	for i := range rs {
		rs[i] = k.client(f)
	}
	return rs
}

func (k *kit) disturbed(f Fixture) (arbiter.Register, Faults) {
	r, faults, err := f.disturbed()
	k.must(err)
	// Closed before the fixture, because a server that shuts down waits for connections.
	k.closers = append([]func(){faults.Close}, k.closers...)
	return r, faults
}

// callTimeout limits a call whose duration the case does not test. Only a call that hangs reaches
// it.
const callTimeout = 3 * time.Minute

// callContext lets half of the calls use a connection that was opened ahead, as those of a claim
// do.
func callContext() (context.Context, context.CancelFunc) {
	ctx := context.Background()
	if rand.N(2) == 0 {
		ctx = connect.Ahead(ctx)
	}
	return context.WithTimeout(ctx, callTimeout)
}

func read(r arbiter.Register) ([]byte, arbiter.Version, error) {
	ctx, cancel := callContext()
	defer cancel()
	return r.Read(ctx)
}

func swap(r arbiter.Register, prev arbiter.Version, next []byte) error {
	ctx, cancel := callContext()
	defer cancel()
	return r.CompareAndSwap(ctx, prev, next)
}

// holds reads, insists on exactly this value, and returns its version.
func (k *kit) holds(when string, r arbiter.Register, want []byte) arbiter.Version {
	got, v, err := read(r)
	if err != nil {
		k.failf("%s: read: %w", when, err)
	}
	if !v.Exists() {
		k.failf("%s: read says absent, want %.60q", when, want)
	}
	if !bytes.Equal(got, want) {
		k.failf("%s: read %.60q (%d bytes), want %.60q (%d bytes)", when, got, len(got), want, len(want))
	}
	return v
}

func (k *kit) absent(when string, r arbiter.Register) {
	got, v, err := read(r)
	if err != nil {
		k.failf("%s: read: %w", when, err)
	}
	if v != arbiter.Absent || got != nil {
		k.failf("%s: read %.60q at %+v, want absent", when, got, v)
	}
}

// swapped insists that a swap was applied.
func (k *kit) swapped(when string, r arbiter.Register, prev arbiter.Version, next []byte) {
	if err := swap(r, prev, next); err != nil {
		k.failf("%s: swap: %w", when, err)
	}
}

// classed insists that err is one of these classes.
func (k *kit) classed(when string, err error, want ...error) {
	if err == nil {
		k.failf("%s: no error, want one of %q", when, want)
	}
	if !slices.Contains(want, arbiter.Class(err)) {
		k.failf("%s: class %q of error %q, want one of %q", when, arbiter.Class(err), err, want)
	}
}

// record is a valid encoded record with a fresh nonce, at a generation.
func record(generation uint64) []byte {
	b, err := arbiter.Encode(arbiter.Record{
		ID: "conformance", ClusterID: 1, Generation: generation, Nonce: arbiter.NewNonce(),
	})
	if err != nil {
		panic(err) // a constant
	}
	return b
}
