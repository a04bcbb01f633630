package sim

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

const clusterID = 0xc1

var urls = [3]string{"http://a", "http://b", "http://c"}

// Off switches rules off, one by one, to show that the checks notice. The switches
// work on what the shell does or on the data as the core is shown them; the core
// itself has none.
type Off struct {
	A0           bool // the commit index is not made durable with the entries that need it
	TokenApplied bool // P4 a, P14: the promotion itself counts as the token
	TokenAnyone  bool // P14: any member's agent writes the token, after one linearizable list through its own member
	TokenRedial  bool // P14: the transaction is sent to whatever etcd runs by then; and P4: its entry's term is not looked at
	Port         bool // A0: the client port opens before the own publication was applied
	Pair         bool // P5: only "am I a voter of the last configuration"
	Past         bool // P5: a third voter that came and went after the token was written does not matter
	Votes        bool // P5: a learner's changed peer URLs do not matter
	Swap         bool // P1, A1: the register takes every swap, whatever was read
	KeepLog      bool // P13: a loser always keeps its log
	Sync         bool // A2: what etcd syncs is not durable
	NextTerm     bool // P8: the append is made in the term that the log has already
	ForceTerm    bool // P18: a forced append in the next term, as any other
	KeepForced   bool // P13: a forced claim in the history is like any other
	InPlace      bool // P18: a forced append is made in the log itself, where a kill can cut it short
	OrderSwap    bool // P18, P7: one appends on the order, and swaps afterwards
	VoidOrder    bool // P18: an order counts although the pair was whole under it
	Copy         bool // P16: a claim by a copy counts as the member's own
	Fence        bool // P16: a lone survivor does not look at a record that names somebody else
	Flapping     bool // P26: outages do not add up
	Blind        bool // P22: an etcd that cannot be seen counts as one without a leader
	ReadBack     bool // P1: a claim that the store is said to have taken counts as shown
	Applying     bool // P7: a survivor that applies its log is an etcd without a leader like any other
	Evidence     bool // P34: a claim needs no note of the other member
	Absent       bool // P34's assumption: etcd starts on a stale snapshot while its agent is away
	Unsafe       bool // A0: --force-new-cluster does not keep the agent from restarting etcd

	Move      bool // P3: a move copies the record to the new store
	Symptoms  bool // P12, P20: the agents do not notice a sick site or a lossy link
	Rehearsal bool // P35: a member is armed without a look at its data
	BeginAnew bool // P13: a learner keeps data on which its etcd does not start
	Exposure  bool // P33: a log from which a replay may write a stale snapshot counts as right
	Losses    bool // P36: only a member that is alone by its log is reported
	Start     bool // P38: a lone member's etcd starts without the record, and no fence is on the disk
	Rival     bool // P37: a lone leader does not look whether the other member leads too

	Live LiveOff
}

// config is what a schedule draws once.
type config struct {
	v37       bool // restarts as etcd 3.7 does, else as 3.6
	election  int
	snapCount uint64
	catchUp   uint64
	loss      int // per thousand
	dup       int // per thousand
	reorder   int // per thousand
	maxDelay  int
	hold      bool // hold-down
	eager     bool // claim-after is below the election timeout
	renew     bool // the token is written again now and then
}

type site struct {
	startCheck
	joins bool // its etcd is told to join a cluster that exists

	w     *world
	i     int
	name  string
	disk  *disk
	aside *disk // what the last rejoin has set aside
	n     *node

	startAt     int  // the supervisor starts etcd then
	away        bool // the machine is off
	cannotStart bool // its etcd cannot start
	rate        int  // percent of the world's ticks
	phase       int  // percent of a tick that the clock has gathered
	jump        int  // ticks that the clock is ahead by
	pausedTo    int  // until this tick etcd is frozen
	slowDisk    int  // until this tick WAL writes are slow
	slowApply   int  // until this tick etcd applies nothing new
	applySingly int  // until this tick it applies one entry at a time
	noCommit    int  // until this tick it commits no batch to the database
	crashAfter  int  // etcd dies after so many steps of its raft routine; zero: never
	trap        int  // a promotion is appended here: the apply lags from then on, for so many ticks
	trapCrash   int  // at a promotion here, crashAfter gets this value
	trapToken   int  // the agent is about to send its token: etcd is killed, its apply lags from then on
	slowStart   int  // after each start etcd applies nothing for so many ticks
	unsafeTo    int  // until this tick its command has --force-new-cluster
	weight      int  // --weight
	report      report

	routine
	sickness
	staleness

	a *agent // nil at the third site
}

