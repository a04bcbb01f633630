package maintain

import (
	"context"
	"errors"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
)

// ErrRefused: the other member could not take over. Nothing was changed.
var ErrRefused = errors.New("not drained")

// maxLag is how many entries the member that stays may have to apply yet.
const maxLag = 1000

// CheckDrain says why a member cannot be drained now. The other member's agent checks this,
// and more.
//
// Errors: ErrRefused.
func CheckDrain(rec arbiter.Record, answers []etcdapi.Answer, leaving uint64) error {
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
	}
	switch why := failover.Suspended(rec); {
	case why != failover.None:
		return refuse("the pair is %s; %s", why, why.Remedy())
	case rec.Drain:
		return refuse("the other member is drained; twok undrain lets it rejoin")
	case rec.Leaving != 0 && rec.Leaving != leaving:
		return refuse("the other member is being drained; twok undrain cancels that")
	case rec.WholeGeneration != rec.Generation:
		return refuse("the pair is not whole, so the other member could not take over")
	case leaving != rec.WholeMembers[0] && leaving != rec.WholeMembers[1]:
		return refuse("%s is not a member of the pair in the record", arbiter.FormatID(leaving))
	}
	for _, s := range answers {
		switch {
		case len(s.Members) > 2:
			return refuse("the cluster has %d members, not two", len(s.Members))
		case len(s.Errors) > 0: // with an alarm etcd refuses the entry that the agent has to write first
			return refuse("etcd reports %s", strings.Join(strings.Fields(s.Errors[0]), " "))
		case s.Member != 0 && s.Member != leaving && s.Commit > s.Applied+maxLag:
			return refuse("the other member still has %d entries to apply", s.Commit-s.Applied)
		}
	}
	return nil
}

// Notify makes the agents read the record now, by writing etcdapi.NudgeKey. Otherwise they read the
// record within a minute.
func Notify(ctx context.Context, d *etcdapi.Dialer, urls []string) error {
	c, err := d.Reach(ctx, urls, func(st *pb.StatusResponse) bool { return st.Leader != 0 })
	if err != nil {
		return err
	}
	_, err = c.Put(ctx, etcdapi.NudgeKey, etcdapi.RecordChanged+arbiter.NewNonce())
	return errors.Join(err, c.Close())
}

// Step is how far a drain has come, as the record shows it.
type Step uint8

// The steps. A drain can stay at any of them for a while, if an agent or a site fails.
const (
	Idle    Step = iota // this member is not to be drained
	Asked               // the agent of the member that stays has not begun, or transfers leadership
	Claimed             // it claimed; the drained member may still be a voter
	Drained             // it leads alone
)

// StepOf says how far the drain of the member id has come.
func StepOf(rec arbiter.Record, id uint64) Step {
	switch {
	case rec.Leaving != id:
	case rec.Drain && rec.Confirmed.Index != 0:
		return Drained
	case rec.Drain:
		return Claimed
	case rec.Leaving != 0:
		return Asked
	}
	return Idle
}
