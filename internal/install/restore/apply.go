package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"twok/arbiter"
	"twok/internal/clock"
	"twok/internal/cri"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/failpoint"
	"twok/internal/install/systemd"
	"twok/internal/pair/backup"
	"twok/internal/pair/force"
	"twok/internal/pair/member"
	"twok/internal/ui"
	"twok/walsurgery"
)

var (
	// ErrOrder wraps those of force.Case.Order. The data are as they were.
	ErrOrder = errors.New("the restore could not be written into the record")
	// ErrPending means that the data are in place, and the member does not serve yet.
	ErrPending = errors.New("the data is restored, but the member does not serve yet")
)

const (
	pollInterval = 100 * time.Millisecond
	// noticeTime is how long the agent of a lone member may take to read an order and to stop etcd.
	noticeTime = 8 * time.Second
	// attemptsBesideAgent is how often the lock is tried before an agent that is silent is stopped.
	attemptsBesideAgent = 3
	// leastWait is for the steps that have to end, whatever --wait is.
	leastWait = 30 * time.Second
)

// Apply replaces this machine's data, and waits until they are served.
//
// Errors: force.ErrAlive; ErrOrder; ErrPending, with a valid result; others.
func (r *Restore) Apply(ctx context.Context) (Result, error) {
	result := r.result()
	if err := r.finishGuard(ctx); err != nil {
		return result, err
	}
	if err := r.storeKeys(); err != nil {
		return result, err
	}
	order, err := r.order(ctx)
	if err != nil {
		return result, err
	}
	result.Generation = order.Generation
	result.SetAside, err = r.replace(ctx, order)
	if err != nil && order.ID != "" {
		// Not wrapped, so that an interruption says this too.
		err = fmt.Errorf("both members are overridden, and the restore is unfinished: %v", err)
		again := "remove the cause, and run the same command again"
		if r.Plan.RecordLost && r.Plan.Pair != "" {
			again += "; if it then finds no snapshot, name the pair " + ui.Printable(r.Plan.Pair)
		}
		return result, ui.Hint(err, again)
	}
	if err != nil {
		return result, err
	}
	err = errors.Join(failpoint.Hit(stepReleased), r.start(ctx))
	if err == nil && r.Wait > 0 {
		result.Serves, err = r.await(ctx, order)
	}
	result.Next = r.nextSteps(result.Serves)
	if err != nil {
		return result, fmt.Errorf("%w: %v", ErrPending, err)
	}
	return result, nil
}

// finishGuard ends the watch, and asks the members again, because the prompt may have taken long.
func (r *Restore) finishGuard(ctx context.Context) error {
	if r.next.record.ID == "" || r.OverrideLive {
		return nil
	}
	if r.watched != nil {
		if err := <-r.watched; err != nil {
			return err
		}
	}
	return cmp.Or(leading(r.survey(ctx, r.urls...), r.next.record.ClusterID), ctx.Err())
}

// storeKeys also gives a data directory of root's to etcd's user. The file takes that owner.
func (r *Restore) storeKeys() error {
	if now, err := ownerOf(r.dataDir); err != nil || now.uid == 0 && r.owner.uid != 0 {
		if err := errors.Join(err, r.owner.take(r.dataDir)); err != nil {
			return err
		}
	}
	if len(r.Keys) == 0 {
		return nil
	}
	if _, err := backup.StoreKeys(r.dataDir, r.Keys...); err != nil {
		return ui.Hint(err, "if that file is damaged, move it away")
	}
	return nil
}