type envelope struct {
	from, to int // sites
	due      int
	m        *raftpb.Message
	db       *db
	inc      uint32 // of the sender
	hist     int    // its history
}

type world struct {
	cfg   config
	off   Off
	r     *rand.Rand
	now   int
	sites [3]*site
	net   []envelope
	local []localMessage
	cut   [3][3]bool
	slow  [3]int // per pair (sum of the sites - 1): the streams are in TCP backoff until then
	drop  map[raftpb.MessageType]int

	reg        register
	relocation relocation

	payloads []payload
	refused  map[uint64]bool                // transactions whose comparison failed
	changes  map[string]failover.ConfChange // of changeOf, by the entry's data
	reads    uint64
	incs     uint32
	nonce    uint64
	stamps   int64

	histories  []*history
	match      map[arbiter.Position]uint64 // every entry that was ever written to any log; nil: no forced claims
	tokens     map[uint64]tokenAt          // P18: where the first token of a generation was applied
	joins      int                         // forced appends by a removed member
	lostWrites int                         // acknowledged writes that are not of the history that goes on
	ops        []*op
	seq        int64
	third      uint64
	armedTrial bool // the same as soon as both members are armed (rehearse.go)
	trial      bool // the run ends with the loss of a site (armed.go)
	campaigns  bool // survivors campaign at once, as internal/pair/agent makes them

	replaced  []uint64 // members whose disks are gone
	stranded  bool     // one of them went while the other member could not go on alone
	free      []*job
	noClients bool // no clients

	// meddled says that a person has removed a member or copied a disk. Then a member may lead alone
	// and be overridden, although the store is sound.
	meddled bool
	// broken says that the schedule breaks an assumption. Only the report of the loss is checked then.
	broken bool

	copies []diskCopy
	copied int // claims that copies made while the pair was whole

	announces bool // the service manager announces each start of etcd (P27)

	stepDowns     int // that an etcd has saved
	liveTakeovers int // live appends that were completed

	undrains bool // somebody waits to take a drain back
	onLoss   bool // the agents have --on-loss stop
	handed   int  // hand-overs that ended with the removal
	resets   int  // rejoins from an empty log
	undone   int  // appends that were taken back
	drained  int  // drains that were claimed, and taken back

	rivalTicks int // for which two lone leaders and their agents have seen each other

	tally tally

	violations []string
	cover      *coverage
	log        func(format string, args ...any)
}

func (w *world) violation(format string, args ...any) {
	if !w.broken {
		w.fail(format, args...)
	}
}

func (w *world) fail(format string, args ...any) {
	v := fmt.Sprintf("t%d: ", w.now) + fmt.Sprintf(format, args...)
	if len(w.violations) < 4 {
		w.violations = append(w.violations, v)
	}
	w.logf("VIOLATION %s", v)
}

func (w *world) logf(format string, args ...any) {
	if w.log != nil {
		w.log("%4d "+format, append([]any{w.now}, args...)...)
	}
}

// guard runs raft code: a panic there is the process's end. It is a violation, unless etcd was
// started on a stale snapshot that no agent has repaired.
func (w *world) guard(s *site, f func()) {
	defer func() {
		if p := recover(); p != nil {
			if _, mine := p.(runtime.Error); mine { // a nil dereference and such: ours
				panic(p)
			}
			if s.n != nil && s.n.foreseen.wrong && fmt.Sprint(p) == "removed all voters" {
				w.logf("%s: etcd panics, as a 3.6 with other voters does: %v", s.name, p)
				s.crash(0)
				return
			}
			w.violation("%s: etcd panics: %v", s.name, p)
			s.n = nil
			s.away = true
		}
	}()
	f()
}

