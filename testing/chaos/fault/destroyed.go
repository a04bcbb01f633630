package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/pair/bump"
	"twok/internal/pair/member"
	"twok/testing/chaos/history"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/walsurgery"
)

func destroyed() []Fault {
	plain := Fault{
		Name: "survivor-destroyed", About: "the survivor is destroyed under load, and the claim is forced: the copy of its log leaves exactly a prefix of the history",
		Claims: 2, Roles: bothRoles, Compacts: true, Needs: Needs{Arbiters: []string{"serve"}}, Run: destroySurvivor,
	}
	// A client with a simple token would have to be restarted after a forced claim.
	passwords := plain
	passwords.Name += "-passwords"
	passwords.About += ", also of users and their passwords"
	passwords.Prepare = func(o *cluster.Options) { o.TLS, o.Auth, o.Tokens = true, true, "jwt" }
	return []Fault{plain, passwords}
}

// destroySurvivor makes the target the loser.
func destroySurvivor(ctx context.Context, s *Stage) error {
	loser, survivor := s.Site(s.Target), s.Site(s.Other())
	var forced history.Forced
	var copied int64 // the revision that the survivor's agent has shown to be stored
	withUsers := func(site string, f func(context.Context, *clientv3.Client) error) func(context.Context) error {
		return func(ctx context.Context) error {
			if !s.Options.Auth {
				return nil
			}
			return s.Client(site, func(c *clientv3.Client) error { return f(ctx, c) })
		}
	}
	return do(ctx,
		func(ctx context.Context) error { return waitForBackupKey(ctx, loser) },
		func(ctx context.Context) error { return waitForBackupKey(ctx, survivor) },
		func(context.Context) error { return s.Kill(s.Target) }, s.WaitForResume, s.WaitForConfirmation,
		withUsers(s.Other(), func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.UserAdd(ctx, "added-alone", "a password")
			return err
		}),
		func(ctx context.Context) (err error) {
			copied, err = waitForCopy(ctx, survivor)
			return err
		},
		func(ctx context.Context) error { return s.Wait(ctx, s.Between(time.Second, 4*time.Second)) },
		func(context.Context) error {
			err := s.Kill(s.Other())
			forced.At = s.Rec.Now()
			return err
		},
		func(context.Context) error { return s.Up(s.Target) },
		func(ctx context.Context) error { return s.force(ctx, &forced) },
		func(context.Context) error {
			if forced.Kept < copied {
				return fmt.Errorf("the claim has kept revision %d, and %d was copied", forced.Kept, copied)
			}
			writes, lasted := forced.Loss(s.Rec.History().Ops)
			s.Note("the forced claim has lost %d acknowledged writes, of the last %.2f s", writes, lasted.Seconds())
			return nil
		},
		withUsers(s.Target, func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Authenticate(ctx, "added-alone", "a password")
			return err
		}),
		s.WaitForResume,
		func(context.Context) error {
			if s.Options.Mode != "supervise" { // another parent would start etcd on an empty disk
				return nil
			}
			s.Note("%s gets an empty disk", s.Other())
			return os.Rename(survivor.DataDir, survivor.DataDir+".destroyed")
		},
		func(context.Context) error { return s.Up(s.Other()) })
}

func waitForBackupKey(ctx context.Context, site *lab.Site) error {
	return lab.Retry(ctx, "wait for the backup key", func(ctx context.Context) error {
		h, err := site.Health(ctx)
		b := h.Backup
		if err == nil && b.Key == "" {
			err = fmt.Errorf("the agent says %+v", b)
		}
		return err
	})
}

// waitForCopy returns a revision of now, once the agent says that its copy has come that far.
func waitForCopy(ctx context.Context, site *lab.Site) (revision int64, err error) {
	at, err := member.ReadCheckpoint(site.DataDir)
	if err != nil {
		return 0, err
	}
	since := time.Now()
	return at.Revision, lab.Retry(ctx, "wait for the copy of the log", func(ctx context.Context) error {
		passed := time.Since(since)
		h, err := site.Health(ctx)
		b := h.Backup
		if err == nil && (!b.CopiesLog || b.CopyLagMS >= passed.Milliseconds()) {
			err = fmt.Errorf("the agent says %+v", b)
		}
		return err
	})
}

// force runs the manual's command at the target, and reads what the claim says of itself.
func (s *Stage) force(ctx context.Context, forced *history.Forced) error {
	site := s.Site(s.Target)
	owner, err := walsurgery.ReadMetadata(member.WALPath(site.DataDir))
	if err != nil {
		return err
	}
	before, err := s.Record(ctx)
	if err != nil {
		return err
	}
	forced.Order = before.Generation + 1
	s.Forced = forced
	s.Note("force the claim of %s", s.Target)
	_, err = s.Output(ctx, s.Target, s.Options.Twok, "arbiter", "claim", "--accept-data-loss", "--yes",
		"--override-live-survivor", "--member", arbiter.FormatID(owner.MemberID), "--data-dir", site.DataDir,
		"--arbiter", site.Arbiter(), "--backup", site.Arbiter())
	if err != nil {
		return err
	}
	return s.Client(s.Target, func(c *clientv3.Client) error {
		found, err := c.Get(ctx, bump.Key)
		if err != nil || len(found.Kvs) == 0 {
			return cmp.Or(err, errors.New("the revision was not bumped"))
		}
		bumps, err := bump.Decode(found.Kvs[0].Value)
		if err == nil {
			forced.Kept, forced.Next = bumps[0].From, bumps[0].To
		}
		return err
	})
}