// order returns the zero value for a restore without a record.
func (r *Restore) order(ctx context.Context) (arbiter.Record, error) {
	if r.next.record.ID == "" {
		return arbiter.Record{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	order, err := force.Case{Record: r.next.record, Version: r.Version, Remade: r.next.isRemade,
		Member: arbiter.Member{ID: r.cluster.MemberID, Name: r.self.Name}, Above: r.next.generation,
		WithoutCopy: true, IgnoreNotes: r.OverrideLive}.Order(ctx, r.Register, byRestore+r.By)
	if err != nil {
		return order, fmt.Errorf("%w: %w", ErrOrder, err)
	}
	fmt.Fprintf(r.Log, "ordered as generation %d\n", order.Generation)
	return order, failpoint.Hit(stepOrdered)
}

// replace returns where the old data are.
func (r *Restore) replace(ctx context.Context, order arbiter.Record) (aside string, err error) {
	ordered := time.Now()
	ctx, cancel := context.WithTimeout(ctx, max(r.Wait, leastWait))
	defer cancel()
	lock, err := r.stopEtcd(ctx, order.Generation)
	if err != nil {
		return "", fmt.Errorf("lock the database, which etcd, its agent or a tool may hold: %w", err)
	}
	if lock != nil {
		defer func() { err = errors.Join(err, lock.Release()) }()
	}
	if order.ID != "" {
		if err := r.awaitOthers(ctx, ordered); err != nil {
			return "", err
		}
	}
	if err := failpoint.Hit(stepStopped); err != nil {
		return "", err
	}
	aside, err = r.exchange(context.WithoutCancel(ctx))
	if err == nil && lock != nil {
		r.awaitAgent(ctx)
	}
	return aside, err
}

// stopEtcd keeps every etcd out of the old data. The lock is nil if there is neither, or if the
// agent holds it. An agent that the order has fenced leaves the data alone, and notices new ones.
func (r *Restore) stopEtcd(ctx context.Context, generation uint64) (*member.Lock, error) {
	_, err := os.Lstat(filepath.Join(r.dataDir, "member"))
	mayStart := generation != 0 || r.hasAgent || r.manager != etcdprocess.Manager{}
	if errors.Is(err, fs.ErrNotExist) && !mayStart {
		return nil, nil
	}
	etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: r.dataDir})
	if err != nil {
		return nil, err
	}
	for attempts := 1; ; attempts++ {
		if err := member.Touch(r.dataDir); err != nil {
			return nil, err
		}
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		lock, err := member.Acquire(attempt, r.dataDir, etcd.Stop)
		isOver := attempt.Err() != nil
		cancel()
		if err == nil || !isOver || ctx.Err() != nil {
			return lock, err
		}
		agent, err := askAgent(ctx, r.dataDir)
		process := etcd.Process()
		isOut := process.Err == nil && (!process.Running || process.Waiting)
		if err == nil && agent.IsFenced && agent.Generation >= generation && isOut {
			return nil, nil
		}
		if err != nil && attempts == attemptsBesideAgent && r.agentUnit != "" {
			if err := systemd.Stop(ctx, r.Log, r.agentUnit); err != nil {
				return nil, err
			}
		}
	}
}

// awaitOthers returns when no member is seen to have a leader, and one that cannot be seen has had
// the time to read the order.
func (r *Restore) awaitOthers(ctx context.Context, ordered time.Time) error {
	others := slices.DeleteFunc(slices.Clone(r.urls), func(u string) bool { return u == r.localURL })
	isUnproven := r.OverrideLive && !isNeeded(r.Record, r.localID) && r.Record.ID != ""
	var alive error
	for isFirst := true; ; isFirst = false {
		now := leading(r.survey(ctx, others...), r.next.record.ClusterID)
		if ctx.Err() != nil {
			return errors.Join(alive, ctx.Err())
		}
		if now == nil && (!isUnproven || time.Since(ordered) > noticeTime) {
			return nil
		}
		if isFirst {
			fmt.Fprintln(r.Log, "waiting for the other member to stop")
		}
		if now != nil {
			alive = fmt.Errorf("%w; stop its etcd, or start its agent", now)
		}
		clock.Sleep(ctx, pollInterval)
	}
}

