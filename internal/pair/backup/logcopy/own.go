package logcopy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"twok/arbiter"
	"twok/internal/pair/backup"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/walsurgery"
)

// ErrEmpty may mean that the store is another one than the survivor's, or has lost its data.
var ErrEmpty = errors.New("the store has no backup of this pair")

// Member is the data of a member that is to be forced.
type Member struct {
	DataDir string
	Log     *walsurgery.Log
	Data    failover.Data
}

// Plan lists the backups of a record's pair, and applies [ForMember] to them. It also returns the
// errors that the listing shows of the plan's items, and ErrEmpty.
func (m Member) Plan(ctx context.Context, repo backup.Repository,
	rec arbiter.Record) (Plan, error) {
	items, err := repo.List(ctx, backup.Log, backup.Snapshots)
	if err != nil {
		return Plan{}, err
	}
	pair, err := backup.PairToRead(items, rec)
	if err != nil {
		return Plan{}, err
	}
	items = backup.OfPair(items, pair)
	if len(items) == 0 {
		return Plan{}, ErrEmpty
	}
	plan, err := ForMember(items, m.own())
	for _, it := range plan.Items() {
		if err := repo.Check(it); err != nil {
			return Plan{}, err
		}
	}
	return plan, err
}

// PlanFor is Member.Plan for a command, beside which the member's etcd may run. dir is the data
// directory, or a member directory that a rejoin has set aside and that the agent will put back.
func PlanFor(ctx context.Context, repo backup.Repository, rec arbiter.Record,
	dir string) (Plan, error) {
	if _, err := os.Stat(member.WALPath(dir)); err != nil {
		linked, err := os.MkdirTemp("", "twok-")
		if err != nil {
			return Plan{}, err
		}
		defer os.RemoveAll(linked) // it holds only the link
		aside, err := filepath.Abs(dir)
		if err := errors.Join(err, os.Symlink(aside, filepath.Join(linked, "member"))); err != nil {
			return Plan{}, err
		}
		dir = linked
	}
	log, err := walsurgery.Inspect(nil, member.WALPath(dir))
	if err != nil {
		return Plan{}, err
	}
	defer log.Close()                  // it was only read
	if log.Summary().Last.Index == 0 { // the agent refuses such an order, and says why
		return Plan{}, nil
	}
	data, err := member.ReadRunning(dir, log, 0)
	if data.Problem != failover.None {
		return Plan{}, fmt.Errorf("the member's data: %s: %w", data.Problem, err)
	}
	return Member{DataDir: dir, Log: log, Data: data}.Plan(ctx, repo, rec)
}

func (m Member) own() Own {
	sum := m.Log.Summary()
	voters := m.Data.Confs.Applied
	return Own{Member: sum.MemberID, Generation: m.Data.Token.Generation, Applied: m.Data.Applied,
		Last:    backup.Position{Index: sum.Last.Index, Term: sum.Last.Term},
		IsAlone: voters.Count == 1 && voters.IDs[0] == sum.MemberID && !m.Data.Confs.Learner,
		Has:     func(p backup.Position) bool { return has(m.Log, p) }}
}

// applyUpTo applies the member's own entries that come before the copy's first one.
func (m Member) applyUpTo(r *replayer, index uint64) error {
	for e := range m.Log.From(r.applied.Index + 1) {
		if e.Index > index {
			break
		}
		if e.Err != nil {
			return fmt.Errorf("the log in %s: %w", member.WALPath(m.DataDir), e.Err)
		}
		if err := r.apply(entryOf(e)); err != nil {
			return err
		}
	}
	return nil
}
