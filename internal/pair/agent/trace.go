package agent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"reflect"
	"sync"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/ui"
)

// Line is one line of the trace: the agent's start, some ticks, or a reply. The lines of one
// agent hold every event that its core was given and every action that it asked for, so that
// failover.Step gives them again; testing/chaos/trace does that. Ticks that changed nothing are
// counted, not written.
type Line struct {
	T          int64       `json:"t"`  // Unix milliseconds
	At         int64       `json:"at"` // Unix nanoseconds, by which traces of one machine are merged
	From       string      `json:"from"`
	Event      string      `json:"event"` // of failover.EventKind, or "start"
	Outcome    string      `json:"outcome,omitempty"`
	To         string      `json:"to"`
	Actions    []string    `json:"actions"`
	Reason     string      `json:"reason"`
	Generation uint64      `json:"generation"`
	Index      uint64      `json:"index"`
	Term       uint64      `json:"term"`
	Member     string      `json:"member"`
	Leader     string      `json:"leader,omitempty"`
	Fork       *tracedFork `json:"fork,omitempty"`
	Keep       *bool       `json:"keep_log,omitempty"`

	Start  *Start           `json:"start,omitempty"`
	Reload *failover.Reload `json:"reload,omitempty"` // with the event "reload"
	// Ticks is how many ticks this line stands for. They differ only in the commit index, which is
	// that of the last tick, and in whether the other member answered. Quiet is the number of ticks
	// since its last answer, or Ticks if it never answered.
	Ticks uint32         `json:"ticks,omitempty"`
	Quiet uint32         `json:"quiet,omitempty"`
	In    *TracedEvent   `json:"in,omitempty"`
	Out   []TracedAction `json:"out,omitempty"`
	// Dropped: the agent is stopping. Out is not carried out, and running actions may end untraced.
	Dropped bool `json:"dropped,omitempty"`

	// newEtcd marks the first tick with another process. It counts for no outage (P26), and a line
	// that stood for the next ticks too would take those with it.
	newEtcd bool
}

// reloadEvent is the Event of a line whose step is State.Reloaded.
const reloadEvent = "reload"

// Start is what an agent starts with.
type Start struct {
	Params failover.Params   `json:"params"`
	Own    failover.Own      `json:"own"`
	Seen   map[string]uint64 `json:"seen"`              // generations, by record
	ByHand bool              `json:"by_hand,omitempty"` // a claim by hand: it begins with Stop
	// Version and PeerVersion are what a claim by hand knows of the two etcds.
	Version     uint32 `json:"version,omitempty"`
	PeerVersion uint32 `json:"peer_version,omitempty"`
}

// TracedEvent is an event of the core. Fields that are zero are left out.
type TracedEvent struct {
	failover.Event
}

// TracedAction is an action of the core. Fields that are zero are left out.
type TracedAction struct {
	failover.Action
}

func (g TracedEvent) MarshalJSON() ([]byte, error) {
	return marshalCompact(g.Event, g.Version)
}

func (g *TracedEvent) UnmarshalJSON(b []byte) (err error) {
	g.Version, err = unmarshalCompact(b, &g.Event)
	return err
}

func (a TracedAction) MarshalJSON() ([]byte, error) {
	return marshalCompact(a.Action, a.Prev)
}

func (a *TracedAction) UnmarshalJSON(b []byte) (err error) {
	a.Prev, err = unmarshalCompact(b, &a.Action)
	return err
}

func marshalCompact(v any, version arbiter.Version) ([]byte, error) {
	m, _ := withoutZeros(reflect.ValueOf(v)).(map[string]any)
	if m == nil {
		m = map[string]any{}
	}
	if version.Exists() {
		m["VersionTag"] = version.Tag()
	}
	return json.Marshal(m)
}

func unmarshalCompact(b []byte, to any) (v arbiter.Version, err error) {
	var x struct{ VersionTag *string }
	if err := json.Unmarshal(b, &x); err != nil {
		return v, err
	}
	if x.VersionTag != nil {
		v = arbiter.At(*x.VersionTag)
	}
	return v, json.Unmarshal(b, to)
}

// withoutZeros prepares v for JSON without its zero fields. It returns nil if all of v is zero.
func withoutZeros(v reflect.Value) any {
	if v.IsZero() {
		return nil
	}
	if v.Type() == reflect.TypeFor[arbiter.Version]() {
		return nil // see marshalCompact
	}
	switch v.Kind() {
	case reflect.Struct:
		m := map[string]any{}
		for i := range v.NumField() {
			if x := withoutZeros(v.Field(i)); x != nil {
				field := v.Type().Field(i)
				m[cmp.Or(field.Tag.Get("json"), field.Name)] = x
			}
		}
		return m
	case reflect.Array:
		n := v.Len()
		for n > 0 && v.Index(n-1).IsZero() {
			n--
		}
		l := make([]any, n)
		for i := range n {
			l[i] = withoutZeros(v.Index(i))
			if l[i] == nil {
				l[i] = v.Index(i).Interface()
			}
		}
		return l
	}
	return v.Interface()
}

