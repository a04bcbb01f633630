package maintain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
)

// HandOverTimeout is how long a member waits for the other one's agent. It covers that agent's next
// poll, and the five seconds after a rejoin in which etcd refuses to remove a member.
const HandOverTimeout = 12 * time.Second

// HandOverCallTimeout bounds each call to the arbiter in a hand-over.
const HandOverCallTimeout = 3 * time.Second

// SnapshotTimeout is how long a hand-over first waits for the snapshot of an exposed log (P33).
const SnapshotTimeout = 10 * time.Second

// surveyTimeout bounds each answer of a member, because a stop must not wait for a lost site. It
// covers a new connection with TLS to a distant one.
const surveyTimeout = 2 * time.Second

// handOverNote stands in the record's note, behind the member's name.
const handOverNote = " stopped and handed over"

// ErrNotRunning says that there is no local etcd that could hand over.
var ErrNotRunning = errors.New("etcd does not respond here")

// ErrNoProcess is ErrNotRunning, said by an agent that finds no process of its etcd.
var ErrNoProcess = fmt.Errorf("%w: it has no process", ErrNotRunning)

// HandOver drains the member at Endpoints, which is about to stop, so that the other member takes
// over without a restart (P24). It returns as soon as the other member has removed this one. The
// caller then stops etcd at once, because a removed etcd lets its clients wait.
//
// It takes at most Wait and two Timeouts.
//
// Errors: ErrNotRunning, ErrRefused, or of the arbiter's and the codec's classes.
func (d Drain) HandOver(ctx context.Context) (Outcome, error) {
	deadline := time.Now().Add(d.Wait)
	for {
		out, err := d.requestHandOver(ctx, deadline)
		// The other agent ends the exposure of its log by itself, usually within seconds (P33).
		passes := err == nil && out.End == AgentRefuses && out.Why == failover.SnapshotDue.String()
		if !passes || time.Until(deadline) < time.Second+surveyTimeout {
			return out, err
		}
		if !clock.Sleep(ctx, time.Second) {
			return out, nil
		}
	}
}

func (d Drain) requestHandOver(ctx context.Context, deadline time.Time) (Outcome, error) {
	self, other, err := d.surveyPair(ctx)
	if err == nil && d.Guard != nil {
		err = d.Guard()
	}
	if err != nil {
		return Outcome{}, err
	}
	out := Outcome{ID: self.Member, Name: cmp.Or(self.Name, arbiter.FormatID(self.Member))}
	answers := []etcdapi.Answer{self, other}
	rec, err := d.change(ctx, func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
		return orderOrDecline(r, answers, out, st)
	})
	switch {
	case err != nil: // an order that is there all the same is void at the next claim, or carried out
		return out, err
	case rec.Leaving != out.ID:
		if rec.Drain { // this member's agent has claimed, and is done in a moment
			_, err = d.await(ctx, Outcome{ID: rec.Leaving, Name: other.Name}, deadline)
		}
		return out, errors.Join(fmt.Errorf("%w: the other member is stopping too", ErrRefused), err)
	}
	d.notifyAgents(ctx, answers)
	return d.awaitRemoval(ctx, out, other.URL, deadline)
}

// orderOrDecline is the record of a member that wants to stop. If the other member has asked first,
// neither can take over. Its order is then declined, so that it need not wait, and both stay
// able to take over later.
func orderOrDecline(r arbiter.Record, answers []etcdapi.Answer, self Outcome, st failover.Stamp,
) (arbiter.Record, error) {
	switch {
	case r.ClusterID != answers[0].Cluster:
		return r, fmt.Errorf("%w: the record belongs to another cluster", ErrRefused)
	case r.Leaving == self.ID, r.HandOver && r.Drain:
		return r, nil
	case r.HandOver && r.Leaving != 0:
		return failover.NotDrained(r, "both members were stopped at the same time", st), nil
	}
	return failover.HandOver(r, self.ID, self.Name+handOverNote, st), CheckDrain(r, answers, self.ID)
}