// exchange first gives the new data the name that the old ones are to have. So no kill can leave
// the old data under a name that is cleaned up.
func (r *Restore) exchange(ctx context.Context) (aside string, err error) {
	staged, live := filepath.Join(r.staged(), "member"), filepath.Join(r.dataDir, "member")
	if _, err := os.Lstat(live); errors.Is(err, fs.ErrNotExist) {
		return "", errors.Join(os.Rename(staged, live), walsurgery.SyncDir(r.dataDir))
	}
	aside = filepath.Join(r.dataDir,
		"member.set-aside-restore-"+time.Now().UTC().Format("20060102T150405Z"))
	for i, base := 2, aside; ; i++ {
		if _, err := os.Lstat(aside); err != nil {
			break
		}
		aside = fmt.Sprintf("%s.%d", base, i)
	}
	var old unix.Stat_t
	if err := unix.Stat(member.DBPath(r.dataDir), &old); err != nil {
		return "", fmt.Errorf("the old database appeared or vanished just now: %w", err)
	}
	if err := os.Rename(staged, aside); err != nil {
		return "", err
	}
	if err := failpoint.Hit(stepNamed); err != nil {
		return "", err
	}
	if err := walsurgery.Exchange(aside, live); errors.Is(err, walsurgery.ErrCannotExchange) {
		return "", errors.Join(err, os.RemoveAll(aside))
	} else if err != nil {
		return "", err
	}
	// An etcd that waits for the old database would go on with it and the new WAL.
	err = errors.Join(etcdprocess.Evict(ctx, uint64(old.Dev), old.Ino), failpoint.Hit(stepExchanged))
	if _, walErr := os.Lstat(filepath.Join(aside, "wal")); old.Size == 0 && walErr != nil {
		return "", errors.Join(err, os.RemoveAll(aside)) // it held nothing but the lock
	}
	fmt.Fprintln(r.Log, "the old data is set aside as", aside)
	return aside, err
}

// awaitAgent lets an agent that waits for the lock see the new member first. With the lock, it
// would not look at the data again.
func (r *Restore) awaitAgent(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for {
		agent, err := askAgent(ctx, r.dataDir)
		if err != nil || agent.ID == arbiter.FormatID(r.cluster.MemberID) ||
			!clock.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// start starts the units that do not run, and ends the kubelet's back-off.
func (r *Restore) start(ctx context.Context) error {
	// An agent that does not answer for this directory may still have a deleted one.
	if _, err := askAgent(ctx, r.dataDir); err != nil && r.agentUnit != "" {
		if err := errors.Join(systemd.ResetFailed(ctx, r.agentUnit),
			systemd.Restart(ctx, r.Log, r.agentUnit)); err != nil {
			return err
		}
	}
	if r.manager.Unit != "" {
		return systemd.StartSoon(ctx, r.Log, r.manager.Unit)
	}
	if !r.manager.Pod {
		return nil
	}
	container := etcdprocess.Container(r.dataDir)
	if endpoint := cri.Find(ctx, container); endpoint != "" {
		if _, err := cri.EndBackOff(ctx, endpoint, container); err != nil {
			fmt.Fprintln(r.Log, "the kubelet may take minutes to start etcd:", ui.OneLine(err.Error()))
		}
	}
	return nil
}

// await does not wait for an etcd that nobody is known to start.
func (r *Restore) await(ctx context.Context, order arbiter.Record) (serves bool, err error) {
	if order.ID != "" {
		fmt.Fprintln(r.Log, "waiting for the agent to carry out the order")
		p, err := force.Await(ctx, r.Register, order, r.Wait, r.Timeout, func() {})
		if err == nil && p.Another {
			err = fmt.Errorf("the record names %s by now", arbiter.FormatID(p.Record.Survivor.ID))
		}
		// An order is void if the other site's empty etcd has become the second voter first.
		return err == nil, err
	}
	if r.localURL == "" || r.manager == (etcdprocess.Manager{}) && !r.hasAgent {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.Wait)
	defer cancel()
	for {
		a := r.survey(ctx, r.localURL)[0]
		if etcdapi.Denied(a.Err) || a.Leader == r.cluster.MemberID {
			return true, nil
		}
		if !clock.Sleep(ctx, pollInterval) {
			return false, errors.Join(fmt.Errorf("etcd has no leader at %s", r.localURL), a.Err)
		}
	}
}
