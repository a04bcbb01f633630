package lostwrites

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"twok/arbiter"
	"twok/internal/pair/bump"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// This file plays random histories of a pair without any server. The records are made by the
// agent's own functions. disk_test.go turns the result into directories.

const worldCluster = 0xc1

// logged is an entry of a log. Each write has a request ID of its own.
type logged struct {
	term, request uint64
	key, value    string // no key: an empty entry. No value: a delete
	token         failover.Token
	change        walsurgery.Change
	bump          *bump.Bump
	acknowledged  bool
}

func (e *logged) equals(other *logged) bool {
	return e.term == other.term && e.request == other.request &&
		e.change.Type == other.change.Type && e.change.NodeID == other.change.NodeID
}

// disk is the data of a member at some time.
type disk struct {
	site     int
	id, term uint64
	log      []*logged
}

func (d *disk) copy() *disk {
	return &disk{site: d.site, id: d.id, term: d.term, log: slices.Clone(d.log)}
}

func (d *disk) last() arbiter.Position {
	return arbiter.Position{Index: uint64(len(d.log)), Term: d.log[len(d.log)-1].term}
}

// members says for each member at the end of the log whether it is a voter.
func (d *disk) members() map[uint64]bool {
	m := map[uint64]bool{}
	for _, e := range d.log {
		switch {
		case e.change.NodeID == 0:
		case e.change.Type == walsurgery.RemoveNode:
			delete(m, e.change.NodeID)
		default:
			m[e.change.NodeID] = e.change.Type == walsurgery.AddNode
		}
	}
	return m
}

func (d *disk) isAlone() bool {
	for id, votes := range d.members() {
		if votes != (id == d.id) {
			return false
		}
	}
	return d.members()[d.id]
}

func (d *disk) data() failover.Data {
	return failover.Data{Member: d.id, Last: d.last(), Term: d.term,
		Confs: failover.Confs{Last: d.members()[d.id]}}
}

// shared is the number of entries that two logs have in common.
func (d *disk) shared(other *disk) int {
	n := 0
	for n < min(len(d.log), len(other.log)) && d.log[n].equals(other.log[n]) {
		n++
	}
	return n
}

// world is a pair with its record. The leader's log is the cluster's history.
type world struct {
	rnd           *rand.Rand
	rec           arbiter.Record
	leader, other *disk
	copies        []*disk // to which a disk may be rolled back
	asides        []*disk
	unanswered    []*logged // writes that their clients may send again
	forced        int
	counter       uint64
	story         []string
}

func newWorld(seed uint64) *world {
	w := &world{rnd: rand.New(rand.NewPCG(seed, 2)), counter: 0x100,
		leader: &disk{site: 0, id: 0xa, term: 1}, other: &disk{site: 1, id: 0xb}}
	w.rec = failover.Create(recordID, worldCluster, w.stamp())
	w.change(w.leader, walsurgery.AddNode, 0xa)
	w.change(w.leader, walsurgery.AddNode, 0xb)
	w.elect(w.leader)
	w.write(w.leader, true)
	w.becomeWhole()
	return w
}

func (w *world) tell(format string, d *disk) {
	w.story = append(w.story, fmt.Sprintf(format+" at %v", d.id, d.last()))
}

func (w *world) unique() uint64 {
	w.counter++
	return w.counter
}

func (w *world) stamp() failover.Stamp { return failover.Stamp{Nonce: fmt.Sprint(w.unique())} }

func (w *world) oneIn(n int) bool { return w.rnd.IntN(n) == 0 }

func (w *world) add(d *disk, e logged) *logged {
	e.term = d.term
	d.log = append(d.log, &e)
	return &e
}

func (w *world) change(d *disk, what walsurgery.ChangeType, id uint64) {
	w.add(d, logged{change: walsurgery.Change{Type: what, NodeID: id}})
}

