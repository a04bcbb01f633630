package experiment

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
)

// returnCost lets a member rejoin after a cut, and counts the bytes that cross the link for that.
func returnCost() Experiment {
	return Experiment{
		Name:       "return-cost",
		About:      "bytes and time of a rejoin, by the size of the database, the writes that were missed, and whether the disk was replaced",
		Cases:      rejoinCases(),
		Namespaces: true,
		Batch:      3,
		Programs:   []Program{Twok},
		Run:        runReturn,
		Table:      tableReturn,
	}
}

var (
	rejoinSizes  = []int{1, 50, 500} // of the database, MB
	returnMissed = []int{0, 1000, 20_000}
	returnDisks  = []string{"kept", "wiped"}
)

// rejoinCases are SIZE-MISSED-DISK.
func rejoinCases() (out []string) {
	for _, size := range rejoinSizes {
		for _, missed := range returnMissed {
			for _, disk := range returnDisks {
				out = append(out, fmt.Sprintf("%dMB-%d-%s", size, missed, disk))
			}
		}
	}
	return append(out, "1900MB-0-kept") // etcd's default quota ends at 2,147 MB
}

type rejoinCase struct {
	size, missed int
	wiped        bool
}

func parseRejoinCase(name string) (c rejoinCase, err error) {
	f := strings.Split(name, "-")
	if len(f) != 3 || !slices.Contains(returnDisks, f[2]) {
		return c, fmt.Errorf("case %q is not SIZE-MISSED-DISK", name)
	}
	if c.size, err = strconv.Atoi(strings.TrimSuffix(f[0], "MB")); err == nil {
		c.missed, err = strconv.Atoi(f[1])
	}
	c.wiped = f[2] == "wiped"
	return c, err
}

// snapshotCount is after how many entries etcd's release line compacts its Raft log, by default.
var snapshotCount = map[string]int{"3.5": 100_000, "3.6": 10_000, "3.7": 10_000}

// agentDefaults undo what testing/lab/cluster sets for its faults, but for the hold-down: one loss follows another here, too.
var agentDefaults = []string{"--min-run", "30s", "--record-interval", "1m"}

const (
	writeSize    = 100 // bytes of a missed write
	writeClients = 64
)

func runReturn(ctx context.Context, s *Session, n int) error {
	rc, err := parseRejoinCase(s.Case)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 8*time.Minute)
	defer cancel()
	if err := cluster.CheckFreeSpace(s.Dir, int64(rc.size)*8e6+2e9); err != nil {
		return fmt.Errorf("%w; choose another --out", err)
	}
	flags := append([]string{"--claim-after", claimAfter.String()}, agentDefaults...)
	return s.withCluster(ctx, cluster.Options{Mode: "supervise", AgentFlags: flags}, true, func(c *cluster.Cluster, leader string) error { return s.rejoins(ctx, c, leader, rc, n) })
}

func (s *Session) rejoins(ctx context.Context, c *cluster.Cluster, leader string, rc rejoinCase, n int) error {
	cl, err := c.Site(leader).Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := fill(ctx, cl, "/fill/", rc.size*100, 10_000); err != nil {
		return err
	}
	// As in a pair that has lived for a while, the log does not begin with the first entry.
	if err := writes(ctx, cl, "/age/", snapshotCount[s.Version]+1000, 100); err != nil {
		return err
	}
	for i := range n {
		if err := s.rejoinOnce(ctx, c, rc, i); err != nil {
			return err
		}
	}
	return nil
}

// writes puts n values, one a write, to so many keys in turn.
func writes(ctx context.Context, cl *clientv3.Client, prefix string, n, keys int) error {
	var next atomic.Int64
	val := strings.Repeat("w", writeSize)
	g, ctx := errgroup.WithContext(ctx)
	for range writeClients {
		g.Go(func() error {
			for {
				i := int(next.Add(1)) - 1
				if i >= n {
					return nil
				}
				if _, err := cl.Put(ctx, fmt.Sprintf("%s%08d", prefix, i%keys), val); err != nil {
					return fmt.Errorf("write %s: %w", prefix, err)
				}
			}
		})
	}
	return g.Wait()
}

