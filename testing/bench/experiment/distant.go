package experiment

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// distant compares a pair with three plain members, on links with delay and with TLS.
func distant() Experiment {
	return Experiment{
		Name:  "distant",
		About: "the leader's site is lost and comes back, and the leader is restarted: a pair and three members, by links and keys",
		Cases: []string{"cities-0-pair", "cities-0-three",
			"cities-300000-pair", "cities-300000-pair-restart", "cities-300000-three",
			"cities-900000-pair", "cities-900000-pair-restart", "cities-900000-three",
			"cities-0-pair-slow", "cities-0-three-slow",
			"cities-0-pair-follower", "cities-0-three-follower",
			"1ms-0-pair-500ms", "1ms-0-three", "1ms-0-pair-500ms-follower",
			"far-0-pair", "far-0-three", "lossy-0-pair", "lossy-0-three"},
		Namespaces: true,
		DataSet:    true,
		Batch:      10,
		Programs:   []Program{Twok},
		Run:        runDistant,
		Table: func(s Summary) string {
			table := "| Links, keys | etcd | Runs | Loss → first write | Site started → it votes | Longest gap meanwhile " +
				"| Longest gap in a restart | Acknowledged writes lost |\n|---|---|---|---|---|---|---|---|\n"
			for _, c := range s.Of("distant") {
				v := c.Values
				table += fmt.Sprintf("| %s | %s | %s | %s | %s | %s | %s | %.0f of %.0f |\n", c.Case, c.Etcd, runs(c),
					seconds(v["failover"]), seconds(v["rejoin"]), seconds(v["rejoin_gap"]), seconds(v["restart_gap"]),
					v["lost"].Sum, v["acked"].Sum)
			}
			return table
		},
	}
}

// shipped are the settings that the installers choose.
var shipped = []string{"--takeover", "live", "--claim-after", "3s"}

// distantCase is a case's name, LINKS-KEYS-pair or LINKS-KEYS-three, and the words that follow.
type distantCase struct {
	cluster.Options
	way      string // of a pair's takeover
	follower bool   // a follower's site is lost, and not the leader's
	wiped    bool   // it loses its disk too
}

func parseDistant(name string) (d distantCase, err error) {
	words := strings.Split(name, "-")
	if len(words) < 3 {
		return d, fmt.Errorf("case %q does not begin with LINKS-KEYS-", name)
	}
	d.Options = cluster.Options{Links: words[0], TLS: true}
	for _, word := range words[2:] {
		switch word {
		case "pair":
			d.Mode, d.way = "supervise", "live"
			d.AgentFlags = slices.Concat(shipped, agentDefaults, []string{"--on-stop", "hand-over"})
		case "three":
			d.Members = 3
		case "restart":
			d.way = word
			d.AgentFlags = append(d.AgentFlags, "--takeover", word)
		case "slow": // as Kubespray sets them
			d.EtcdFlags = []string{"--election-timeout", "5000", "--heartbeat-interval", "250"}
		case "follower":
			d.follower = true
		case "wiped":
			d.wiped = true
		case "bbr":
			d.BBR = true
		default:
			d.AgentFlags = append(d.AgentFlags, "--claim-after", word)
		}
	}
	d.Keys, err = strconv.Atoi(words[1])
	return d, err
}