// surveyPair asks the local member and the other one. Both have to be voters with a leader.
func (d Drain) surveyPair(ctx context.Context) (self, other etcdapi.Answer, err error) {
	refuse := func(why string) error { return fmt.Errorf("%w: %s", ErrRefused, why) }
	if err := listens(ctx, d.Endpoints[0]); err != nil {
		return self, other, fmt.Errorf("%w: %w", ErrNotRunning, err)
	}
	self = etcdapi.SurveyWithTimeout(ctx, d.Dialer, d.Endpoints[:1], surveyTimeout)[0]
	switch {
	case etcdapi.WrongPassword(self.Err):
		return self, other,
			refuse(fmt.Sprintf("%s: %v: %s", failover.EtcdAuth, self.Err, etcdapi.PasswordRemedy))
	case etcdapi.Denied(self.Err):
		return self, other, refuse(failover.EtcdAuth.String() + ": " + failover.EtcdAuth.Remedy())
	case self.Member == 0:
		return self, other, fmt.Errorf("%w: %s: %w", ErrNotRunning, self.URL, self.Err)
	case self.Leader == 0:
		return self, other, refuse("this member has no leader")
	case len(self.Members) != 2 || slices.ContainsFunc(self.Members, isLearner):
		return self, other, refuse("the cluster is not a pair of two voters now")
	}
	others := slices.DeleteFunc(slices.Clone(self.Members), func(m etcdapi.Member) bool {
		return m.ID == self.Member
	})
	answers := etcdapi.SurveyWithTimeout(ctx, d.Dialer, others[0].ClientURLs, surveyTimeout)
	for _, other = range answers {
		if other.Member == others[0].ID {
			return self, other, nil
		}
	}
	return self, other, refuse("the other member does not respond at " +
		strings.Join(others[0].ClientURLs, ", "))
}

// listens fails at once for a closed port, where etcd's client would wait. systemd runs ExecStop
// also after etcd has died, and starts etcd again only when that is over.
func listens(ctx context.Context, clientURL string) error {
	u, err := url.Parse(clientURL)
	if err != nil {
		return err
	}
	conn, err := (&net.Dialer{Timeout: surveyTimeout}).DialContext(ctx, "tcp", u.Host)
	if err != nil {
		return err
	}
	return conn.Close()
}

func isLearner(m etcdapi.Member) bool { return m.Learner }

// awaitRemoval follows the record as a drain does, and ends early when the other member no longer
// lists this one.
func (d Drain) awaitRemoval(ctx context.Context, out Outcome, otherURL string, deadline time.Time,
) (Outcome, error) {
	other, err := d.Dialer.Client(otherURL)
	if err != nil {
		return out, err
	}
	watch, stop := context.WithCancelCause(ctx)
	var g sync.WaitGroup
	g.Go(func() {
		for t := time.Tick(10 * time.Millisecond); watch.Err() == nil; <-t {
			list, err := other.MemberList(watch, clientv3.WithSerializable())
			if err == nil && len(list.Members) == 1 && list.Members[0].ID != out.ID {
				stop(errRemoved)
			}
		}
	})
	out, err = d.await(watch, out, deadline)
	stop(nil)
	g.Wait()
	return out, errors.Join(err, other.Close())
}

// errRemoved ends the wait for a member that the other one has removed.
var errRemoved = errors.New("removed")

// String says why a hand-over was not made, or that it was.
func (o Outcome) String() string {
	switch o.End {
	case Done:
		return "the other member has taken over"
	case AgentRefuses:
		return "the other member cannot take over: " + o.Why
	case NotRemoved:
		return "the other member has claimed, but has not removed this one in time"
	case NotBegun, MayBegin:
		return "the other member's agent did not begin in time"
	}
	return "the request was canceled, or a member claimed in the meantime"
}

// Why is the text of an error of HandOver, without the words of a drain.
func Why(err error) string { return strings.TrimPrefix(err.Error(), ErrRefused.Error()+": ") }
