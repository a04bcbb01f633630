package fault

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/chaos/history"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// The fault quota fills the database of both members with keys that the workload does not use.
const (
	quotaBytes  = 16 << 20
	quotaValue  = 200 << 10
	quotaPrefix = "/fill/"
)

// quotas are the faults about etcd's backend quota, and about which files are synced.
func quotas() []Fault {
	return []Fault{{
		Name: "quota", About: "the database is at its quota and etcd has a NOSPACE alarm when the target is lost: the other one survives, says etcd-alarm, and takes no put; compacted, defragmented and disarmed it writes alone, and the target rejoins", Rows: []string{"F31"}, Claims: 1, Roles: bothRoles, Compacts: true,
		Prepare: func(o *cluster.Options) {
			o.EtcdFlags = append(o.EtcdFlags, "--quota-backend-bytes", fmt.Sprint(quotaBytes))
		},
		Run: quota,
	}, {
		Name: "F14", About: "which files are synced is recorded from the start on, through a claim and two rejoins: no whole file system is, and no file of anybody else; what the agents write for a claim and a rejoin is", Rows: []string{"F14"}, Claims: 2, Roles: []string{Pair},
		Needs:   Needs{Strace: true, Modes: []string{"signal"}}, // only there can an agent's syncs be distinguished from etcd's
		Prepare: func(o *cluster.Options) { o.Syncs = true },
		Run: func(ctx context.Context, s *Stage) error {
			s.AtEnd(s.checkSyncs)
			return do(ctx, func(ctx context.Context) error { return failover(ctx, s) },
				func(ctx context.Context) error { _, err := s.WaitForWhole(ctx); return err },
				func(context.Context) error { return s.Kill(s.Target) }, s.WaitForResume, func(context.Context) error { return s.Up(s.Target) })
		},
	}}
}

// checkSyncs returns an error if anything but the members' own files was synced, if one member
// synced nothing, or if a file that must survive a power failure was not synced. The harness cannot
// cause a real power failure.
func (s *Stage) checkSyncs(context.Context) error {
	files, err := s.Synced()
	if err != nil {
		return err
	}
	claims, err := s.Claims()
	if err != nil {
		return err
	}
	back, err := s.Replaced()
	if err != nil {
		return err
	}
	return checkDurable(files, claims, back, s.Note)
}

// checkDurable evaluates what strace saw. back are the sites whose WAL was replaced by a copy.
func checkDurable(files map[cluster.Sync]int, claims []history.Claim, back map[string]bool, note func(string, ...any)) error {
	all := map[string]int{}
	for f, n := range files {
		all[f.Site] += n
	}
	need := map[string][]string{} // patterns of paths that the site's agent has to have synced
	for _, c := range claims {
		if c.Won {
			need[c.Site] = append(need[c.Site], "data/twok-memory.json*", "data", "data/member/wal/*.wal")
		}
	}
	for site := range back {
		need[site] = append(need[site], "data/member/wal.staging-*/*.wal", "data/member/wal.staging-*", "data/member")
	}
	for _, site := range lab.Sites {
		if all[site] == 0 {
			return fmt.Errorf("strace saw %s sync nothing: this showed nothing", site)
		}
		for _, pattern := range need[site] {
			if !slices.ContainsFunc(slices.Collect(maps.Keys(files)), func(f cluster.Sync) bool {
				ok, err := path.Match(pattern, f.Path)
				return f.Agent && f.Site == site && ok && err == nil
			}) {
				return fmt.Errorf("the agent of %s has not synced %s: after a power failure what it wrote there may be gone", site, pattern)
			}
		}
	}
	note("syncs of own files, and of nothing else: %v; among them %v", all, need)
	return nil
}

