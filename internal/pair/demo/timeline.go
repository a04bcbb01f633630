package demo

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
)

// step is one event of the timeline.
type step struct {
	at               time.Time
	site, kind, text string
	generation       uint64
	detail           bool // for programs only
}

var (
	leadsAlone = step{kind: "lead", text: "leads alone"}
	learner    = step{kind: "learner", text: "rejoins as a learner and catches up"}
	promoted   = step{kind: "promoted", text: "is a voter again", detail: true}
)

// steps are those of an agent, by the phase that begins.
var steps = map[string][]step{
	failover.Leaderless.String(): {{kind: "no-leader", text: "has lost its leader"}},
	failover.Stopping.String(): {
		{kind: "claim", text: "claim-after has elapsed: etcd is being stopped"}},
	failover.Deciding.String(): {
		{kind: "stop", text: "etcd is stopped, its files are locked", detail: true}},
	failover.Appending.String(): {{kind: "named", text: "the store names it as the survivor"}},
	failover.Rechecking.String(): {
		{kind: "append", text: "the WAL has the other member's removal", detail: true}},
	failover.Alone.String():  {leadsAlone},
	failover.Fenced.String(): {{kind: "fenced", text: "etcd stays down"}},
	failover.Lost.String(): {
		{kind: "lost", text: "sees that the other one continued without it"}},
	failover.Preparing.String(): {learner},
	failover.CatchingUp.String(): {learner,
		{kind: "rewritten", text: "the WAL carries the new member ID", detail: true}},
	failover.Promoting.String(): {
		{kind: "caught-up", text: "has everything that the survivor had", detail: true},
		{kind: "hash", text: "the key spaces have equal hashes", detail: true},
		{kind: "equal", text: "has every write, and the hashes are equal"}},
}

// decision is what the demo reads of a line of an agent's trace.
type decision struct {
	At                               int64
	From, To, Event, Outcome, Reason string
	Actions                          []string
	Generation                       uint64
}

func among(phase string, phases ...failover.Phase) bool {
	return slices.ContainsFunc(phases, func(p failover.Phase) bool { return p.String() == phase })
}

// steps are what the decision adds to the timeline.
func (x decision) steps() (all []step) {
	if x.Event == failover.TokenWritten.String() && x.Outcome == "done" {
		all = append(all, step{kind: "token", text: "the pair token is written", detail: true})
	}
	switch {
	case x.From == x.To:
		return all
	case among(x.From, failover.Leaderless) && among(x.To, failover.Deciding):
		return append(all, step{kind: "claim", text: "claim-after has elapsed: etcd keeps running"})
	case among(x.To, failover.Releasing) &&
		among(x.From, failover.Stopping, failover.Deciding, failover.Claiming, failover.Appending):
		return append(all, step{kind: "gave-up", text: "etcd starts again: " + x.Reason, detail: true})
	case among(x.From, failover.Promoting) && among(x.To, failover.Following, failover.Leading):
		return append(all, promoted)
	}
	return append(all, steps[x.To]...)
}

// newSteps are the steps that the agent's trace has got since the last call.
func (s *site) newSteps() (added []step, err error) {
	trace, err := os.ReadFile(s.trace)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // the agent has just been started
	}
	if err != nil {
		return nil, err
	}
	whole := bytes.LastIndexByte(trace, '\n') + 1
	for line := range bytes.Lines(trace[s.traceOffset:whole]) {
		var x decision
		if err := json.Unmarshal(line, &x); err != nil {
			return nil, fmt.Errorf("%s: %w", s.trace, err)
		}
		for _, next := range x.steps() {
			next.at = time.Unix(0, x.At)
			next.site = s.name
			if next.kind != "named" {
				next.generation = x.Generation // of a swap, the line has the one before
			}
			added = append(added, next)
		}
	}
	s.traceOffset = whole
	return added, nil
}

