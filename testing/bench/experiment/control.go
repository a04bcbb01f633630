package experiment

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
)

const (
	sickFor = 45 * time.Second
	// A time between two writes counts as one without writes from this length on.
	leastGap   = time.Second
	clientSite = "w"
)

// sickness is a fault at the leader's site, at the follower's, or at both.
type sickness struct {
	name    string
	ailment cluster.Ailment
	setUp   cluster.Options // the links and the arbiter that the ailment needs
}

func sicknesses() []sickness {
	const seed = 1
	near := cluster.Options{}
	cities := cluster.Options{Links: "cities"}
	thin := cluster.Options{Links: "thin"}
	bloated := cluster.Options{Links: "bloated"}
	uneven := cluster.Options{Lies: true}
	sync2s := cluster.SlowSyncs(2 * time.Second)
	return []sickness{
		{"sync150ms-follower", cluster.SlowSyncs(150 * time.Millisecond), near},
		{"sync500ms-both", cluster.SlowSyncs(500 * time.Millisecond), near},
		{"sync2s-leader", sync2s, near},
		{"sync2s-follower", sync2s, near},
		{"sync2s+uneven-follower", cluster.Together(sync2s, cluster.UnevenArbiter), uneven},
		{"starved-leader", cluster.Starved(seed), near},
		{"starved-follower", cluster.Starved(seed), near},
		{"starved-both", cluster.Starved(seed), near},
		{"card20-leader", cluster.LossySite(network.Loss20), cities},
		{"card40-leader", cluster.LossySite(network.Loss40), cities},
		{"card20-follower", cluster.LossySite(network.Loss20), cities},
		{"card20-both", cluster.LossySite(network.Loss20), cities},
		{"link20-both", cluster.LossyLink(network.Loss20), cities},
		// Ordinary conditions, in which only a reboot may cost a takeover or the protection.
		{"stall2s-leader", cluster.Stalls(2 * time.Second), cities},
		{"stall2s-follower", cluster.Stalls(2 * time.Second), cities},
		{"cut2s-follower", cluster.Cuts(2 * time.Second), cities},
		{"full-leader", cluster.FullLink(8), thin},
		{"full-both", cluster.FullLink(8), thin},
		{"queue-leader", cluster.FullLink(1), bloated},
		{"queue-follower", cluster.FullLink(1), bloated},
		{"queue+reboot-follower", cluster.Together(cluster.FullLink(1), reboot), bloated},
		{"uneven-both", cluster.UnevenArbiter, uneven},
		{"busy-both", cluster.BusyCPUs, near},
		{"busy+reboot-follower", cluster.Together(cluster.BusyCPUs, cluster.BusyCPUs, reboot), near},
	}
}

// reboot kills a site when another ailment has taken hold, for long enough to cost a takeover.
func reboot(ctx context.Context, c *cluster.Cluster, site string) error {
	if err := sleepUntil(ctx, time.Now().Add(5*time.Second)); err != nil {
		return err
	}
	if err := c.Site(site).Kill(); err != nil {
		return err
	}
	if err := sleepUntil(ctx, time.Now().Add(8*time.Second)); err != nil {
		return err
	}
	return c.Site(site).Start()
}

var controlSystems = []string{"plain", "three", "released", "twok"}

// control plays each sickness with and without twok.
func control() Experiment {
	e := Experiment{
		Name:       "control",
		About:      "a member is sick but alive: a plain pair, three members, the last release and this commit",
		Namespaces: true,
		Programs:   []Program{Twok, Released},
		Run:        runControl,
		Table:      tableControl,
	}
	for _, s := range sicknesses() {
		for _, system := range controlSystems {
			e.Cases = append(e.Cases, s.name+"-"+system)
		}
	}
	return e
}

