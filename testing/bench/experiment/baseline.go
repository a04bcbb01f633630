package experiment

import (
	"context"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

const (
	away       = 15 * time.Second // from the kill of the leader's site to its start
	claimAfter = 3 * time.Second
	fillKeys   = 2000   // are there before the loss
	fillSize   = 10_000 // bytes each
)

// baselines compares a pair under twok with what it replaces: three members without agents.
func baselines() Experiment {
	clusters := map[string]cluster.Options{
		"three": {Members: 3},
		"twok":  {Mode: "supervise", AgentFlags: []string{"--claim-after", claimAfter.String()}},
	}
	return Experiment{
		Name:       "baselines",
		About:      "the leader's site is killed and rejoins: three members, and a pair under twok",
		Cases:      []string{"three", "twok"},
		Namespaces: true,
		Programs:   []Program{Twok},
		Run: func(ctx context.Context, s *Session, _ int) error {
			ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
			defer cancel()
			return s.withCluster(ctx, clusters[s.Case], false, func(c *cluster.Cluster, leader string) error {
				values, err := loseLeader(ctx, c, leader)
				if err != nil {
					return err
				}
				return s.Add(values, nil)
			})
		},
		Table: tableBaselines,
	}
}

// loseLeader kills the leader's site under load and starts it again. Clients use the other members
// only, so that the bytes on the lost site's link are those of its rejoin.
func loseLeader(ctx context.Context, c *cluster.Cluster, leader string) (map[string]float64, error) {
	var others []string
	for _, site := range c.Members() {
		if site != leader {
			others = append(others, c.Site(site).ClientURL)
		}
	}
	front, err := lab.Dial(others[0], nil)
	if err != nil {
		return nil, err
	}
	defer front.Close()
	if err := fill(ctx, front, "/fill/", fillKeys, fillSize); err != nil {
		return nil, err
	}
	w, err := lab.StartWriter(lab.WriterConfig{
		Endpoints: others, Size: 64, Pause: 50 * time.Millisecond, Deadline: 250 * time.Millisecond,
	})
	if err != nil {
		return nil, err
	}
	defer w.Stop()
	if err := sleepUntil(ctx, time.Now().Add(3*time.Second)); err != nil {
		return nil, err
	}

	values, lost := map[string]float64{}, time.Now()
	if err := c.Site(leader).Kill(); err != nil {
		return nil, err
	}
	select {
	case at := <-w.NextAck():
		values["first_write"] = at.Sub(lost).Seconds()
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for an acknowledged write: %w", ctx.Err())
	}
	if err := sleepUntil(ctx, lost.Add(away)); err != nil {
		return nil, err
	}
	if values["redundant"], values["bytes"], err = bringBack(ctx, c, leader, front); err != nil {
		return nil, err
	}
	w.Stop()
	r, err := lab.Audit(ctx, w, c.AuditMembers())
	values["acked"], values["lost"] = float64(r.Acked), float64(r.LostKeys)
	return values, err
}

// bringBack starts a site, and returns the seconds and the bytes on its link until it is redundant.
func bringBack(ctx context.Context, c *cluster.Cluster, site string, front *clientv3.Client) (seconds, bytes float64, err error) {
	back, err := c.Site(site).Client()
	if err != nil {
		return 0, 0, err
	}
	defer back.Close()
	from, to, err := c.Bytes(site)
	if err != nil {
		return 0, 0, err
	}
	begin := time.Now()
	if err := c.Site(site).Start(); err != nil {
		return 0, 0, err
	}
	at, err := redundant(ctx, front, back, len(c.Members()))
	if err != nil {
		return 0, 0, err
	}
	from2, to2, err := c.Bytes(site)
	return at.Sub(begin).Seconds(), float64(from2 - from + to2 - to), err
}

// redundant waits until each of the n members lists all as voters, and the rejoined member (back)
// has applied what the other one (front) had when it was asked. It returns the time at which that
// was so.
func redundant(ctx context.Context, front, back *clientv3.Client, n int) (time.Time, error) {
	err := lab.Retry(ctx, "wait for full redundancy", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		st, err := front.Status(ctx, front.Endpoints()[0])
		if err != nil {
			return err
		}
		// Linearizable: it waits until this member has applied what is committed now.
		got, err := back.Get(ctx, "/")
		if err != nil {
			return err
		}
		bst, err := back.Status(ctx, back.Endpoints()[0])
		if err != nil {
			return err
		}
		if got.Header.Revision < st.Header.Revision || bst.RaftAppliedIndex < st.RaftAppliedIndex || bst.IsLearner {
			return fmt.Errorf("the rejoined member has applied %d of %d, learner %t", bst.RaftAppliedIndex, st.RaftAppliedIndex, bst.IsLearner)
		}
		for _, cl := range []*clientv3.Client{front, back} {
			list, err := cl.MemberList(ctx)
			if err != nil {
				return err
			}
			voters := 0
			for _, x := range list.Members {
				if !x.IsLearner {
					voters++
				}
			}
			if voters != n || len(list.Members) != n {
				return fmt.Errorf("%d voters of %d members, not %d", voters, len(list.Members), n)
			}
		}
		return nil
	})
	return time.Now(), err
}

func sleepUntil(ctx context.Context, t time.Time) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Until(t)):
		return nil
	}
}

func tableBaselines(s Summary) string {
	var b strings.Builder
	b.WriteString("| | etcd | Runs | Loss → first write | Start → full redundancy | Bytes on the site's link until then | Acknowledged writes lost |\n|---|---|---|---|---|---|---|\n")
	for _, c := range s.Of("baselines") {
		v := c.Values
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s | %.0f of %.0f |\n", c.Case, c.Etcd, runs(c),
			seconds(v["first_write"]), seconds(v["redundant"]), megabytes(v["bytes"]), v["lost"].Sum, v["acked"].Sum)
	}
	return b.String()
}
