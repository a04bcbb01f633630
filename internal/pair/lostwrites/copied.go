package lostwrites

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/backup"
	"twok/internal/pair/bump"
	"twok/internal/pair/member"
)

// A forced claim may have applied a copy of this directory's log (P39). The other history then has
// entries beyond the fork of its log, and only its own key bump.Key says how many.

// mayBeCopied says whether this member has made backups, and so may have copied its log.
func (d *dir) mayBeCopied() bool { return len(d.byKey[backup.KeyIDKey]) > 0 }

// withoutHighest is the fork as long as the other history's bumps are not known.
func (d *dir) withoutHighest(f Fork) Fork {
	f.High = d.summary.Last.Index + 1
	return f
}

// afterCopy moves the fork of the logs behind what the bumps of the other history have recovered.
func (d *dir) afterCopy(f Fork, theirs bump.History) Fork {
	for _, b := range slices.Backward(theirs) {
		isShared := slices.ContainsFunc(d.bumps, func(own bump.Bump) bool { return own.To == b.To })
		if b.Copied == nil || isShared || b.Copied.Member != d.summary.MemberID {
			continue
		}
		// An entry that the WAL has purged is this member's all the same.
		if term, known := d.log.Term(b.Copied.Index); known && term != b.Copied.Term {
			continue
		}
		f.Low = min(b.Copied.Index, d.summary.Last.Index) + 1
		f.High = f.Low
		f.Revision = b.From
		f.Source = "the end of the copy that the forced claim has applied"
		break
	}
	return f
}

// bumpsAt reads those of the endpoints.
func bumpsAt(ctx context.Context, c clientv3.KV) (bump.History, error) {
	resp, err := c.Get(ctx, bump.Key)
	if err != nil || len(resp.Kvs) == 0 {
		return nil, err
	}
	return bump.Decode(resp.Kvs[0].Value)
}

// bumpsIn reads those of a member directory.
func bumpsIn(memberDir string) (bump.History, error) {
	db, err := member.OpenDB(filepath.Join(memberDir, "snap", "db"))
	if err != nil {
		return nil, err
	}
	last, err := db.Value(bump.Key)
	if err := errors.Join(err, db.Close()); err != nil || last == nil {
		return nil, err
	}
	return bump.Decode(last)
}