func (w *world) addPayload(p payload) uint64 {
	w.payloads = append(w.payloads, p)
	return uint64(len(w.payloads) - 1)
}

// siteOf finds a site by any URL that it ever had, because a member that has moved still opens the
// streams itself. Only snapshots need the present URL.
func (w *world) siteOf(url string) int {
	first, _, _ := strings.Cut(url, ".")
	return slices.Index(urls[:], first)
}

// reach says whether a call from one site to the other's etcd gets there and back.
func (w *world) reach(from, to int) bool {
	return from == to || (!w.cut[from][to] && !w.cut[to][from])
}

func (s *site) running() bool { return s.n != nil && s.pausedTo <= s.w.now }

// send puts a raft message on its way.
func (w *world) send(n *node, m *raftpb.Message, state *db) {
	from, to := n.s.i, n.peer(m.GetTo())
	lost := to < 0 || to == from || w.sites[to] == nil || w.cut[from][to] || w.slow[from+to-1] > w.now ||
		(w.cfg.loss > 0 && w.r.IntN(1000) < w.cfg.loss) || w.drop[m.GetType()] > w.now ||
		m.GetType() == raftpb.MsgSnap && w.sites[to].movedIn(n.state.members, m.GetTo())
	if lost {
		if m.GetType() == raftpb.MsgSnap {
			n.rn.ReportSnapshot(m.GetTo(), raft.SnapshotFailure)
		}
		if w.r.IntN(2) == 0 {
			n.rn.ReportUnreachable(m.GetTo())
		}
		return
	}
	l := envelope{from: from, to: to, due: w.now, m: m, db: state, inc: n.inc, hist: n.s.disk.hist}
	if w.cfg.maxDelay > 0 && w.r.IntN(4) == 0 {
		l.due += w.r.IntN(w.cfg.maxDelay + 1)
	}
	w.net = append(w.net, l)
	if w.cfg.dup > 0 && m.GetType() != raftpb.MsgProp && w.r.IntN(1000) < w.cfg.dup {
		l.due += 1 + w.r.IntN(6) // a proposal is never sent twice: it would be applied twice
		w.net = append(w.net, l)
	}
}

// deliver hands over what is due, for a few rounds, since answers come at once.
func (w *world) deliver() {
	for range 6 {
		any := false
		batch := w.net
		w.net = nil
		for i, l := range batch {
			if w.cfg.reorder > 0 && i+1 < len(batch) && w.r.IntN(1000) < w.cfg.reorder {
				batch[i+1], l = l, batch[i+1]
			}
			if l.due > w.now {
				w.net = append(w.net, l)
				continue
			}
			any = w.arrive(l) || any
		}
		if !any {
			return
		}
		for _, s := range w.sites {
			w.pump(s)
		}
	}
}

func (w *world) pump(s *site) {
	if s != nil && s.running() {
		w.guard(s, s.n.pump)
	}
}

// arrive delivers one message; false: it stays, or it went nowhere. The sender of a
// snapshot always learns how that ended (rafthttp: snapshotSender).
func (w *world) arrive(l envelope) bool {
	before := len(w.net)
	ok := w.receive(l)
	if n := w.sites[l.from].n; l.db != nil && n != nil && n.inc == l.inc && len(w.net) == before {
		status := raft.SnapshotFailure
		if ok && w.reach(l.from, l.to) {
			status = raft.SnapshotFinish
		}
		n.rn.ReportSnapshot(l.m.GetTo(), status)
	}
	return ok
}

