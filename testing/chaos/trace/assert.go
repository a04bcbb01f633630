package trace

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"twok/internal/pair/failover"
)

// Allowed is what a run breaks on purpose.
type Allowed struct {
	StaleRecord    bool // the store does not keep A1
	OtherKeySpaces bool // a member's database differs from what its log says
}

// Assert makes the assertions of the package comment. The error is ErrRefused, with the first line
// that breaks each of them.
func Assert(ls []Line, a Allowed) error {
	errs := []error{claimsDropMark(ls), learnerUntilPromoted(ls), armedAgentsTakeOver(ls)}
	if !a.StaleRecord {
		errs = append(errs, readsAreFresh(ls))
	}
	if !a.OtherKeySpaces {
		errs = append(errs, comparisonsAreEqual(ls))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return nil
}

// done says whether the line is a successful reply of this kind.
func (l *Line) done(k failover.EventKind) bool {
	return l.In != nil && l.In.Kind == k && l.In.Outcome == failover.Done
}

// action returns the action of this kind that the line asks for.
func (l *Line) action(k failover.ActionKind) (failover.Action, bool) {
	for _, a := range l.Out {
		if a.Kind == k {
			return a.Action, true
		}
	}
	return failover.Action{}, false
}

// claimsDropMark leaves out a claim that is given back (P21). It has no fork, and restores the mark.
func claimsDropMark(ls []Line) error {
	for _, l := range ls {
		a, ok := l.action(failover.Swap)
		if ok && a.Claim && a.Record.Fork.Index != 0 && a.Record.MarkIndex != 0 {
			return fmt.Errorf("%s: the claim keeps the commit mark %d (P15)", &l, a.Record.MarkIndex)
		}
	}
	return nil
}

func readsAreFresh(ls []Line) error {
	known := map[string]uint64{} // the highest generation, by record ID
	var atRead [2]map[string]uint64
	var swap [2]failover.Action
	for _, l := range ls {
		switch {
		case l.done(failover.Swapped):
			r := swap[l.Site].Record
			known[r.ID] = max(known[r.ID], r.Generation)
		case l.done(failover.RecordRead) && l.In.Status == failover.Readable:
			r := l.In.Record
			if least := atRead[l.Site][r.ID]; r.Generation < least {
				return fmt.Errorf("%s: the read shows generation %d, and %d was stored before it began (A1)",
					&l, r.Generation, least)
			}
			known[r.ID] = max(known[r.ID], r.Generation)
		}
		if a, ok := l.action(failover.Swap); ok {
			swap[l.Site] = a
		}
		if _, ok := l.action(failover.ReadRecord); ok {
			atRead[l.Site] = maps.Clone(known)
		}
	}
	return nil
}

func learnerUntilPromoted(ls []Line) error {
	var learners []uint64
	for _, l := range ls {
		if l.In == nil {
			continue
		}
		if l.done(failover.MemberChanged) && l.In.ID != 0 {
			learners = append(learners, l.In.ID)
		}
		for _, id := range slices.Concat(l.In.Obs.Voters.IDs[:], l.In.List.Voters.IDs[:]) {
			if slices.Contains(learners, id) {
				return fmt.Errorf("%s: %x is a voter, and nobody has asked to promote it (P12)", &l, id)
			}
		}
		if a, ok := l.action(failover.Promote); ok {
			learners = slices.DeleteFunc(learners, func(id uint64) bool { return id == a.ID })
		}
	}
	return nil
}

func comparisonsAreEqual(ls []Line) error {
	for _, l := range ls {
		if l.done(failover.Compared) && !l.In.Equal {
			return fmt.Errorf("%s: the hashes differ, and nobody has changed a database (P12)", &l)
		}
	}
	return nil
}

// armedAgentsTakeOver checks that no stop from before the last leader delays a claim, and that an
// agent leaves a barred or unsupported etcd alone (P22).
func armedAgentsTakeOver(ls []Line) error {
	var stopped [2]bool // etcd was stopped since the member last had a leader
	var seen [2]failover.Obs
	for _, l := range ls {
		if l.In != nil && l.In.Kind == failover.Tick {
			seen[l.Site] = l.In.Obs
		}
		_, stop := l.action(failover.Stop)
		_, restarts := l.action(failover.Restart)
		_, add := l.action(failover.AddLearner)
		o := seen[l.Site]
		switch {
		case (restarts || add) && (o.BarringCheck != "" || o.Unsupported || o.Unsafe):
			return fmt.Errorf("%s: etcd is touched, although it is barred or not seen (P22)", &l)
		case l.To == failover.Following.String(), l.To == failover.Leading.String():
			stopped[l.Site] = false
		case l.Reason == failover.RateLimited.String() && !stopped[l.Site]:
			return fmt.Errorf("%s: the claim waits because of a stop before the last leader (P22)", &l)
		}
		a, swap := l.action(failover.Swap)
		claim := swap && l.To == failover.Claiming.String() && !a.Record.Forced
		if claim && o.Unsupported {
			return fmt.Errorf("%s: a claim for an etcd that twok does not support (P22)", &l)
		}
		stopped[l.Site] = stopped[l.Site] || stop
	}
	return nil
}
