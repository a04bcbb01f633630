package explore

import (
	"fmt"
	"strconv"
	"strings"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// World is one state: everything that the next move depends on.
type World struct {
	Sites [2]Site
	Nodes [3]Node // of site a, of site b, and a third member of a user's
	Base  Base
	Hist  []Entry // what was ever committed, by anybody
	Link  bool
	Far   [2]bool // the third member's links

	Rec  arbiter.Record
	Ver  uint32
	Vers uint32 // versions, nonces, entries and IDs given out so far
	Nons uint32
	UIDs uint32
	IDs  uint64
	Late [2]*failover.Action // swaps that the store may still apply
	Txn  *LateToken          // a token transaction that may still reach etcd

	// Not part of the state.
	Off  Switches
	Max  int // longest log
	Prop string
	Text string
}

// LateToken is a transaction that was sent and not yet proposed. The connection
// is dialled once: it dies with the etcd process that it was dialled to (P14).
type LateToken struct {
	Site  uint8
	Start uint32
	Entry Entry
}

// Site is an agent with what it keeps on disk and what it has out.
type Site struct {
	S       failover.State
	Own     failover.Own // on disk
	Seen    uint64       // on disk
	Locked  bool
	Running bool   // etcd runs on although the locks were reported held (a rule is off)
	Won     bool   // a claim of this section is in the record
	Down    bool   // nothing of this site runs (liveness only)
	Broken  bool   // its etcd cannot start
	Before  [2]int // the hard state's commit index, and how much was ever committed, before the last append (P21)
	Added   uint64
	Live    bool                // --takeover live
	Runs36  bool                // its etcd is 3.6, and not 3.7
	Checks  bool                // its agent works out Raft's voters
	Sent    [4]*failover.Action // the messages of its last live claim, which may still arrive
	Out     [2]*failover.Action // arbiter slot, site slot
	Back    [2]*failover.Event  // carried out, the reply is under way
}

const (
	arb  = 0
	site = 1

	cluster  = 0xc
	recordID = "r"
	name     = "m"
	never    = 1 << 30
)

// Params are the agents' settings: whatever may be due is due after one tick, so
// that every order of events is within a few moves. Confirmations and marks are
// due when a move says so.
var Params = failover.Params{ClaimAfter: 1, RecordIdle: 1, RecordBusy: 1, ListInterval: 1, GiveBackAfter: 1, RetryFor: 1, ConfirmInterval: never, TokenRenewAfter: never, TokenMinEntries: 1}

// newWorld is a pair that has just been started: both members have the first
// entries, nobody leads, there is no record.
func newWorld(off Switches) *World {
	w := &World{Link: true, Far: [2]bool{true, true}, Off: off, Max: 30, IDs: 2}
	w.Base.Conf.N = 2
	for i := range 2 {
		w.Base.Conf.Peers[i] = Peer{ID: uint64(i + 1), Site: uint8(i)}
		w.Nodes[i] = Node{ID: uint64(i + 1), Term: 1, Log: []Entry{{Term: 1, UID: 1}}, Up: true, Start: 1, HS: 1, DB: 1, Commit: 1, Applied: 1}
		w.Sites[i].S = failover.New(Params, failover.Own{})
	}
	w.UIDs = 1
	w.Hist = w.Nodes[0].Log
	return w
}

func (w *World) name(i int) string { return string("abc"[i]) }

func (w *World) violate(prop, format string, args ...any) {
	if w.Prop == "" {
		w.Prop, w.Text = prop, fmt.Sprintf(format, args...)
	}
}

// Broken says whether a property was violated on the way here.
func (w *World) Broken() bool { return w.Prop != "" }

// check is what holds in every state.
func (w *World) check() {
	can := -1
	for i := range w.Nodes {
		if !w.canCommit(i) {
			continue
		}
		if can >= 0 {
			w.violate("S3", "%s and %s can both commit", w.name(can), w.name(i))
		}
		can = i
	}
}

var tags = func() (t [512]string) {
	for i := range t {
		t[i] = "n" + strconv.Itoa(i)
	}
	return t
}()

func tag(n uint32) string {
	if int(n) < len(tags) {
		return tags[n]
	}
	return "n" + strconv.Itoa(int(n))
}

func untag(s string) uint32 {
	n, err := strconv.Atoi(strings.TrimPrefix(s, "n"))
	if err != nil {
		panic("explore: not a tag: " + s)
	}
	return uint32(n)
}

func (w *World) stamp() failover.Stamp {
	w.Nons++
	return failover.Stamp{Nonce: tag(w.Nons)}
}

// obs is what an agent's watcher sees now.
func (w *World) obs(i int) failover.Obs {
	n, o := &w.Nodes[i], &w.Nodes[1-i]
	if n.ID == 0 {
		up := w.Link && w.alive(1-i)
		return failover.Obs{Etcd: failover.EtcdUnreachable, Blank: true, StartID: n.Start, Version: w.Sites[i].version(), PeerID: o.ID, PeerReachable: up, Contact: up}
	}
	at := max(n.Applied, min(n.DB, len(n.Log)))
	ob := failover.Obs{Etcd: failover.EtcdUnreachable, StartID: n.Start, Version: w.Sites[i].version(), Member: n.ID, Cluster: cluster, PeerID: o.ID}
	ob.SetToken(coreToken(w.token(n, at)))
	ob.PeerReachable = w.Link && w.alive(1-i)
	ob.Contact = ob.PeerReachable
	ob.PeerVersion = w.Sites[1-i].version()
	ob.Running = w.alive(i)
	ob.Raft = w.raftCheck(i)
	if !w.alive(i) {
		return ob
	}
	ob.Etcd = failover.EtcdNoLeader
	ob.Commit = uint64(n.Commit)
	if l, ok := w.leaderOf(i); ok {
		ob.SetStatus(n.ID, cluster, w.Nodes[l].ID)
		c := w.conf(n, n.Applied)
		ob.SetMembers(c.members(&peers{}))
	} else if c := w.conf(n, n.Applied); w.Sites[i].Live {
		ob.SetMembers(c.members(&peers{}))
		ob.LiveTested = true
	}
	return ob
}

// leaderOf is the leader that node i knows of: itself, or one that sends to it.
func (w *World) leaderOf(i int) (int, bool) {
	if w.Nodes[i].Leader {
		return i, true
	}
	for j := range w.Nodes {
		if w.meets(j, i) && w.Nodes[j].Term >= w.Nodes[i].Term {
			return j, true
		}
	}
	return 0, false
}

func coreToken(t Token) failover.Token {
	if !t.Present {
		return failover.Token{}
	}
	return failover.Token{Present: true, RecordID: recordID, Generation: t.Gen, Cluster: cluster,
		Members: [2]uint64{min(t.Pair[0], t.Pair[1]), max(t.Pair[0], t.Pair[1])}, Term: uint64(t.Term), EntryTerm: uint64(t.Entry)}
}

// data is what the data directory says offline.
func (w *World) data(i int, asked uint64) failover.Data {
	n := &w.Nodes[i]
	if n.ID == 0 {
		return failover.Data{Problem: failover.DiskBlank}
	}
	at := min(n.DB, len(n.Log))
	idx, term := n.last()
	d := failover.Data{Member: n.ID, Cluster: cluster, Name: name, Term: uint64(n.Term), Commit: uint64(n.HS), Applied: uint64(at),
		Last: arbiter.Position{Index: uint64(idx), Term: uint64(term)}}
	if asked > uint64(n.Snap) && asked <= uint64(len(n.Log)) {
		d.TermAtIndex = uint64(n.Log[asked-1].Term)
	}
	tok := w.token(n, at)
	d.Token = coreToken(tok)
	c := w.conf(n, at)
	m := failover.Membership{Site: urls[i], Applied: c.members(&peers{}), Removed: c.Gone[:]}
	for k, e := range n.Log {
		switch tail := k >= at; {
		case k < n.Snap && !tail: // compacted away
		case e.conf():
			m.Changes = append(m.Changes, failover.PlacedChange{Index: uint64(k + 1), Term: uint64(e.Term),
				ConfChange: failover.ConfChange{Kind: changeKinds[e.Kind], ID: e.ID, PeerURLs: urls[e.Site]}})
		case tail && e.Kind == TokenWrite:
			d.Tail.AddWrite(recordID, e.Tok.Gen)
		case !tail && tok.Present && e.UID == tok.UID:
			d.TokenIndex = uint64(k + 1)
		}
	}
	if n.Snap < len(n.Log) {
		d.First = uint64(n.Snap + 1)
	}
	d.Snap = uint64(min(n.Snap, at))
	d = failover.Survey(d, m)
	for k, c := range d.Past.Newest {
		if c.Index <= d.TokenIndex { // what came before the token is asked for by no rule
			d.Past.Newest[k] = failover.Change{}
		}
	}
	if d.Past.More <= d.TokenIndex {
		d.Past.More = 0
	}
	return d
}

var changeKinds = [...]failover.ConfChangeKind{Add: failover.ChangeAdd, AddLearner: failover.ChangeAddLearner,
	Promote: failover.ChangePromote, Remove: failover.ChangeRemove}