func (w *world) receive(l envelope) bool {
	s, from := w.sites[l.to], w.sites[l.from]
	if w.cut[l.from][l.to] {
		// The connection stalls; what it holds comes later or is lost with it.
		if w.r.IntN(3) == 0 {
			l.due = w.now + 1 + w.r.IntN(8)
			w.net = append(w.net, l)
		}
		return false
	}
	if s == nil || s.n == nil {
		return false
	}
	if s.pausedTo > w.now {
		l.due = s.pausedTo
		w.net = append(w.net, l)
		return false
	}
	n := s.n
	m := l.m
	if n.state.gone(m.GetFrom()) {
		// 403, 410: "the member has been permanently removed".
		if from.n != nil && from.n.inc == l.inc && from.n.id == m.GetFrom() && from.n.dieAt == 0 && w.reach(l.to, l.from) {
			from.n.dieAt = w.now + 1 + w.r.IntN(6)
		}
		return false
	}
	if m.GetTo() != n.id {
		return false
	}
	if n.remotes == nil {
		n.remotes = map[uint64]int{}
	}
	n.remotes[m.GetFrom()] = l.from
	if l.db != nil {
		md := m.Snapshot.GetMetadata()
		n.received = append(n.received, snapRec{index: md.GetIndex(), term: md.GetTerm(), db: *l.db})
		if len(n.received) > 3 {
			n.received = n.received[1:]
		}
	}
	if len(w.histories) > 1 {
		w.sent(from.n, n, m, l.hist)
	}
	w.guard(s, func() { _ = n.rn.Step(m) })
	return true
}

// tick is one tick of the world.
func (w *world) tick() {
	w.now++
	w.suffer()
	order := w.r.IntN(2)
	for k := range w.sites {
		i := k
		if order == 1 {
			i = len(w.sites) - 1 - k
		}
		s := w.sites[i]
		if s == nil {
			continue
		}
		s.crashLoop()
		s.exitIfRotten()
		w.supervise(s)
		if s.running() {
			n := s.n
			s.phase += s.rate
			for s.phase >= 100 || s.jump > 0 {
				if s.phase >= 100 {
					s.phase -= 100
				} else {
					s.jump--
				}
				w.guard(s, n.rn.Tick)
			}
			w.guard(s, n.campaign)
			n.publish()
			if w.r.IntN(3) == 0 && s.noCommit <= w.now {
				s.disk.db = n.state
			}
			w.pump(s)
		}
	}
	w.deliverLocal()
	w.deliver()
	w.claimByCopies()
	w.undrain()
	w.stepMove()
	w.checkRivals()
	for _, s := range w.sites[:2] {
		s.a.tick()
	}
	w.clients()
	w.deliver()
}

// supervise is kubelet or systemd, and etcd's own end after it was removed.
func (w *world) supervise(s *site) {
	if n := s.n; n != nil && n.dieAt != 0 && n.dieAt <= w.now && s.pausedTo <= w.now {
		s.crash(-1)
		return
	}
	locked := s.a != nil && s.a.locked
	due := s.n == nil && !s.away && !s.cannotStart && !locked && s.disk.id != 0 && s.startAt <= w.now
	if due && !s.awaitsRepair() {
		s.boot()
	}
}

// publish registers the member's attributes; the client port opens when that was applied.
func (n *node) publish() {
	if n.open {
		return
	}
	w := n.s.w
	if (n.pub != nil && n.pub.done && n.pub.ok) || (w.off.Port && n.lead != 0) {
		n.open = true
		return
	}
	if n.lead == 0 || n.pubAt > w.now {
		return
	}
	n.pubAt = w.now + 6
	n.pub = n.propose(payload{kind: payPublish, member: n.id})
}

// leader is the one that clients would find: of the highest term.
func (w *world) leader() *node {
	var best *node
	for _, s := range w.sites {
		if s != nil && s.running() && s.n.leads && (best == nil || s.n.term > best.term) {
			best = s.n
		}
	}
	return best
}

func (w *world) randomID() uint64 {
	for {
		id := uint64(w.r.Uint32())
		if id > 255 {
			return id
		}
	}
}