func runControl(ctx context.Context, s *Session, _ int) error {
	all := sicknesses()
	sick := all[slices.IndexFunc(all, func(x sickness) bool { return strings.HasPrefix(s.Case, x.name) })]
	o := sick.setUp
	o.TLS = true
	o.Sites = []string{clientSite}
	switch strings.TrimPrefix(s.Case, sick.name+"-") {
	case "three":
		o.Members = 3
	case "released":
		o.Twok = s.Program(Released)
		o.AgentFlags = []string{"--claim-after", "5s"} // as its installer chose
	case "twok":
		o.AgentFlags = shipped
	}
	if o.AgentFlags != nil {
		o.Mode = "supervise"
		o.AgentFlags = slices.Concat(o.AgentFlags, agentDefaults, []string{"--hold-down", "5s"})
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	return s.withCluster(ctx, o, false, func(c *cluster.Cluster, _ string) error {
		values, err := sick.play(ctx, c)
		if err != nil {
			return err
		}
		return s.Add(values, nil)
	})
}

func (s sickness) sites(leader string) []string {
	_, role, _ := strings.Cut(s.name, "-")
	return map[string][]string{"leader": {leader}, "follower": {lab.Other(leader)}, "both": lab.Sites[:]}[role]
}

// play measures from the beginning of the fault until all members vote again.
func (s sickness) play(ctx context.Context, c *cluster.Cluster) (map[string]float64, error) {
	leader, err := leaderInACity(ctx, c)
	if err != nil {
		return nil, err
	}
	acks := ackClock{last: time.Now()}
	writers, err := writeToEach(c, acks.add)
	for _, w := range writers {
		defer w.Stop()
	}
	if err := errors.Join(err, sleepUntil(ctx, time.Now().Add(2*time.Second))); err != nil {
		return nil, err
	}
	before, _ := acks.read()
	cure := c.Sicken(ctx, s.ailment, s.sites(leader)...)
	unarmed, err := timeUnarmed(ctx, c, time.Now().Add(sickFor))
	during, _ := acks.read()
	if err := errors.Join(err, cure()); err != nil {
		return nil, err
	}
	v := map[string]float64{"rate": float64(during-before) / sickFor.Seconds()}
	if c.Options.Mode != "bare" {
		v["unarmed"] = unarmed.Seconds()
		if err := countTakeovers(ctx, c, s.sites(leader), v); err != nil {
			return nil, err
		}
	}
	for _, w := range writers {
		select {
		case <-w.NextAck():
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for a write at each member: %w", ctx.Err())
		}
	}
	_, without := acks.read()
	v["without_writes"] = without.Seconds()
	for _, w := range writers {
		w.Stop()
	}
	for _, w := range writers {
		if err := (&gapWriter{Writer: w}).audit(ctx, c, v); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// timeUnarmed waits until end, and returns for how long an agent has not said that it is armed.
func timeUnarmed(ctx context.Context, c *cluster.Cluster, end time.Time) (time.Duration, error) {
	if c.Options.Mode == "bare" {
		return 0, sleepUntil(ctx, end)
	}
	isUnarmed := func(site string) bool {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		h, err := c.Site(site).Health(ctx)
		return err != nil || !h.Armed // an agent that is down protects nothing
	}
	var unarmed time.Duration
	for last := time.Now(); last.Before(end); last = time.Now() {
		if err := sleepUntil(ctx, last.Add(100*time.Millisecond)); err != nil {
			return 0, err
		}
		if slices.ContainsFunc(lab.Sites[:], isUnarmed) {
			unarmed += time.Since(last)
		}
	}
	return unarmed, nil
}

// writeToEach starts two clients for each member, at a third place.
func writeToEach(c *cluster.Cluster, onAck func(string, int64)) (writers []*lab.Writer, err error) {
	tls, err := c.TLS().Client()
	if err != nil {
		return nil, err
	}
	for _, site := range c.Members() {
		w, err := lab.StartWriter(lab.WriterConfig{Endpoints: []string{c.Site(site).ClientURL},
			Dial: c.From(clientSite), TLS: tls, Clients: 2, Deadline: 5 * time.Second,
			Prefix: "/" + site + "/", Put: pacedPut, OnAck: onAck})
		if err != nil {
			return writers, err
		}
		writers = append(writers, w)
	}
	return writers, nil
}

func countTakeovers(ctx context.Context, c *cluster.Cluster, sick []string, v map[string]float64) error {
	rec, err := c.WaitWhole(ctx, nil)
	if err != nil {
		return err
	}
	claims, err := c.Claims()
	v["takeovers"] = float64(rec.Generation - 1)
	for _, claim := range claims {
		if claim.Won && slices.Equal(sick, []string{claim.Site}) {
			v["sick_won"]++
		}
	}
	return err
}

// ackClock adds up the times in which no member has acknowledged a write.
type ackClock struct {
	mu      sync.Mutex
	last    time.Time
	count   int
	without time.Duration
}

func (a *ackClock) add(string, int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if gap := time.Since(a.last); gap >= leastGap {
		a.without += gap
	}
	a.last = time.Now()
	a.count++
}

func (a *ackClock) read() (count int, without time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.count, a.without
}

// tableControl has the means of all runs, on any line of etcd.
func tableControl(s Summary) string {
	table := "| Fault | Plain pair | Three members | Last release | This commit |\n|---|---|---|---|---|\n"
	for _, sick := range sicknesses() {
		table += "| " + sick.name
		for _, system := range controlSystems {
			table += " | " + controlCell(s, sick.name+"-"+system)
		}
		table += " |\n"
	}
	return table
}

func controlCell(s Summary, name string) string {
	sum, n, failed := map[string]float64{}, 0.0, 0
	for _, c := range s.Of("control") {
		if c.Case != name {
			continue
		}
		n += float64(c.Values["rate"].N)
		failed += c.Failed
		for key, d := range c.Values {
			sum[key] += d.Sum
		}
	}
	text := "–"
	if n > 0 {
		text = fmt.Sprintf("%.0f s, %.0f/s", sum["without_writes"]/n, sum["rate"]/n)
	}
	if sum["takeovers"] > 0 {
		text += fmt.Sprintf(", %.2g ×", sum["takeovers"]/n)
	}
	if sum["unarmed"] > 0 {
		text += fmt.Sprintf(", unarmed for %.1f s", sum["unarmed"]/n)
	}
	if sum["sick_won"] > 0 {
		text += fmt.Sprintf(", the sick site won %.0f of %.0f", sum["sick_won"], sum["takeovers"])
	}
	if failed > 0 {
		text += fmt.Sprintf(" (%d failed)", failed)
	}
	return text
}
