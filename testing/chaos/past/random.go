package past

import (
	"math/rand/v2"
	"slices"

	"twok/testing/lab"
)

// Random draws a life that ends on the release line final.
func Random(rng *rand.Rand, final string) Plan {
	last := slices.Index(lab.Minors, final)
	// Most lives begin on the oldest line, because upgrades leave the most behind.
	first := pick(rng, []int{0, 0, rng.IntN(last + 1)})
	d := &draft{rng: rng, Plan: Plan{Minor: lab.Minors[first]}}
	d.Founders = pick(rng, [][]string{
		{"a"}, {"a"}, {"a"}, {"b"}, {"b"}, {"c"}, {"a", "b"}, {"a", "b", "c"},
	})
	d.tunes = d.oneIn(3)
	d.replaces = d.oneIn(3)
	if d.tunes {
		d.SnapshotCount = pick(rng, []int{0, 40})
	}
	d.roster = newRoster(d.Founders)
	// Many pairs began as a cluster of three, which kubeadm grows from one member.
	if !d.oneIn(3) {
		d.growToThree()
	}
	d.wander()
	for _, minor := range lab.Minors[first+1 : last+1] {
		d.upgrade(minor)
		d.wander()
	}
	d.becomePair()
	// What a start has written into a snapshot takes effect at the next one.
	d.restartSome()
	if !d.agents {
		d.add(Step{Kind: InstallAgents})
	}
	d.restartSome()
	return d.Plan
}

// draft is a plan that is being drawn.
type draft struct {
	Plan
	roster
	rng *rand.Rand

	// Frequent snapshots and new disks wipe out what earlier steps have left. So only some lives have
	// them, and in the others old mistakes survive to the end.
	tunes    bool // --snapshot-count is set and changed
	replaces bool // a and b may be removed and added again
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

func (d *draft) oneIn(n int) bool { return d.rng.IntN(n) == 0 }

func (d *draft) add(s Step) {
	d.Steps = append(d.Steps, s)
	d.roster = d.after(s)
}

// wander adds what happens on one release line.
func (d *draft) wander() {
	moves := []func(){
		d.grow, d.grow, d.shrink, d.shrink, d.restartOne, d.restartOne, d.restartSome,
		d.moveLeader, d.toggleAgents, d.toggleAgents,
	}
	for range d.rng.IntN(6) {
		pick(d.rng, moves)()
	}
}

// write adds what clients may write between two changes of members.
func (d *draft) write() {
	switch d.rng.IntN(5) {
	case 0, 1, 2:
		d.add(ballast)
	case 3:
		d.add(Step{Kind: Write, Keys: 30 + d.rng.IntN(90), Size: 20})
	}
}

// grow adds a member, those of the pair first. A learner may stay one for some steps.
func (d *draft) grow() {
	absent := slices.DeleteFunc(slices.Concat(lab.Sites[:], FurtherSites), d.has)
	if len(absent) == 0 {
		return
	}
	d.join(absent[0])
	if !d.oneIn(4) {
		d.promote()
	}
}

func (d *draft) growToThree() {
	for len(d.members()) < 3 {
		d.grow()
	}
}

func (d *draft) join(site string) {
	d.promote()
	d.write()
	d.add(Step{Kind: pick(d.rng, []Kind{AddVoter, AddLearner, AddLearner}), Site: site})
}

func (d *draft) promote() {
	if d.learner == "" {
		return
	}
	d.write()
	d.add(Step{Kind: Promote, Site: d.learner})
}

func (d *draft) shrink() {
	removable := slices.DeleteFunc(d.members(), func(site string) bool {
		stays := isOfPair(site) && (d.bound || !d.replaces)
		return stays || slices.Equal(d.voters, []string{site})
	})
	if len(removable) > 0 {
		d.write()
		d.add(Step{Kind: Remove, Site: pick(d.rng, removable)})
	}
}

func (d *draft) restart(site string) {
	s := Step{Kind: Restart, Site: site, Kill: d.oneIn(3)}
	if d.tunes {
		s.SnapshotCount = pick(d.rng, []int{0, 5, 40, usualSnapshotCount})
	}
	d.add(s)
}

func (d *draft) restartOne() { d.restart(pick(d.rng, d.members())) }

func (d *draft) restartSome() {
	for _, site := range d.voters {
		if !d.oneIn(3) {
			d.restart(site)
		}
	}
}

func (d *draft) moveLeader() {
	if len(d.voters) > 1 {
		d.add(Step{Kind: Lead, Site: pick(d.rng, d.voters)})
	}
}

func (d *draft) toggleAgents() {
	switch {
	case d.agents:
		d.add(Step{Kind: RemoveAgents})
	case d.isPair():
		d.add(Step{Kind: InstallAgents})
	}
}

// upgrade is a rolling one. Operators often restart members soon after, to change their flags.
func (d *draft) upgrade(minor string) {
	d.promote()
	count := 0
	if d.Minor == "3.5" && minor == "3.7" {
		d.snapshotAll()
		count = usualSnapshotCount
	}
	for _, i := range d.rng.Perm(len(d.voters)) {
		d.add(Step{Kind: Upgrade, Site: d.voters[i], Minor: minor, SnapshotCount: count})
	}
	d.restartSome()
}

// usualSnapshotCount is the default of 3.6 and 3.7.
const usualSnapshotCount = 10_000

// snapshotAll makes each member take a snapshot, as weeks of writes do between two upgrades. etcd
// 3.7 panics if it has to replay the requests of the v2 API that 3.5 writes for itself.
func (d *draft) snapshotAll() {
	const count = 40
	for _, site := range d.voters {
		d.add(Step{Kind: Restart, Site: site, SnapshotCount: count})
	}
	d.add(Step{Kind: Write, Keys: count + 10, Size: 20})
}

func (d *draft) becomePair() {
	for _, site := range lab.Sites {
		if !d.has(site) {
			d.join(site)
		}
	}
	d.promote()
	for _, site := range FurtherSites {
		if d.has(site) {
			d.write()
			d.add(Step{Kind: Remove, Site: site})
		}
	}
}
