package past

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"twok/testing/lab/cluster"
)

// ErrEtcd says that etcd went wrong by itself, in a cluster that twok does not protect.
var ErrEtcd = errors.New("etcd went wrong by itself")

// The timeouts of a step. With agents it may include a takeover and a rejoin.
const (
	plainTimeout  = 20 * time.Second
	agentsTimeout = 60 * time.Second
)

// Life is a plan as far as it was lived.
type Life struct {
	// Log has a line for each step that was begun, and for what else happened.
	Log []string

	c *cluster.Cluster
	roster
	sites   map[string]*member
	began   time.Time
	minor   string         // the release line of a member that joins
	count   int            // its --snapshot-count
	written map[string]int // the acknowledged keys, with the lengths of their values
}

// Live takes a cluster through a plan, in place of its Start. The cluster needs FurtherSites, and
// no TLS. The Life is returned with an error too.
//
// Errors: ErrEtcd, or what a step has met.
func Live(ctx context.Context, c *cluster.Cluster, plan Plan) (*Life, error) {
	l := &Life{c: c, roster: newRoster(plan.Founders), began: time.Now(),
		minor: plan.Minor, count: plan.SnapshotCount, written: map[string]int{}}
	l.note("%s", plan.founding())
	if err := l.found(ctx); err != nil {
		return l, fmt.Errorf("%s: %w", plan.founding(), err)
	}
	for _, step := range plan.Steps {
		err := l.take(ctx, step)
		if err != nil {
			return l, l.recover(ctx, step, err)
		}
	}
	return l, nil
}

func (l *Life) note(format string, args ...any) {
	at := fmt.Sprintf("%5.1f s  ", time.Since(l.began).Seconds())
	l.Log = append(l.Log, at+fmt.Sprintf(format, args...))
}

func (l *Life) found(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, plainTimeout)
	defer cancel()
	l.sites, err = newMembers(l.c)
	if err != nil {
		return err
	}
	if err := l.c.StartArbiter(ctx); err != nil {
		return err
	}
	for _, site := range l.voters {
		if err := l.startNew(ctx, site, "new"); err != nil {
			return err
		}
	}
	return l.settle(ctx)
}

// take makes a step, and waits until the cluster is well again.
func (l *Life) take(ctx context.Context, s Step) error {
	l.note("%s", s)
	timeout := plainTimeout
	if l.agents || s.Kind == InstallAgents {
		timeout = agentsTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := l.apply(ctx, s)
	if err == nil {
		err = l.settle(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s, err)
	}
	return nil
}

// recover judges a step that failed, by the table in the package comment. It returns nil if the
// agents have made a whole pair of what etcd left.
func (l *Life) recover(ctx context.Context, step Step, failure error) error {
	wrong, err := l.wrongVoters(ctx)
	if err != nil || wrong == "" {
		return errors.Join(failure, err)
	}
	l.note("that failed: %s", wrong)
	// A member that panics at the removal of the third voter still lists that one.
	listsThird := step.Kind == Remove && strings.Contains(wrong, lastVoterRemoved)
	switch {
	case !l.isPair() || listsThird:
		return fmt.Errorf("%w: %s", ErrEtcd, wrong)
	case l.agents:
		return fmt.Errorf("%w; the agents have not repaired this: %s", failure, wrong)
	}
	l.note("this is etcd's own fault, so the plan ends here, and the agents have to repair it")
	return l.take(ctx, Step{Kind: InstallAgents})
}
