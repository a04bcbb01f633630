package probe

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"twok/arbiter"
)

// Config says how to probe. Open is required.
type Config struct {
	// Open returns another independent client of the scratch register, as another
	// process would have. Called Clients+1 times; what it returns is closed if it is an io.Closer.
	Open func() (arbiter.Register, error)

	Clients int           // that race; default 8
	Rounds  int           // races with a winner; default 10
	Storm   int           // swaps to apply in the storm, if 2 s suffice; default 10 for each round
	Timeout time.Duration // of a call; default 10 s
	// ClaimAfter is the agents' setting. A store too slow for it is a warning. Zero: none.
	ClaimAfter time.Duration
	// Consistent says that a person vouches for a store that may be unsafe.
	Consistent bool
	// RunID distinguishes this probe's values from another one's: a fresh nonce.
	RunID string
}

// maxRepeats is how many races without a winner, or calls without an answer, end a probe.
const maxRepeats = 20

// Run probes. See the package comment for what its results mean.
func Run(ctx context.Context, cfg Config) (rep Report, err error) {
	if cfg.Clients < 2 {
		cfg.Clients = 8
	}
	if cfg.Rounds < 1 {
		cfg.Rounds = 10
	}
	if cfg.Storm < 1 {
		cfg.Storm = 10 * cfg.Rounds
	}
	if cfg.Timeout <= 0 {
		cfg.Timeout = 10 * time.Second
	}
	p := &prober{cfg: cfg}
	begin := time.Now()
	defer func() {
		rep.Clients = cfg.Clients
		rep.Rounds = p.won
		rep.Repeated = p.repeated
		rep.Storm = p.stormed
		rep.Read = p.reads.latency()
		rep.Swap = p.swaps.latency()
		rep.Took = time.Since(begin)
		rep.Throttled = int(p.throttled.Load())
		rep.Unquoted = p.unquoted
		rep.Warnings = p.warnings(rep)
		rep.WriteInterval = p.writeInterval
		rep.Untested = Untested
		if err == nil && rep.Problem == nil {
			err = p.advise(ctx, &rep)
		}
		err = errors.Join(err, p.close())
	}()
	for range cfg.Clients + 1 {
		r, err := cfg.Open()
		if err != nil {
			return rep, fmt.Errorf("probe: %w", err)
		}
		p.opened = append(p.opened, r)
	}
	if r, ok := p.opened[0].(interface{ WriteInterval() time.Duration }); ok {
		p.writeInterval = r.WriteInterval()
	}
	rep.Problem, err = p.runForms(ctx)
	if errors.Is(err, arbiter.ErrIntercepted) {
		rep.Problem = problem(DropsWrites, "a write was intercepted: %v", err)
		return rep, nil
	}
	if err != nil {
		err = fmt.Errorf("probe %v: %w", p.opened[0], err)
	}
	return rep, err
}

type prober struct {
	cfg     Config
	opened  []arbiter.Register
	clients []arbiter.Register // opened, with one form of If-Match; the last one only reads
	turn    int
	progress

	writeInterval time.Duration // as in Report
	reads, swaps  samples
	throttled     atomic.Int64
}

// progress is how far the probe has come with one form of If-Match.
type progress struct {
	unquoted bool
	expected []byte   // what the register must hold
	older    int      // turns up to this number are older than the expected value
	late     [][]byte // of races without a winner: swaps from this version that may still be applied
	// shown is the version that readByAll has seen since the last race, and spares the next a read.
	shown    arbiter.Version
	won      int
	repeated int
	stormed  int  // swaps applied in the storm
	storming bool // the storm is on, so latencies are not sampled
	refusals int  // races in a row in which all got the answer "changed", and nothing had
	backoffs int  // after races in a row without a winner
}