func runDistant(ctx context.Context, s *Session, n int) error {
	d, err := parseDistant(s.Case)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(5+3*n)*time.Minute)
	defer cancel()
	return s.withCluster(ctx, d.Options, true, func(c *cluster.Cluster, _ string) error {
		for range n {
			values, err := d.loseAndRestart(ctx, c)
			if err == nil {
				err = s.Add(values, nil)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (d distantCase) loseAndRestart(ctx context.Context,
	c *cluster.Cluster) (map[string]float64, error) {
	v := map[string]float64{}
	for _, planned := range []bool{false, true} {
		lost, err := leaderInACity(ctx, c)
		if err != nil {
			return nil, err
		}
		if d.follower {
			lost = lab.Other(lost)
		}
		site := c.Site(lost)
		w, err := startGapWriter(ctx, c, lab.Other(lost))
		if err != nil {
			return nil, err
		}
		defer w.Stop()
		end := site.Kill
		if planned {
			end = site.Stop
		}
		if err := end(); err != nil {
			return nil, err
		}
		if err := w.written(ctx); err != nil {
			return nil, err
		}
		if err := w.written(ctx); err != nil { // the first one may have been committed before
			return nil, err
		}
		away := w.takeGap()
		if d.way != "" && !planned {
			if err := checkWay(ctx, c, lab.Other(lost), d.way); err != nil {
				return nil, err
			}
		}
		started := time.Now()
		if err := errors.Join(site.Start(), voting(ctx, c, lost)); err != nil {
			return nil, err
		}
		back := time.Since(started)
		// What is done just after a promotion counts too.
		if err := sleepUntil(ctx, time.Now().Add(2*time.Second)); err != nil {
			return nil, err
		}
		if planned {
			v["restart_gap"] = max(away, w.takeGap()).Seconds()
		} else {
			v["failover"] = away.Seconds()
			v["rejoin"] = back.Seconds()
			v["rejoin_gap"] = w.takeGap().Seconds()
		}
		if err := w.audit(ctx, c, v); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// checkWay fails if the last takeover went another way.
func checkWay(ctx context.Context, c *cluster.Cluster, survivor, way string) error {
	h, err := c.Site(survivor).Health(ctx)
	if err == nil && h.LastTakeover.Way != way {
		return fmt.Errorf("%s took over by %+v, and not by %s", survivor, h.LastTakeover, way)
	}
	return err
}

// leaderInACity returns the leader. If that is at the third place, it first transfers leadership to
// a.
func leaderInACity(ctx context.Context, c *cluster.Cluster) (string, error) {
	leader, err := c.Leader(ctx)
	if err != nil || leader == "a" || leader == "b" {
		return leader, err
	}
	st, err := c.Site("a").Status(ctx)
	if err != nil {
		return "", err
	}
	cl, err := c.Site(leader).Client()
	if err != nil {
		return "", err
	}
	_, err = cl.MoveLeader(ctx, st.Header.MemberId)
	return "a", errors.Join(err, cl.Close())
}

// voting waits until a site that was started counts again: a pair is whole, a third member serves.
func voting(ctx context.Context, c *cluster.Cluster, site string) error {
	if len(c.Members()) > 2 {
		return c.Site(site).WaitServing(ctx)
	}
	_, err := c.WaitWhole(ctx, nil)
	return err
}

// gapWriter writes to one member at a steady pace, and keeps the longest time between two writes.
type gapWriter struct {
	*lab.Writer
	mu   sync.Mutex
	last time.Time
	gap  time.Duration
}

func startGapWriter(ctx context.Context, c *cluster.Cluster, site string) (*gapWriter, error) {
	tls, err := c.TLS().Client()
	if err != nil {
		return nil, err
	}
	w := &gapWriter{}
	// A write that waits for a dead leader would hide when the next leader is ready. So each write has
	// a short timeout, and the clients take turns. The writer's own pause is not used: it grows after
	// a slow write, and would be measured too.
	deadline := 250*time.Millisecond + 3*c.RoundTrip("a", "b")
	w.Writer, err = lab.StartWriter(lab.WriterConfig{
		Endpoints: []string{c.Site(site).ClientURL}, TLS: tls, Clients: 4, Deadline: deadline,
		Prefix: "/" + arbiter.NewID() + "/",
		Put:    pacedPut,
		OnAck: func(string, int64) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if !w.last.IsZero() {
				w.gap = max(w.gap, time.Since(w.last))
			}
			w.last = time.Now()
		},
	})
	if err != nil {
		return nil, err
	}
	if err = errors.Join(w.written(ctx), sleepUntil(ctx, time.Now().Add(time.Second))); err != nil {
		w.Stop()
	}
	w.takeGap()
	return w, err
}

func pacedPut(ctx context.Context, cl *clientv3.Client, key, value string) (int64, error) {
	time.Sleep(20*time.Millisecond + rand.N(40*time.Millisecond))
	put, err := cl.Put(ctx, key, value)
	if err != nil {
		return 0, err
	}
	return put.Header.Revision, nil
}

func (w *gapWriter) written(ctx context.Context) error {
	select {
	case <-w.NextAck():
		return sleepUntil(ctx, time.Now().Add(100*time.Millisecond)) // for OnAck
	case <-ctx.Done():
		return fmt.Errorf("wait for an acknowledged write: %w", ctx.Err())
	}
}

// takeGap returns the longest gap since the last call.
func (w *gapWriter) takeGap() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	gap := w.gap
	w.gap = 0
	return gap
}

// audit stops the writer, and adds its counts to v.
func (w *gapWriter) audit(ctx context.Context, c *cluster.Cluster, v map[string]float64) error {
	w.Stop()
	r, err := lab.Audit(ctx, w.Writer, c.AuditMembers())
	if err != nil {
		return err
	}
	v["acked"] += float64(r.Acked)
	v["lost"] += float64(r.LostKeys)
	if !r.OK() {
		return fmt.Errorf("the audit failed: %s", r)
	}
	return nil
}
