package maintain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/force"
)

// pollInterval is the time between two reads of the record while the agents work.
const pollInterval = 200 * time.Millisecond

// drainNote stands in the record's note, between the member's name and who gave the order.
const drainNote = " was drained by "

// ByLeave is Drain.By for a member that leaves for good.
const ByLeave = "twok pair leave"

// HasLeft says whether the record's drain is of that kind.
func HasLeft(rec arbiter.Record) bool {
	return rec.Drain && strings.HasSuffix(rec.Note, drainNote+ByLeave)
}

// AfterLeave is what a person can do then.
const AfterLeave = "the other member has left for good: `twok pair init` here invites a new one, " +
	"and `twok pair remove` goes back to a single etcd"

// Drain orders a drain in the record, and waits while the agents carry it out.
type Drain struct {
	Register  arbiter.Register
	Dialer    *etcdapi.Dialer
	Endpoints []string      // client URLs; one member's is enough
	By        string        // who gives the order
	Timeout   time.Duration // of each call to the arbiter
	Wait      time.Duration // for the agents
	OnStep    func(string)  // is called with a sentence about each step
	// Guard is asked before a hand-over is ordered, and its error ends that. It may be nil.
	Guard func() error
}

// End is how a drain ended.
type End uint8

// The ends. The zero value goes with an error: nothing was ordered.
const (
	Done         End = iota + 1 // the other member leads alone
	Undone                      // somebody took the order back, or a member claimed meanwhile
	AgentRefuses                // the other member's agent took the order back
	NotBegun                    // no agent began in time, and the order was taken back
	MayBegin                    // no agent began in time, and taking the order back failed
	NotRemoved                  // the other member claimed, and is not done yet
)

// Outcome is what became of a drain.
type Outcome struct {
	End    End
	ID     uint64 // of the member that leaves
	Name   string
	Why    string         // with AgentRefuses: the agent's reason
	Record arbiter.Record // with Done, of a drain: the record that shows it
}

// Run drains the member that want names, by name or by ID. rec is the record as last read. If that
// drain is ordered already, Run only waits for it.
//
// Errors: force.ErrMember, ErrRefused, or of the arbiter's and the codec's classes.
func (d Drain) Run(ctx context.Context, rec arbiter.Record, want string) (Outcome, error) {
	answers := etcdapi.Cluster(ctx, d.Dialer, d.Endpoints)
	named := want
	if rec.Drain && (strings.HasPrefix(rec.Note, want+drainNote) || rec.Note == want+handOverNote) {
		// No member list has the name now.
		named = arbiter.FormatID(rec.Leaving)
	}
	found, err := force.Plan(rec, arbiter.Version{}, answers, force.Local{}, named)
	if err != nil {
		return Outcome{}, err
	}
	out := Outcome{ID: found.Member.ID, Name: cmp.Or(found.Member.Name, want)}
	deadline := time.Now().Add(d.Wait)
	switch {
	case rec.Leaving != out.ID:
		err = d.order(ctx, rec, answers, out)
	case rec.HandOver: // the member is out already, and now it has to stay out
		_, err = d.change(ctx, func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
			if r.Leaving != out.ID {
				return r, nil
			}
			return failover.Leave(r, out.ID, out.Name+drainNote+d.By, st), nil
		})
	}
	if err != nil {
		return out, err
	}
	return d.await(ctx, out, deadline)
}

func (d Drain) order(ctx context.Context, rec arbiter.Record, answers []etcdapi.Answer,
	out Outcome) error {
	if err := CheckDrain(rec, answers, out.ID); err != nil {
		return err
	}
	leave := func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
		return failover.Leave(r, out.ID, out.Name+drainNote+d.By, st), CheckDrain(r, nil, out.ID)
	}
	if _, err := d.change(ctx, leave); err != nil {
		return err
	}
	d.OnStep(out.Name + " is leaving; the other member's agent takes over")
	d.notifyAgents(ctx, answers)
	return nil
}