func quota(ctx context.Context, s *Stage) error {
	survivor := s.Other()
	if err := s.fillQuota(ctx); err != nil {
		return err
	}
	if err := s.Kill(s.Target); err != nil {
		return err
	}
	err := lab.Retry(ctx, "the record names the survivor, which leads", func(ctx context.Context) error {
		if err := s.CheckSurvivor(ctx, survivor); err != nil {
			return err
		}
		return s.Client(survivor, func(cl *clientv3.Client) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			_, err := cl.Get(ctx, quotaPrefix)
			return err
		})
	})
	if err != nil {
		return fmt.Errorf("the alarm does not stop a failover: %w", err)
	}
	if err := s.WaitForReason(ctx, survivor, "etcd-alarm"); err != nil {
		return err
	}
	if err := s.WaitForConfirmation(ctx); err != nil {
		return fmt.Errorf("the alarm keeps the other member from rejoining: %w", err)
	}
	s.Note("%s survives, and says etcd-alarm", survivor)
	err = s.Client(survivor, func(cl *clientv3.Client) error {
		if _, err := cl.Put(ctx, quotaPrefix+"more", ""); !errors.Is(err, rpctypes.ErrNoSpace) {
			return fmt.Errorf("a put at the survivor: %v, want %q", err, rpctypes.ErrNoSpace)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := s.makeSpace(ctx, survivor); err != nil {
		return err
	}
	s.Note("there is space at %s, and no alarm", survivor)
	if err := s.WaitForResume(ctx); err != nil {
		return err
	}
	err = lab.Retry(ctx, "the survivor has no other reason than that it is alone", func(ctx context.Context) error {
		h, err := s.Site(survivor).Health(ctx)
		if err == nil && h.Reason != "alone" {
			err = errors.New(h.String())
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := s.Up(s.Target); err != nil {
		return err
	}
	// The target's database is still full, and raises the alarm again at the first put, until it is
	// defragmented too.
	return lab.Retry(ctx, "the target rejoins, and is defragmented", func(ctx context.Context) error {
		if _, err := s.Cluster.Whole(ctx); err == nil {
			return nil
		}
		return s.makeSpace(ctx, s.Target)
	})
}

// fillQuota writes until etcd has the alarm.
func (s *Stage) fillQuota(ctx context.Context) error {
	value := make([]byte, quotaValue)
	for i := range value {
		value[i] = byte(s.Rand.Uint32())
	}
	return s.Client(s.Leader, func(cl *clientv3.Client) error {
		for i := range 10 * quotaBytes / quotaValue {
			_, err := cl.Put(ctx, fmt.Sprintf("%s%04d", quotaPrefix, i), string(value))
			if errors.Is(err, rpctypes.ErrNoSpace) {
				break
			}
			if err != nil {
				return fmt.Errorf("write the %d th value: %w", i, err)
			}
		}
		return lab.Retry(ctx, "both members have the alarm", func(ctx context.Context) error {
			for _, site := range lab.Sites {
				st, err := s.Site(site).Status(ctx)
				if err == nil && len(st.Errors) == 0 {
					err = fmt.Errorf("%s has none at %d bytes", site, st.DbSize)
				}
				if err != nil {
					return err
				}
			}
			s.Note("the database is full, and both members have the alarm")
			return nil
		})
	})
}

// makeSpace does what an operator does about the alarm at one member: compact, defragment, disarm.
func (s *Stage) makeSpace(ctx context.Context, site string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return s.Client(site, func(cl *clientv3.Client) error {
		gone, err := cl.Delete(ctx, quotaPrefix, clientv3.WithPrefix())
		if err != nil {
			return fmt.Errorf("delete what fills the database: %w", err)
		}
		if _, err := cl.Compact(ctx, gone.Header.Revision, clientv3.WithCompactPhysical()); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
			return fmt.Errorf("compact at revision %d: %w", gone.Header.Revision, err)
		}
		if _, err := cl.Defragment(ctx, s.Site(site).ClientURL); err != nil {
			return fmt.Errorf("defragment %s: %w", site, err)
		}
		if _, err := cl.AlarmDisarm(ctx, &clientv3.AlarmMember{}); err != nil {
			return fmt.Errorf("disarm: %w", err)
		}
		list, err := cl.AlarmList(ctx)
		if err == nil && len(list.Alarms) > 0 {
			err = fmt.Errorf("there is an alarm still: %v", list.Alarms)
		}
		return err
	})
}
