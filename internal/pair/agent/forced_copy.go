package agent

import (
	"context"
	"errors"
	"fmt"
	"os"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/pair/backup"
	"twok/internal/pair/backup/logcopy"
	"twok/internal/pair/bump"
	"twok/internal/pair/force"
	"twok/internal/pair/member"
)

// copyForClaim returns how to recover what the overridden member has stored beyond this member's
// data (P39). It is nil if there is nothing, or if the order says to go without.
func (x *executor) copyForClaim(ctx context.Context) (bump.Recovery, error) {
	cfg := x.cfg()
	rec := x.lastRecord.Load()
	if cfg.Backup.Store == nil || rec == nil || force.IsWithoutCopy(*rec) {
		return nil, nil
	}
	keys, keyErr := backup.StoredKeys(cfg.DataDir)
	if keyErr != nil { // it matters only if there is something to read
		x.log.Warn("failed to read the backup keys", zap.Error(keyErr))
	}
	repo := backup.Repository{Store: cfg.Backup.Store, Keys: keys}
	data, err := member.Read(x.section.lock, x.section.log, 0, x.stateFile.Site().AllPeerURLs()...)
	if data.Problem != 0 {
		return nil, err
	}
	own := &logcopy.Member{DataDir: cfg.DataDir, Log: x.section.log, Data: data}
	plan, err := own.Plan(ctx, repo, *rec)
	if errors.Is(err, logcopy.ErrEmpty) { // as with a new server; the command has asked about that
		x.log.Warn("the claim goes without a copy of the newer writes", zap.Error(err))
		return nil, nil
	}
	if err != nil || len(plan.Items()) == 0 {
		return nil, copyError(err)
	}
	return func(f *os.File) (*bump.Copied, error) {
		x.log.Info("applying the copy of the newer writes", zap.Int("objects", len(plan.Items())),
			zap.Uint64("to-index", plan.End().End.Index), zap.Time("written", plan.End().Time))
		got, err := logcopy.Recover(ctx, repo, plan, own, f)
		if got.Mismatch != nil {
			x.log.Warn("only a part of the copy is applied", zap.Error(got.Mismatch))
		}
		if err != nil || got.End.Folder == "" {
			return nil, copyError(err)
		}
		return &bump.Copied{Index: got.At.Index, Term: got.At.Term, Member: got.End.Member}, nil
	}, nil
}

func copyError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the copy of the newer writes cannot be applied: %w; to go without it, force "+
		"the claim again with --without-copy --override-live-survivor", err)
}

// refuseUnseenCopy is for a claim by hand, which does not get the agent's settings.
func (x *executor) refuseUnseenCopy(claim arbiter.Record) error {
	keys, err := backup.StoredKeys(x.cfg().DataDir)
	hadBackups := err != nil || len(keys) > 0
	if !claim.Forced || force.IsWithoutCopy(claim) || x.cfg().Backup.Store != nil || !hadBackups {
		return nil
	}
	return errors.New("this member has made backups, which may have newer writes: pass --backup, " +
		"or force the claim again with --without-copy")
}