func (w *world) elect(d *disk) {
	d.term++
	w.add(d, logged{})
}

// write adds some writes: to new keys and old ones, deletes, and those that a client sends again.
func (w *world) write(d *disk, acknowledged bool) {
	for range 1 + w.rnd.IntN(8) {
		id := w.unique()
		e := logged{request: id, key: fmt.Sprint("k", w.rnd.IntN(12)), value: fmt.Sprint("v", id),
			acknowledged: acknowledged}
		switch {
		case acknowledged && len(w.unanswered) > 0 && w.oneIn(2):
			e.key = w.unanswered[0].key
			e.value = w.unanswered[0].value
			w.unanswered = w.unanswered[1:]
		case w.oneIn(4):
			e.value = ""
		case w.oneIn(2):
			e.key = fmt.Sprint("new", id)
		}
		added := w.add(d, e)
		if !acknowledged {
			w.unanswered = append(w.unanswered, added)
		}
	}
}

func (w *world) replicate() {
	w.other.log = slices.Clone(w.leader.log)
	w.other.term = w.leader.term
}

func (w *world) becomeWhole() {
	a, b := w.leader.id, w.other.id
	w.add(w.leader, logged{request: w.unique(), token: failover.Token{Present: true,
		RecordID: recordID, Generation: w.rec.Generation, Cluster: worldCluster,
		Members: [2]uint64{min(a, b), max(a, b)}, Term: w.leader.term}})
	w.replicate()
	w.rec = failover.NoteWhole(w.rec, a, b, w.leader.last().Index, w.stamp())
}

func (w *world) swap() { w.leader, w.other = w.other, w.leader }

func (w *world) mayCopy(d *disk) {
	if w.oneIn(3) {
		w.copies = append(w.copies, d.copy())
	}
}

// serveTogether ends with a partition, perhaps with writes in flight. Either member is then the
// one that goes on.
func (w *world) serveTogether() {
	for {
		w.write(w.leader, true)
		w.replicate()
		if w.oneIn(2) {
			w.write(w.leader, false)
		}
		w.mayCopy(w.leader)
		w.mayCopy(w.other)
		if w.oneIn(2) {
			break
		}
		if len(w.leader.log) == len(w.other.log) && w.oneIn(2) {
			w.swap()
		}
		w.elect(w.leader)
		w.becomeWhole()
	}
	if w.oneIn(2) {
		w.swap()
	}
}

func (w *world) serveAlone(d *disk) {
	for range 1 + w.rnd.IntN(2) {
		w.elect(d)
		w.write(d, true)
		w.mayCopy(d)
	}
}

// leaveAlone is the append of a claim.
func (w *world) leaveAlone(d *disk, term uint64) {
	d.term = term
	end := len(d.log)
	var ids []uint64
	for id := range d.members() {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		if id != d.id {
			w.change(d, walsurgery.RemoveNode, id)
		}
	}
	if !d.members()[d.id] {
		w.change(d, walsurgery.AddNode, d.id)
	}
	if len(d.log) == end {
		w.add(d, logged{})
	}
}

// claimInVain is a claim that is not appended. The pair goes on for a while, without a new token.
func (w *world) claimInVain() {
	w.tell("the claim of %x is not appended", w.leader)
	w.rec = failover.Claim(w.rec, w.leader.data(), "", w.stamp())
	if len(w.leader.log) < len(w.other.log) {
		return
	}
	w.elect(w.leader)
	w.write(w.leader, true)
	w.replicate()
}

func (w *world) takeOver() {
	w.tell("%x takes over", w.leader)
	w.rec = failover.Claim(w.rec, w.leader.data(), "", w.stamp())
	w.leaveAlone(w.leader, w.rec.Fork.Term)
	w.serveAlone(w.leader)
}

