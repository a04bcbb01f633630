package logcopy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"go.etcd.io/etcd/server/v3/storage/mvcc"

	"twok/internal/pair/backup"
	"twok/internal/pair/member"
	"twok/internal/pair/replay"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// Recovered says what a database was made of.
type Recovered struct {
	// End is the last item that was applied. Zero: nothing was, and the file is empty.
	End backup.Item
	// At is where the database is. In a snapshot that may be later than its name says.
	At member.Checkpoint
	// Mismatch says why the recovery has stopped before the end of its plan, or is nil.
	Mismatch error
}

// errMismatch means that an entry does not have the result here that it had at the source.
var errMismatch = errors.New("the recovery ends at the checkpoint before it")

// Recover makes an empty file the database of a plan, without the hash that ends a snapshot. own is
// nil for a plan of ForSnapshot. The file's consistent_index stays that of the base.
//
// Errors: those of backup.Repository.Fetch; ErrDiverged; member.ErrDatabase.
func Recover(ctx context.Context, repo backup.Repository, plan Plan, own *Member,
	f *os.File) (Recovered, error) {
	var mismatch error
	for {
		if own != nil && plan.End().End.Compare(own.own().Last) <= 0 {
			return Recovered{Mismatch: mismatch}, nil
		}
		r := &replayer{ctx: ctx, repo: repo, plan: plan, dir: filepath.Dir(f.Name())}
		err := r.fill(own, f)
		if !errors.Is(err, errMismatch) {
			return Recovered{End: plan.End(), At: r.checkpoint, Mismatch: mismatch}, err
		}
		// A request cannot be taken back, so the work begins again.
		mismatch = err
		plan.Segments = plan.Segments[:r.matched]
		if err := f.Truncate(0); err != nil {
			return Recovered{}, err
		}
	}
}

type replayer struct {
	ctx  context.Context
	repo backup.Repository
	plan Plan
	dir  string // of the file

	copy       *replay.Copy
	applied    backup.Position
	checkpoint member.Checkpoint // the last one that has matched
	matched    int               // the segments up to it
}

func (r *replayer) fill(own *Member, f *os.File) (err error) {
	// Not by its name, under which whoever owns the directory could have put a link by now.
	path := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	basePath := path
	isSnapshot := r.plan.Snapshot.Folder != ""
	if !isSnapshot {
		basePath = member.DBPath(own.DataDir)
	} else if err := r.fetchSnapshot(f); err != nil {
		return err
	}
	base, err := member.OpenDB(basePath)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, base.Close()) }()
	r.checkpoint, err = base.Checkpoint()
	r.applied = backup.Position{Index: r.checkpoint.Index, Term: r.checkpoint.Term}
	switch {
	case err != nil, r.plan.End().End.Index <= r.applied.Index && isSnapshot:
		return err
	case isSnapshot:
		return replay.OnFile(path, nil, r.applySegments)
	}
	return replay.OnCopy(base, path, func(c *replay.Copy) error {
		r.copy = c
		if err := own.applyUpTo(r, r.plan.Segments[0].After.Index); err != nil {
			return err
		}
		return r.applySegments(c)
	})
}

func (r *replayer) fetchSnapshot(f *os.File) error {
	hashed := backup.NewHashCheck()
	to := io.NewOffsetWriter(f, 0)
	if err := r.repo.Fetch(r.ctx, r.plan.Snapshot, io.MultiWriter(to, hashed)); err != nil {
		return err
	}
	size, err := to.Seek(0, io.SeekCurrent)
	if err := errors.Join(err, hashed.Err()); err != nil {
		return err
	}
	return f.Truncate(size - sha256.Size)
}

// maxPending is how many bytes of requests are applied before they are written.
const maxPending = 32 << 20