// rejoinOnce cuts the link, has the survivor write, heals the link and waits until the pair is whole.
func (s *Session) rejoinOnce(ctx context.Context, c *cluster.Cluster, rc rejoinCase, i int) error {
	if err := c.Cut(network.Both("a", "b", network.All)...); err != nil {
		return err
	}
	cut := time.Now()
	survivor, err := survivorOf(ctx, c.Cluster)
	if err != nil {
		return err
	}
	v := map[string]float64{"takeover": time.Since(cut).Seconds()}
	if v["locked"], err = locked(c.Site(survivor).Trace, cut); err != nil {
		return err
	}
	loser := c.Site(lab.Other(survivor))
	front, err := c.Site(survivor).Client()
	if err != nil {
		return err
	}
	defer front.Close()
	if err := writes(ctx, front, fmt.Sprintf("/missed%d/", i), rc.missed, max(1, rc.missed)); err != nil {
		return err
	}
	if rc.wiped {
		if err := errors.Join(loser.Kill(), os.RemoveAll(loser.DataDir), loser.Start()); err != nil {
			return err
		}
	}
	// The loser's agent knows by now from the arbiter, or it never will before the heal.
	if err := sleepUntil(ctx, time.Now().Add(5*time.Second)); err != nil {
		return err
	}
	if err := c.Count(); err != nil {
		return err
	}
	from, to, err := c.Bytes(loser.Name)
	if err != nil {
		return err
	}
	if err := c.Heal("a", "b"); err != nil {
		return err
	}
	healed := time.Now()
	if _, err := c.WaitWhole(ctx, nil); err != nil {
		return err
	}
	v["whole"] = time.Since(healed).Seconds()
	from2, to2, err := c.Bytes(loser.Name)
	if err != nil {
		return err
	}
	v["link_bytes"] = float64(from2 - from + to2 - to)
	for name, way := range map[string][2]string{"to_loser": {survivor, loser.Name}, "from_loser": {loser.Name, survivor}} {
		n, err := c.Crossed(way[0], way[1])
		if err != nil {
			return err
		}
		v[name] = float64(n)
	}
	v["bytes"] = v["to_loser"] + v["from_loser"]
	st, err := c.Site(survivor).Status(ctx)
	if err != nil {
		return err
	}
	v["db"] = float64(st.DbSize)
	if err := sameCount(ctx, front, loser); err != nil {
		return err
	}
	notes, err := rejoinMethod(loser.AgentLog, loser.Trace, healed)
	if err != nil {
		return err
	}
	return s.Add(v, notes)
}

// survivorOf waits until a site leads alone and its member answers.
func survivorOf(ctx context.Context, c *lab.Cluster) (survivor string, err error) {
	err = lab.Retry(ctx, "wait for a survivor", func(ctx context.Context) error {
		for _, survivor = range lab.Sites {
			if h, err := c.Site(survivor).Health(ctx); err == nil && h.Role == "alone" {
				return c.Site(survivor).WaitServing(ctx)
			}
		}
		return errors.New("nobody leads alone")
	})
	return survivor, err
}

// sameCount compares how many keys the rejoined member's own data have with a linearizable read.
func sameCount(ctx context.Context, front *clientv3.Client, returned *lab.Site) error {
	back, err := returned.Client()
	if err != nil {
		return err
	}
	defer back.Close()
	want, err := front.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	got, err := back.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly(), clientv3.WithSerializable(), clientv3.WithRev(want.Header.Revision))
	if err != nil {
		return err
	}
	if got.Count != want.Count {
		return fmt.Errorf("the rejoined member has %d keys of %d", got.Count, want.Count)
	}
	return nil
}