func (d Drain) change(ctx context.Context, edit Edit) (arbiter.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	return Change(ctx, d.Register, edit)
}

func (d Drain) notifyAgents(ctx context.Context, answers []etcdapi.Answer) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	var urls []string
	for _, a := range answers {
		urls = append(urls, a.URL)
	}
	if err := Notify(ctx, d.Dialer, urls); err != nil {
		d.OnStep("this may take a minute, because the agents could not be notified " +
			"through etcd: " + err.Error())
	}
}

// await reads the record until the drain is done or taken back, or the time is over.
func (d Drain) await(ctx context.Context, out Outcome, deadline time.Time) (Outcome, error) {
	for step := Asked; ; {
		rec, err := d.read(ctx) // an arbiter that is away is asked again until the end
		if next := StepOf(rec, out.ID); err == nil && next != step {
			step = next
			switch step {
			case Idle, Drained:
				return out.fromRecord(rec), nil
			case Claimed:
				d.OnStep(fmt.Sprintf("%s takes over, as generation %d, and removes %s",
					rec.Survivor.Name, rec.Generation, out.Name))
			}
		}
		if context.Cause(ctx) == errRemoved {
			out.End = Done
			return out, nil
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			if step == Claimed {
				out.End = NotRemoved
				return out, nil
			}
			return d.cancelOrder(context.WithoutCancel(ctx), out)
		}
		clock.Sleep(ctx, pollInterval)
	}
}

func (d Drain) read(ctx context.Context) (arbiter.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	data, _, err := d.Register.Read(ctx)
	if err != nil {
		return arbiter.Record{}, err
	}
	return arbiter.Decode(data)
}

// fromRecord completes the outcome from a record in which this drain no longer waits for an agent.
func (o Outcome) fromRecord(rec arbiter.Record) Outcome {
	why, refused := strings.CutPrefix(rec.Note, failover.RefusedDrain)
	switch step := StepOf(rec, o.ID); {
	case step == Drained:
		o.End = Done
		o.Record = rec
	case step == Claimed:
		o.End = NotRemoved
	case refused:
		o.End = AgentRefuses
		o.Why = why
	default:
		o.End = Undone
	}
	return o
}

// cancelOrder ends a drain that no agent has begun, so that it cannot begin when nobody expects it.
func (d Drain) cancelOrder(ctx context.Context, out Outcome) (Outcome, error) {
	d.OnStep("no agent has begun to drain " + out.Name +
		"; the request is being canceled (twok undrain does the same)")
	undo := func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
		if StepOf(r, out.ID) != Asked {
			return r, nil
		}
		return failover.Undrain(r, st), nil
	}
	rec, err := d.change(ctx, undo)
	switch {
	case err != nil:
		out.End = MayBegin
	case rec.Leaving == 0:
		out.End = NotBegun
	default: // an agent was faster, or the other member is to leave by now
		out = out.fromRecord(rec)
	}
	return out, err
}

// ErrRemoving says that a drain cannot be taken back yet.
var ErrRemoving = errors.New("the member is being removed")

// Undrain lets a drained member rejoin, and says whether one was drained. It waits for a removal
// that has begun, because after the undrain that removal would count as done by hand. timeout
// bounds this wait, and each change of the record.
//
// Errors: ErrRemoving, or of the arbiter's and the codec's classes.
func Undrain(ctx context.Context, reg arbiter.Register, timeout time.Duration,
) (rec arbiter.Record, was bool, err error) {
	edit := func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
		switch StepOf(r, r.Leaving) {
		case Idle:
			return r, nil
		case Claimed:
			return r, ErrRemoving
		}
		was = true
		return failover.Undrain(r, st), nil
	}
	for deadline := time.Now().Add(timeout); ; time.Sleep(pollInterval) {
		callCtx, cancel := context.WithTimeout(ctx, timeout)
		rec, err = Change(callCtx, reg, edit)
		cancel()
		if !errors.Is(err, ErrRemoving) || time.Now().After(deadline) {
			return rec, was, err
		}
	}
}