// drain removes the other member through Raft, some writes after the claim.
func (w *world) drain() {
	w.tell("%x drains the other member", w.leader)
	if len(w.leader.log) < len(w.other.log) {
		w.swap()
	}
	w.elect(w.leader)
	w.rec = failover.DrainClaim(w.rec, arbiter.Member{ID: w.leader.id}, w.leader.last(), w.stamp())
	w.write(w.leader, true)
	w.change(w.leader, walsurgery.RemoveNode, w.other.id)
	w.replicate()
	w.write(w.leader, true)
	w.rec = failover.Undrain(w.rec, w.stamp())
}

// force makes the history of d the cluster's. d takes the place of its site's disk.
func (w *world) force(d *disk) {
	w.tell("%x is forced", d)
	w.forced++
	if d.site != w.leader.site {
		w.swap()
	}
	if w.leader != d {
		w.asides = append(w.asides, w.leader)
	}
	w.leader = d
	w.rec = failover.Force(w.rec, arbiter.Member{ID: d.id}, "test", "", w.stamp())
	w.rec = failover.ForcedClaim(w.rec, d.data(), w.unique(), w.stamp())
	d.id = w.rec.Survivor.ID
	w.leaveAlone(d, w.rec.Fork.Term)
	keys := keySpaceOf(d.log)
	d.log[len(d.log)-1].bump = &bump.Bump{From: keys.revision,
		To:    keys.revision%bump.Stride + int64(w.rec.Generation)*bump.Stride,
		Index: d.last().Index, Term: d.term}
	w.serveAlone(d)
}

// rolledBack returns an older disk. If its member was alone then, it may serve again.
func (w *world) rolledBack() *disk {
	d := w.copies[w.rnd.IntN(len(w.copies))].copy()
	w.tell("%x is rolled back", d)
	if d.isAlone() && w.oneIn(2) {
		w.serveAlone(d)
	}
	return d
}

func (w *world) addLearner() {
	w.asides = append(w.asides, w.other)
	w.other = &disk{site: w.other.site, id: w.unique()}
	w.change(w.leader, walsurgery.AddLearner, w.other.id)
	w.write(w.leader, true)
	w.replicate()
	w.write(w.leader, true)
}

func (w *world) rejoin() {
	w.addLearner()
	if w.forced < 3 && w.oneIn(8) {
		w.force(w.other)
		w.addLearner()
	}
	w.change(w.leader, walsurgery.AddNode, w.other.id)
	w.becomeWhole()
	w.tell("%x has rejoined", w.other)
}

// incident begins and ends with a whole pair.
func (w *world) incident() {
	w.serveTogether()
	whole := w.rec
	if w.oneIn(8) {
		w.claimInVain()
	}
	switch w.rnd.IntN(10) {
	case 0:
		w.drain()
	case 1:
		w.takeOver()
		w.tell("the store forgets the claim of %x", w.leader)
		w.rec = whole
		w.swap()
		w.takeOver()
	case 2:
		follows := len(w.other.log) < len(w.leader.log)
		w.takeOver()
		w.tell("%x writes as if it were the only voter", w.other)
		if follows || w.oneIn(2) {
			w.elect(w.other)
		}
		w.write(w.other, true)
	case 3:
		if w.forced == 3 {
			w.takeOver()
			break
		}
		w.tell("both members get --force-new-cluster, and %x is kept", w.leader)
		for _, d := range []*disk{w.leader, w.other} {
			w.leaveAlone(d, d.term)
			w.serveAlone(d)
		}
		w.force(w.leader)
	case 4:
		w.claimInVain()
		if len(w.leader.log) < len(w.other.log) {
			w.swap()
		}
		w.elect(w.leader)
		w.write(w.leader, true)
		w.becomeWhole()
		return
	default:
		w.takeOver()
	}
	for w.forced < 3 && w.oneIn(2) {
		if len(w.copies) > 0 && w.oneIn(2) {
			w.force(w.rolledBack())
		} else {
			w.force(w.other)
		}
	}
	w.rejoin()
}