func (p *prober) close() error {
	var errs []error
	for _, c := range p.opened {
		if c, ok := c.(interface{ Close() error }); ok {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

func (p *prober) warnings(rep Report) []string {
	ws := []string{}
	if rep.Throttled > 0 && rep.Rounds > 0 {
		ws = append(ws, fmt.Sprintf("the store limits the rate of requests and throttled %d calls: "+
			"fewer conditional writes competed in each race, so the probe is less conclusive",
			rep.Throttled))
	}
	if after := p.cfg.ClaimAfter; after > 0 && after < LeastClaimAfter(rep.Call()) {
		ws = append(ws, fmt.Sprintf("a call takes %v, which is more than a quarter of claim-after (%v): "+
			"a short partition would stop etcd for longer than it lasts; "+
			"raise --claim-after or use a nearer store",
			rep.Call().Round(time.Millisecond), after))
	}
	return ws
}

func problem(f Fault, format string, args ...any) *Problem {
	return &Problem{Fault: f, What: fmt.Sprintf(format, args...), Remedy: remedies[f]}
}

func indexOf(values [][]byte, b []byte) int {
	return slices.IndexFunc(values, func(v []byte) bool { return bytes.Equal(v, b) })
}

func (p *prober) next(writer int) []byte {
	p.turn++
	return value{Run: p.cfg.RunID, Writer: writer, Turn: p.turn}.encode()
}

// read reads. It makes the pauses that the store asks for, and asks again if there is no answer.
func (p *prober) read(ctx context.Context, r arbiter.Register) (b []byte, v arbiter.Version,
	err error) {
	err = withRetries(ctx, func() error {
		b, v, err = p.readOnce(ctx, r)
		return err
	})
	return b, v, err
}

func (p *prober) readOnce(ctx context.Context, r arbiter.Register) ([]byte, arbiter.Version,
	error) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	at := time.Now()
	b, v, err := r.Read(ctx)
	p.countThrottled(err)
	if err == nil && !p.storming {
		p.reads.add(time.Since(at))
	}
	return b, v, err
}

func (p *prober) swap(ctx context.Context, r arbiter.Register, prev arbiter.Version,
	next []byte) error {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	at := time.Now()
	err := r.CompareAndSwap(ctx, prev, next)
	p.countThrottled(err)
	if c := arbiter.Class(err); !p.storming && (c == nil || c == arbiter.ErrConflict) {
		p.swaps.add(time.Since(at))
	}
	return err
}

// run is the probe: the first value, the sequential checks, the races, the storm.
func (p *prober) run(ctx context.Context) (*Problem, error) {
	_, v, err := p.read(ctx, p.clients[0])
	if err != nil {
		return nil, err
	}
	for !v.Exists() {
		bad, err := p.race(ctx, arbiter.Absent)
		if bad != nil {
			return p.rootCause(ctx, bad), nil
		}
		if err != nil {
			return nil, err
		}
		if p.expected != nil {
			break
		}
	}
	if bad, err := p.checkConditions(ctx); bad != nil || err != nil {
		return bad, err
	}
	if bad := p.recogniseUnsafe(ctx); bad != nil {
		return bad, nil
	}
	for p.won < p.cfg.Rounds {
		if !p.shown.Exists() {
			b, v, err := p.read(ctx, p.clients[p.won%p.cfg.Clients])
			if err != nil {
				return nil, err
			}
			if indexOf(p.late, b) >= 0 {
				p.expected = b
				p.late = nil
			}
			if bad, err := p.evaluateRead(b, v); bad != nil || err != nil {
				return bad, err
			}
			p.shown = v
		}
		if bad, err := p.race(ctx, p.shown); bad != nil || err != nil {
			return bad, err
		}
	}
	return p.storm(ctx)
}

// rootCause looks for the cause of a problem in the first race. A store that ignores conditions
// or drops writes lets all clients win, too; the sequential checks recognise such a store.
func (p *prober) rootCause(ctx context.Context, bad *Problem) *Problem {
	p.expected = nil
	again, err := p.checkConditions(ctx)
	causes := []Fault{IgnoresVersion, IgnoresAbsence, DropsWrites}
	if err == nil && again != nil && slices.Contains(causes, again.Fault) {
		return again
	}
	return bad
}

// evaluateRead compares what a read showed with what the register must hold.
func (p *prober) evaluateRead(b []byte, v arbiter.Version) (*Problem, error) {
	if bytes.Equal(b, p.expected) && v.Exists() {
		return nil, nil
	}
	want, _ := decode(p.expected)
	got, whole := decode(b)
	switch {
	case !v.Exists():
		return problem(Vanishes,
			"a read found no value, although the write of one had been acknowledged"), nil
	case whole && got.Run != p.cfg.RunID:
		return nil, ErrBusy
	case !whole:
		return problem(OtherBytes, "%d bytes were written and acknowledged, "+
			"but a read returned %d different bytes",
			len(p.expected), len(b)), nil
	case got.Turn <= p.older:
		return problem(StaleRead, "a client read value %d "+
			"after the write of value %d had been acknowledged to another one", got.Turn, want.Turn), nil
	}
	return problem(LosesWin, "value %d was acknowledged, but a read returns value %d, "+
		"which was refused or is older", want.Turn, got.Turn), nil
}

// write swaps from v by client k until the outcome is known, and says whether it was applied.
func (p *prober) write(ctx context.Context, k int, v arbiter.Version) (applied bool, err error) {
	var tried [][]byte
	older := p.turn
	for n := range maxRepeats {
		next := p.next(k)
		err := p.swap(ctx, p.clients[k], v, next)
		if errors.Is(err, arbiter.ErrIntercepted) {
			return false, err
		}
		paused := backOff(ctx, err, n)
		if (paused || unanswered(err, n)) && arbiter.Class(err) == arbiter.ErrUnavailable {
			continue // it was not applied
		}
		tried = append(tried, next)
		switch arbiter.Class(err) {
		case nil:
			p.expected = next
			p.older = older
			return true, nil
		case arbiter.ErrConflict, arbiter.ErrUnknown:
			// An earlier attempt may have been applied late.
			if len(tried) == 1 && arbiter.Class(err) == arbiter.ErrConflict {
				return false, nil
			}
			b, _, rerr := p.read(ctx, p.clients[k])
			if rerr != nil {
				return false, rerr
			}
			if i := indexOf(tried, b); i >= 0 {
				p.expected = tried[i]
				p.older = older
				return true, nil
			}
			if arbiter.Class(err) == arbiter.ErrConflict {
				return false, nil
			}
		default:
			return false, err
		}
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
	}
	return false, fmt.Errorf("%w: %d conditional writes in a row without a known outcome",
		errInconclusive, maxRepeats)
}

// checkConditions are the sequential checks, by clients that take turns.
func (p *prober) checkConditions(ctx context.Context) (*Problem, error) {
	b, old, err := p.read(ctx, p.clients[0])
	if err != nil {
		return nil, err
	}
	if p.expected != nil { // created by this probe
		if bad, err := p.evaluateRead(b, old); bad != nil || err != nil {
			return bad, err
		}
	}
	if bad, err := p.replace(ctx, old); bad != nil || err != nil {
		return bad, err
	}
	if bad, err := p.checkStored(ctx, old); bad != nil || err != nil {
		return bad, err
	}
	if bad, err := p.readByAll(ctx); bad != nil || err != nil {
		return bad, err
	}
	// From a version that is gone, and from none: both must be refused.
	keep := p.expected
	for _, c := range []struct {
		from  arbiter.Version
		fault Fault
		what  string
	}{
		{old, IgnoresVersion, "a compare-and-swap from a version that had been replaced was accepted"},
		{arbiter.Absent, IgnoresAbsence, "a create-if-absent write overwrote an existing value"},
	} {
		if ok, err := p.write(ctx, 1, c.from); err != nil {
			return nil, err
		} else if ok {
			return problem(c.fault, "%s", c.what), nil
		}
		p.expected = keep
		if bad, err := p.readByAll(ctx); bad != nil || err != nil {
			return bad, err
		}
	}
	return nil, nil
}

// readByAll lets all clients read at the same time, and evaluates what each of them sees.
func (p *prober) readByAll(ctx context.Context) (*Problem, error) {
	bad := make([]*Problem, len(p.clients))
	errs := make([]error, len(p.clients))
	var g sync.WaitGroup
	for i, c := range p.clients {
		g.Go(func() {
			b, v, err := p.read(ctx, c)
			if err == nil {
				bad[i], err = p.evaluateRead(b, v)
			}
			errs[i] = err
			if i == p.won%p.cfg.Clients {
				p.shown = v
			}
		})
	}
	g.Wait()
	if first := cmp.Or(bad...); first != nil {
		return first, nil
	}
	return nil, errors.Join(errs...)
}