// rejoinMethod returns how a member rejoined after since: what its agent says of the log ("kept",
// "empty"), and whether etcd received only entries or a snapshot of the database ("entries",
// "snapshot").
func rejoinMethod(log, trace string, since time.Time) (map[string]string, error) {
	notes := map[string]string{"log": "not said", "got": "entries"}
	err := eachLine(log, func(b []byte) {
		var l struct {
			TS  time.Time `json:"ts"`
			Msg string    `json:"msg"`
		}
		if json.Unmarshal(b, &l) == nil && !l.TS.Before(since) && l.Msg == "applied snapshot" {
			notes["got"] = "snapshot"
		}
	})
	err = errors.Join(err, eachLine(trace, func(b []byte) {
		var l lab.TraceLine
		if json.Unmarshal(b, &l) != nil || l.T.Before(since.Truncate(time.Millisecond)) || l.Keep == nil {
			return
		}
		notes["log"] = "empty"
		if *l.Keep {
			notes["log"] = "kept"
		}
	}))
	return notes, err
}

// locked is how long the last survivor read and appended under the locks, with its etcd stopped.
func locked(trace string, since time.Time) (seconds float64, err error) {
	var stopped time.Time
	err = eachLine(trace, func(b []byte) {
		var l lab.TraceLine
		switch {
		case json.Unmarshal(b, &l) != nil || l.T.Before(since):
		case l.Event == "stopped":
			stopped = l.T.Time
		case l.Event == "appended":
			seconds = l.T.Sub(stopped).Seconds()
		}
	})
	if err == nil && seconds == 0 {
		err = fmt.Errorf("%s has no append since the cut", trace)
	}
	return seconds, err
}

func eachLine(path string, do func([]byte)) (err error) {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sc := bufio.NewScanner(f)
	sc.Buffer(nil, 1<<22)
	for sc.Scan() {
		do(bytes.TrimSpace(sc.Bytes()))
	}
	return sc.Err()
}

// tableReturn is a row a case with the medians of each etcd, and then each cell.
func tableReturn(s Summary) string {
	cells := slices.DeleteFunc(s.Of("return-cost"), func(c Cell) bool {
		_, err := parseRejoinCase(c.Case) // a case of before has no row now
		return err != nil
	})
	var etcds, cases []string
	for _, c := range cells {
		if !slices.Contains(etcds, c.Etcd) {
			etcds = append(etcds, c.Etcd)
		}
		if !slices.Contains(cases, c.Case) {
			cases = append(cases, c.Case)
		}
	}
	slices.Sort(etcds)
	var b strings.Builder
	fmt.Fprintf(&b, "| Filled up to | Missed writes | Disk | etcd %s |\n|---|---|---|%s\n", strings.Join(etcds, " | etcd "), strings.Repeat("---|", len(etcds)))
	for _, name := range cases {
		rc, _ := parseRejoinCase(name)
		fmt.Fprintf(&b, "| %d MB | %d | %s |", rc.size, rc.missed, rc.disk())
		for _, v := range etcds {
			i := slices.IndexFunc(cells, func(c Cell) bool { return c.Case == name && c.Etcd == v })
			if i < 0 || cells[i].Runs == 0 {
				b.WriteString(" – |")
				continue
			}
			c := cells[i]
			fmt.Fprintf(&b, " %.2f MB, %.1f s, %s |", c.Values["bytes"].P50/1e6, c.Values["whole"].P50, strings.Join(frequent(c.Notes["got"]), " or "))
		}
		b.WriteString("\n")
	}
	b.WriteString("\nEach cell:\n\n| Database | Missed writes | Disk | etcd | Runs | Log | It got | Bytes between the members: median, max | of them to the returned one | All bytes on its link | Heal → whole: median, max | Cut → the survivor serves | of it under the locks |\n|---|---|---|---|---|---|---|---|---|---|---|---|---|\n")
	for _, c := range cells {
		rc, _ := parseRejoinCase(c.Case)
		v := c.Values
		fmt.Fprintf(&b, "| %.1f MB | %d | %s | %s | %s | %s | %s | %s | %s | %s | %s | %s | %s |\n", v["db"].P50/1e6, rc.missed, rc.disk(), c.Etcd, runs(c),
			tally(c.Notes["log"]), tally(c.Notes["got"]), megabytes(v["bytes"]), megabytes(v["to_loser"]), megabytes(v["link_bytes"]), seconds(v["whole"]),
			seconds(v["takeover"]), seconds(v["locked"]))
	}
	return b.String()
}

func (c rejoinCase) disk() string {
	if c.wiped {
		return "wiped"
	}
	return "kept"
}