func (r *replayer) applySegments(c *replay.Copy) error {
	r.copy = c
	base := r.applied
	joins := func(p backup.Position) error {
		if p.Index == base.Index && !p.Is(base) {
			return fmt.Errorf("they differ in entry %d: %w", p.Index, ErrDiverged)
		}
		return nil
	}
	record, err := r.recordOfToken()
	if err := errors.Join(err, joins(r.plan.Segments[0].After)); err != nil {
		return err
	}
	var i, pending int
	for plain, err := range r.fetchSegments() {
		if err != nil {
			return err
		}
		// etcd's code cannot get over a full disk, and would keep the file's space.
		if pending += len(plain); pending > maxPending {
			pending = 0
			c.Backend.ForceCommit()
		}
		if err := walsurgery.SpaceFor(r.dir, replay.Space(0, int64(pending))); err != nil {
			return err
		}
		segment := r.plan.Segments[i]
		i++
		for e, err := range entriesOf(segment, plain) {
			if err == nil && e.index <= base.Index {
				err = joins(e.position())
			} else if err == nil {
				err = r.apply(e)
			}
			if err != nil {
				return err
			}
		}
		if segment.Revision == 0 || segment.End.Index < base.Index {
			continue
		}
		if err := r.compare(segment, record); err != nil {
			return err
		}
		r.checkpoint = member.Checkpoint{Index: segment.End.Index, Term: segment.End.Term,
			Revision: segment.Revision}
		r.matched = i
	}
	return nil
}

// apply skips what concerns the source's members and their versions. The etcd that gets this
// database has other members, and may be too old for those versions.
func (r *replayer) apply(e entry) error {
	if e.index != r.applied.Index+1 {
		return fmt.Errorf("entry %d follows entry %d: %w", e.index, r.applied.Index, ErrGap)
	}
	request, err := member.DecodeRequest(e.request)
	if member.WritesV2Data(e.request) {
		err = errors.New("it is a write of the v2 API")
	}
	if err != nil {
		return fmt.Errorf("entry %d cannot be applied: %w: %w", e.index, err, errMismatch)
	}
	if request != nil && request.ClusterMemberAttrSet == nil && request.ClusterVersionSet == nil &&
		request.DowngradeInfoSet == nil {
		r.copy.Apply(request)
	}
	r.applied = e.position()
	return nil
}

// compare checks a checkpoint. The token must still name the record of the base, because a member
// cannot lead by one record with the token of another.
func (r *replayer) compare(segment backup.Item, record string) error {
	if revision := r.copy.KV.Rev(); revision != segment.Revision {
		return fmt.Errorf("entry %d gives revision %d instead of %d: %w", segment.End.Index, revision,
			segment.Revision, errMismatch)
	}
	now, err := r.recordOfToken()
	if err == nil && now != record && !segment.IsOf(now) {
		return fmt.Errorf("by entry %d the pair has moved to another record: %w", segment.End.Index,
			errMismatch)
	}
	return err
}

// recordOfToken is empty without a token that can be read.
func (r *replayer) recordOfToken() (string, error) {
	found, err := r.copy.KV.Range(r.ctx, []byte(pairtoken.Key), nil, mvcc.RangeOptions{})
	if err != nil || len(found.KVs) == 0 {
		return "", err
	}
	token, _, _ := pairtoken.Decode(found.KVs[0].Value)
	return token.RecordID, nil
}

// Verify reads all items of the plan, and keeps nothing.
func (p Plan) Verify(ctx context.Context, repo backup.Repository) error {
	if p.Snapshot.Folder != "" {
		if err := repo.Fetch(ctx, p.Snapshot, io.Discard); err != nil {
			return err
		}
	}
	for _, err := range (&replayer{ctx: ctx, repo: repo, plan: p}).fetchSegments() {
		if err != nil {
			return err
		}
	}
	return nil
}

// readAhead is how many segments are fetched at once. An hour alone leaves thousands of them.
const readAhead = 16

// fetchSegments yields the plain text of each segment, in order.
func (r *replayer) fetchSegments() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for batch := range slices.Chunk(r.plan.Segments, readAhead) {
			plain := make([]bytes.Buffer, len(batch))
			errs := make([]error, len(batch))
			var g sync.WaitGroup
			for i, segment := range batch {
				g.Go(func() { errs[i] = r.repo.Fetch(r.ctx, segment, &plain[i]) })
			}
			g.Wait()
			for i := range batch {
				if !yield(plain[i].Bytes(), errs[i]) {
					return
				}
			}
		}
	}
}
