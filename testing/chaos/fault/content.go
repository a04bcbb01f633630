package fault

import (
	"context"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/member"
	"twok/testing/lab"
)

// contentKey is the key that alteredValue changes. The workload does not use it, because its
// clients may read at the learner.
const contentKey = "/content"

// alteredValue lets the target rejoin with its log, but with one value changed in its database. No
// log entry repairs that.
func alteredValue(ctx context.Context, s *Stage) error {
	err := s.Client(s.Leader, func(cl *clientv3.Client) error {
		return lab.Retry(ctx, "write the key", func(ctx context.Context) error { _, err := cl.Put(ctx, contentKey, "right"); return err })
	})
	if err != nil {
		return err
	}
	x := s.Site(s.Target)
	err = do(ctx, func(ctx context.Context) error { return s.Writes(ctx, 30) },
		func(ctx context.Context) error { return s.Wait(ctx, 500*time.Millisecond) }, // etcd's database is a tenth of a second behind
		func(context.Context) error { return s.Kill(s.Target) }, s.WaitForResume, s.WaitForConfirmation,
		func(context.Context) error { return lab.AlterValue(member.DBPath(x.DataDir), contentKey) },
		func(context.Context) error {
			s.Note("in the database of %s the value of %s is another one", s.Target, contentKey)
			return s.Up(s.Target)
		})
	if err != nil {
		return err
	}
	waits := func(ctx context.Context) error {
		if err := s.WaitForReason(ctx, s.Target, "hash-differs"); err != nil {
			return err
		}
		return s.Client(s.Other(), func(cl *clientv3.Client) error {
			list, err := cl.MemberList(ctx)
			if err != nil {
				return err
			}
			learners := 0
			for _, m := range list.Members {
				if m.IsLearner {
					learners++
				}
			}
			if len(list.Members) != 2 || learners != 1 {
				err = fmt.Errorf("of %d members %d are learners, and the key spaces differ", len(list.Members), learners)
			}
			return err
		})
	}
	err = do(ctx, waits, func(ctx context.Context) error { return s.WritesAt(ctx, s.Other(), 100) },
		func(ctx context.Context) error { return s.Wait(ctx, s.Between(time.Second, 2*time.Second)) }, waits)
	if err != nil {
		return err
	}
	s.Note("%s says hash-differs and is a learner still; its data are moved away", s.Target)
	if err := x.Kill(); err != nil {
		return err
	}
	if err := os.Rename(x.DataDir, x.DataDir+".moved-away"); err != nil {
		return err
	}
	return s.Up(s.Target)
}
