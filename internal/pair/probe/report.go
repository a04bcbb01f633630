package probe

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"twok/arbiter"
)

var (
	// ErrBusy: another probe changed the scratch register meanwhile. Nothing is known.
	ErrBusy = errors.New("another client is writing the scratch key")
	// errInconclusive: too many rounds had no winner, or too many outcomes stayed unknown.
	errInconclusive = errors.New("the store could not be tested")
)

// Fault names what a store did.
type Fault string

// The faults. remedies says what to do about each.
const (
	IgnoresAbsence Fault = "ignores-absence" // a create overwrote a value
	IgnoresVersion Fault = "ignores-version" // a swap from an old version was taken
	TwoWinners     Fault = "two-winners"     // several swaps from one version were applied
	DeniesWin      Fault = "denies-win"      // "changed" was the answer to a swap that was applied
	LosesWin       Fault = "loses-win"       // an acknowledged swap is gone
	OtherBytes     Fault = "other-bytes"     // what is stored is not what was sent
	TornRead       Fault = "torn-read"       // a value that is neither the old nor a new one
	StaleRead      Fault = "stale-read"      // a read misses another client's acknowledged swap
	Vanishes       Fault = "vanishes"        // the value was there and a read says that there is none
	FalseConflict  Fault = "false-conflict"  // "changed" was the answer, and nothing had changed
	DropsWrites    Fault = "drops-writes"    // success was the answer, and nothing was stored
	Unsafe         Fault = "unsafe-store"    // it is of a kind that can lose a claim
)

var remedies = map[Fault]string{
	Unsafe: "only if you know that it syncs each write, and that both sites always reach the same " +
		"copy, add the parameter consistent=true to its URL",
	IgnoresAbsence: "the store, or a proxy in front of it, ignores If-None-Match or its equivalent: " +
		"use a version or a store that honors conditional writes",
	IgnoresVersion: "the store, or a proxy in front of it, ignores If-Match or its equivalent: " +
		"use a version or a store that honors conditional writes",
	TwoWinners: "the store checks the condition and writes in two steps: " +
		"use one with an atomic compare-and-swap",
	DeniesWin: "something between here and the store repeats requests: " +
		"turn off retries in proxies and gateways, or use another store",
	LosesWin: "the store drops acknowledged writes, or responds before they take effect: " +
		"use one that does not",
	OtherBytes: "something in the network path rewrites the body (compression, chunk signatures, " +
		"a transforming proxy): turn that off, or use another store",
	TornRead: "the store returns partially written values: use one that replaces them atomically",
	StaleRead: "reads come from a cache or a replica: " +
		"point the URL at the store itself, or use one with strongly consistent reads",
	Vanishes: "the store returns no value while one is being replaced, or has replicas that lag: " +
		"use one that replaces atomically and reads consistently",
	FalseConflict: "the store does not recognize its own versions, " +
		"or a proxy changes the ETag (compression does): reach the store directly, or use another one",
	DropsWrites: "a firewall, proxy or login portal responds to writes instead of the store: " +
		"let PUT requests for the record and its probe keys through, or reach the store directly",
}

// Problem is what a store did that it must not do.
type Problem struct {
	Fault  Fault  `json:"fault"`
	What   string `json:"what"`   // a sentence: what it did
	Remedy string `json:"remedy"` // what to do
}

func (p *Problem) String() string { return fmt.Sprintf("%s (%s)", p.What, p.Fault) }

// Latency sums up the calls of one kind.
type Latency struct {
	Calls int           `json:"calls"`
	P50   time.Duration `json:"p50_ns"`
	P99   time.Duration `json:"p99_ns"`
	Max   time.Duration `json:"max_ns"`
}

// Report is what a probe found.
type Report struct {
	Problem  *Problem      `json:"problem"` // nil: nothing speaks against the store
	Warnings []string      `json:"warnings"`
	Rounds   int           `json:"rounds"`   // races with one winner
	Repeated int           `json:"repeated"` // races without one
	Storm    int           `json:"storm"`    // swaps applied in the storm; they are not timed
	Clients  int           `json:"clients"`
	Read     Latency       `json:"read"`
	Swap     Latency       `json:"swap"`
	Took     time.Duration `json:"took_ns"`

	Throttled int  `json:"throttled"`         // calls that the store put off
	Unquoted  bool `json:"unquoted_if_match"` // swaps send If-Match without quotes

	// WriteInterval is the time that this kind of store is known to want between two writes.
	WriteInterval time.Duration `json:"write_interval_ns,omitzero"`
	// CredentialsExpiry is zero unless the credentials name their end.
	CredentialsExpiry time.Time        `json:"credentials_expiry,omitzero"`
	Credentials       Expiring         `json:"-"` // gives that end anew; nil for most stores
	Advice            []arbiter.Advice `json:"-"` // each is among the warnings too
	Untested          string           `json:"untested"`
}

// samples collects how long calls took.
type samples struct {
	mu sync.Mutex
	d  []time.Duration
}

func (s *samples) add(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.d = append(s.d, d)
}

func (s *samples) latency() (l Latency) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.d) == 0 {
		return l
	}
	slices.Sort(s.d)
	at := func(percent int) time.Duration { return s.d[(len(s.d)-1)*percent/100] }
	return Latency{Calls: len(s.d), P50: at(50), P99: at(99), Max: s.d[len(s.d)-1]}
}

// Call is how long a call takes, with its connection. A lost packet does not change it.
func (r Report) Call() time.Duration { return max(r.Read.P50, r.Swap.P50) }

// LeastClaimAfter is the claim-after at which the read and the write of a claim add half of it.
func LeastClaimAfter(call time.Duration) time.Duration { return 4 * call }