type tracedFork struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
}

var outcomes = map[failover.Outcome]string{
	failover.Unknown: "unknown", failover.Done: "done",
	failover.Conflict: "conflict", failover.Failed: "failed",
}

func startLine(s failover.State, seen map[string]uint64, byHand bool) Line {
	now := time.Now()
	return Line{
		T: now.UnixMilli(), At: now.UnixNano(), From: s.Phase.String(), Event: "start",
		To: s.Phase.String(), Actions: []string{}, Reason: s.Why.String(),
		Start: &Start{Params: s.P, Own: s.LastClaim, Seen: seen, ByHand: byHand,
			Version: s.Obs.Version, PeerVersion: s.Obs.PeerVersion},
	}
}

func lineOf(s failover.State, e failover.Event, next failover.State,
	actions []failover.Action) Line {
	now := time.Now()
	l := Line{
		T: now.UnixMilli(), At: now.UnixNano(),
		From: s.Phase.String(), Event: e.Kind.String(), To: next.Phase.String(),
		Actions: []string{}, Reason: next.Why.String(), Generation: next.Rec.Generation,
		Index: next.Obs.Commit, Term: next.Obs.Term,
		Member: arbiter.KnownID(next.Obs.Member), Leader: arbiter.KnownID(next.Obs.Leader),
		In: &TracedEvent{e},
	}
	if e.Kind == failover.Tick {
		l.Ticks = max(e.Ticks, 1)
		l.newEtcd = e.Obs.StartID != s.Obs.StartID
		if !e.Obs.Contact {
			l.Quiet = l.Ticks
		}
	} else {
		l.Outcome = outcomes[e.Outcome]
	}
	if next.Locked && next.Data.Last.Index != 0 {
		l.Index = next.Data.Last.Index
		l.Term = next.Data.Term
	}
	for _, act := range actions {
		l.Actions = append(l.Actions, act.Kind.String())
		l.Out = append(l.Out, TracedAction{act})
		switch act.Kind {
		case failover.Append:
			l.Fork = &tracedFork{next.Data.Last.Index + 1, act.Term}
		case failover.Rewrite:
			l.Keep = &act.Keep
		}
	}
	return l
}

// OpenTrace opens the file of --trace, which each decision is appended to.
func OpenTrace(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	return f, ui.Hint(err, "--trace needs a file that can be written")
}

// tracer writes lines; its first error is kept and ends the tracing.
type tracer struct {
	mu      sync.Mutex
	w       io.Writer
	pending *Line // ticks that changed nothing, and are not written yet
	failed  error
}

// step writes a step, or counts it.
func (t *tracer) step(l Line) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.w == nil || t.failed != nil {
		return
	}
	quiet := l.Event == failover.Tick.String() && l.From == l.To && len(l.Out) == 0 && !l.Dropped &&
		!l.In.ReadNow && !l.newEtcd
	if p := t.pending; p != nil {
		if quiet && p.Reason == l.Reason && sameObservation(p.In.Obs, l.In.Obs) {
			l.Ticks += p.Ticks
			if l.In.Obs.Contact { // the line says it with Quiet
				l.Quiet = 0
			} else {
				l.Quiet += p.Quiet
			}
			t.pending = &l
			return
		}
		t.write(*p)
		t.pending = nil
	}
	if quiet {
		t.pending = &l
		return
	}
	t.write(l)
}

func sameObservation(a, b failover.Obs) bool {
	a.Contact = false
	b.Contact = false
	a.Commit = 0
	b.Commit = 0
	return a == b
}

// flush writes what was only counted so far.
func (t *tracer) flush() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending != nil {
		t.write(*t.pending)
		t.pending = nil
	}
}

// write writes a line in a single write, so that a kill leaves no half line. t.mu is held.
func (t *tracer) write(l Line) {
	if t.w == nil || t.failed != nil {
		return
	}
	if l.In != nil && l.Event == failover.Tick.String() {
		// The line has these two in Ticks and Quiet.
		l.In.Ticks = 0
		l.In.Obs.Contact = false
	}
	var b bytes.Buffer
	err := json.NewEncoder(&b).Encode(l)
	if err == nil {
		_, err = t.w.Write(b.Bytes())
	}
	if err != nil {
		t.failed = fmt.Errorf("the trace: %w", err)
	}
}

func (t *tracer) err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failed
}