// logNewSteps prints what happened at the sites since the last call; each kind of step once in a
// round.
func (d *demo) logNewSteps() error {
	// The write is read first, so that the traces have everything that led to it.
	w, written := d.writes.firstSince(d.cut)
	var added []step
	for _, s := range d.sites {
		n, err := s.newSteps()
		if err != nil {
			return err
		}
		added = append(added, n...)
	}
	if written && !d.cut.IsZero() {
		if d.Cut != restartBoth {
			// A member that acknowledges a write leads, even if its agent has not noticed yet.
			added = append(added, leadsAlone.of(w.site, w.ended))
		}
		added = append(added,
			step{at: w.ended, kind: "first-write", text: "a write is acknowledged again"})
		d.round.FirstWrite = new(w.ended.Sub(d.cut).Seconds())
	}
	slices.SortStableFunc(added, func(x, y step) int { return x.at.Compare(y.at) })
	for _, n := range added {
		if n.kind != "token" {
			d.logOnce(n)
			continue
		}
		for _, s := range d.sites {
			if d.logged[s.name+"hash"] { // the token proves the promotion, noticed or not
				d.logOnce(promoted.of(s, n.at))
			}
		}
		d.logStep(n)
	}
	return nil
}

func (s step) of(site *site, at time.Time) step {
	s.site = site.name
	s.at = at
	return s
}

func (d *demo) logOnce(s step) {
	if id := s.site + s.kind; !d.cut.IsZero() && s.at.After(d.cut) && !d.logged[id] {
		d.logged[id] = true
		d.logStep(s)
		if s.kind == "named" {
			d.round.Survivor = &s.site
		}
	}
}

// logAction prints what the demo itself does now.
func (d *demo) logAction(kind, format string, args ...any) {
	d.logStep(step{at: time.Now(), kind: kind, text: fmt.Sprintf(format, args...)})
}

// event is a line of Config.Events. Times are in seconds.
type event struct {
	T          float64  `json:"t"`
	Event      string   `json:"event"`
	Text       string   `json:"text,omitempty"`
	Site       string   `json:"site,omitempty"`
	Generation uint64   `json:"generation,omitempty"`
	Round      int      `json:"round,omitempty"`
	SinceCut   *float64 `json:"since_cut_s,omitempty"`
	SinceHeal  *float64 `json:"since_heal_s,omitempty"`

	Rate   *float64             `json:"writes_per_s,omitempty"` // these three: of "status"
	Agents map[string]agentView `json:"agents,omitempty"`
	Lacks  string               `json:"lacks,omitempty"`
}

// agentView is an agent's /health, or why it did not answer.
type agentView struct {
	*agent.Status
	Error string `json:"error,omitempty"`
}

func seconds(d time.Duration) *float64 { return new(d.Round(time.Millisecond).Seconds()) }

// logStep prints a step with the time since the start, and since the cut or the heal.
func (d *demo) logStep(s step) {
	e := event{Event: s.kind, Text: s.text, Site: s.site, Generation: s.generation}
	since := ""
	switch {
	case !d.heal.IsZero() && s.at.After(d.heal):
		e.SinceHeal = seconds(s.at.Sub(d.heal))
		since = fmt.Sprintf("heal+%.2f", *e.SinceHeal)
	case !d.cut.IsZero():
		e.SinceCut = seconds(s.at.Sub(d.cut))
		since = fmt.Sprintf("cut+%.2f", *e.SinceCut)
	}
	if s.kind == "cut" {
		e.Site = d.round.Leader
	}
	if !s.detail {
		fmt.Fprintf(d.Out, "%8.2f s %10s  %s  %-11s  %s\n",
			s.at.Sub(d.began).Seconds(), since, cmp.Or(s.site, " "), s.kind, s.text)
	}
	d.emit(s.at, e)
}

// emitStatus reports to programs once a second what the agents say, and what the demo waits for.
func (d *demo) emitStatus(waitingFor string) {
	now := time.Now()
	acked := d.writes.count()
	if now.Sub(d.statusAt) < time.Second {
		return
	}
	e := event{Event: "status", Lacks: waitingFor, Agents: map[string]agentView{},
		Rate: new(float64(acked-d.statusAcked) / now.Sub(d.statusAt).Seconds())}
	for _, s := range d.sites {
		e.Agents[s.name] = (agentView{Status: &s.status})
		if s.statusErr != nil {
			e.Agents[s.name] = agentView{Error: s.statusErr.Error()}
		}
	}
	d.statusAt = now
	d.statusAcked = acked
	d.emit(now, e)
}

// emit writes an event. Its time is never before that of the last one.
func (d *demo) emit(at time.Time, e event) {
	d.lastEventTime = max(d.lastEventTime, *seconds(at.Sub(d.began)))
	e.T = d.lastEventTime
	e.Round = d.round.Round
	d.eventsErr = cmp.Or(d.eventsErr, json.NewEncoder(d.Events).Encode(e))
}
