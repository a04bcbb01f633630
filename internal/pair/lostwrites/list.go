package lostwrites

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/bump"
	"twok/internal/pair/digest"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// Listing is what a directory's own history had committed beyond the fork. It keeps the directory's
// files open, for the values, until Close.
type Listing struct {
	Dir             string // the member directory
	Member, Cluster uint64
	Fork            Fork
	// LowRevision and HighRevision bound the revision at the fork: what has a revision up to the
	// low one predates it, what has one above the high one is beyond it. They are equal where the
	// log shows it.
	LowRevision, HighRevision int64
	// Applied is consistent_index, Committed up to where the member itself knew its log to be
	// committed, Last its end.
	Applied, Committed uint64
	First, Last        walsurgery.Position
	// Alone: the member was the only voter at the end of its log, so whatever it had synced may
	// have been acknowledged.
	Alone bool
	// Compacted is the revision up to which the database was compacted, 0 if it was not.
	Compacted int64

	Changes []Change // in the order of their revisions
	Keys    []Key    // their net effect, in the order of the newest change
	Leases  []Lease  // those of Keys that existed at the end, by ID
	Events  []Event  // everything else in the log beyond the fork
	// Unknown are the entries whose changes may be missing above, because they were compacted.
	Unknown []Unknown
	// Notes say what could not be determined, and why.
	Notes []string

	d *dir
}

// Close closes the files; the values can no longer be read.
func (l *Listing) Close() error { return l.d.close() }

// Certainty says whether a write was committed.
type Certainty int

const (
	// Committed in the member's own history, for certain.
	Committed Certainty = iota
	// Possibly committed: in the log, behind the commit index that reached the disk. A member that
	// is alone commits whatever it has synced, so it may have acknowledged it.
	Possibly
)

func (c Certainty) String() string {
	if c == Possibly {
		return "possibly-committed"
	}
	return "committed"
}

// Change is one change of one key.
type Change struct {
	Revision, Sub int64  // 0: a delete that was compacted, and that Compare found
	Index         uint64 // of the entry that made it, 0 where that is not known
	Key           []byte
	Delete        bool
	Value         Value // of a put
	Create        int64 // create revision and version of a put
	Version       int64
	Lease         int64
	Old           State // before
	Certainty     Certainty
	// MayPredateFork: it may predate the fork.
	MayPredateFork bool
}

// State is a key at some moment. Unless Known nothing else is set.
type State struct {
	Known, Exists   bool
	Mod, Lease      int64
	Value           Value
	Create, Version int64
}

// Key is the net effect of the changes of one key.
type Key struct {
	Key            []byte
	Changes        int
	AtFork         State // before the first of them
	Lost           State // after the last of them
	First          int64 // revision of the first of them
	Revision       int64 // of the last of them
	Certainty      Certainty
	MayPredateFork bool // all of them may predate the fork
	// Presumed: no known change deleted it, but the database has nothing of it any more.
	Presumed bool
	// Internal: twok's own bookkeeping, which belongs to one history and is never replayed.
	Internal bool

	// Now is the key at the endpoints, nil until Compare.
	Now    *Current
	Status Status
}

// Lease is a lease to which lost keys were bound.
type Lease struct{ ID, TTL int64 }

// Event is an entry beyond the fork that changes no key by itself.
type Event struct {
	Index     uint64
	Term      uint64
	Kind      string
	Detail    string
	Certainty Certainty
}

// Open reads a directory that was set aside, a data directory or a member directory, and lists what
// is lost. Nothing in it is changed. Where the log holds writes that the database has not, a copy
// of the database is made in copyDir; it has no name there, and is gone after Close. Errors: those
// of this package; walsurgery's (ErrNoSpace for the copy) and member's for a damaged directory.
func Open(path, copyDir string, s Sources) (*Listing, error) {
	d, err := openDir(path, copyDir)
	if err != nil {
		return nil, fmt.Errorf("list lost writes: %w", err)
	}
	l := &Listing{Dir: d.path, Member: d.summary.MemberID, Cluster: d.summary.ClusterID,
		Applied: d.applied, Committed: d.committed(),
		First: d.summary.First, Last: d.summary.Last, Alone: d.alone(), Compacted: d.compacted, d: d}
	l.Fork, err = d.fork(s)
	if err == nil {
		err = l.list()
	}
	if err != nil {
		d.close()
		return nil, fmt.Errorf("list lost writes of %s: %w", d.path, err)
	}
	return l, nil
}

func (l *Listing) note(format string, args ...any) {
	l.Notes = append(l.Notes, fmt.Sprintf(format, args...))
}

func (l *Listing) list() error {
	d := l.d
	if d.summary.Torn {
		l.note("the WAL ends in an incomplete write, which etcd would truncate too: %s",
			d.summary.TornAt)
	}
	if d.summary.Inconsistent != "" {
		l.note("the WAL is not a single consistent history: %s; what follows its snapshot is uncertain",
			d.summary.Inconsistent)
	}
	if d.firstUndecoded > 0 {
		l.note("entry %d cannot be interpreted: "+
			"what it and the entries after it did to keys is uncertain",
			d.firstUndecoded)
	}
	if d.bumpsErr != nil {
		l.note("writes from before a forced claim of this member may be missing: %v", d.bumpsErr)
	}
	if !l.Fork.Exact {
		l.note("entries below %d may differ from the other history too, if they were in the log but "+
			"not yet committed when the histories diverged; use --against to find out", l.Fork.Index)
	}
	b := boundary{lo: d.newest, madeBy: d.replayedBy}
	for rev, index := range d.replayedBy {
		if index < l.Fork.Index {
			b.lo = max(b.lo, rev)
		}
	}
	b.hi = b.lo
	if l.Fork.Index <= d.applied {
		var err error
		b, err = d.align(l.Fork.Index)
		if err != nil {
			return err
		}
		maps.Copy(b.madeBy, d.replayedBy)
	}
	l.LowRevision = b.lo
	l.HighRevision = b.hi
	switch {
	case b.lo == b.hi:
	case d.summary.First.Index > l.Fork.Index || d.summary.First.Index == 0:
		l.note("the WAL begins at entry %d, the fork is at %d: the entries between are gone; "+
			"revisions %d to %d may predate the fork", d.summary.First.Index, l.Fork.Index, b.lo+1,
			b.hi)
	default:
		l.note("the log does not show which revision the fork is at: revisions %d to %d may "+
			"predate it", b.lo+1, b.hi)
	}
	if l.compactedBeyondFork() {
		l.note("COMPACTED: for each key that was written up to revision %d only the last value is "+
			"left, and deletions up to that revision are found only by a comparison with the survivor "+
			"(--endpoints)", l.Compacted)
	}
	for _, r := range d.revs[d.from(b.lo+1):] {
		c := Change{Revision: r.main, Sub: r.sub, Index: b.madeBy[r.main], Key: []byte(r.key),
			Delete: r.tombstone, Value: r.value, Create: r.create, Version: r.version, Lease: r.lease,
			MayPredateFork: r.main <= b.hi}
		if r.main > d.newest && c.Index > l.Committed {
			c.Certainty = Possibly
		}
		if r.main > l.Compacted {
			c.Old = d.before(r.key, r.main)
		} else {
			c.Old.Known = r.version == 1
		}
		l.Changes = append(l.Changes, c)
	}
	l.summarize()
	l.listUnknown(b.madeBy)
	return l.listEvents()
}

// summarize works out Keys and Leases from the changes.
func (l *Listing) summarize() {
	at := map[string]int{} // in l.Keys
	leases := map[int64]bool{}
	for _, c := range l.Changes {
		i, seen := at[string(c.Key)]
		if !seen {
			i = len(l.Keys)
			at[string(c.Key)] = i
			l.Keys = append(l.Keys, Key{Key: c.Key, First: c.Revision, AtFork: c.Old, MayPredateFork: true,
				Internal: internal(c.Key)})
		}
		k := &l.Keys[i]
		k.Changes++
		k.Revision = c.Revision
		k.Certainty = max(k.Certainty, c.Certainty)
		k.MayPredateFork = k.MayPredateFork && c.MayPredateFork
		k.Lost = State{Known: true}
		if !c.Delete {
			k.Lost = State{Known: true, Exists: true, Mod: c.Revision, Lease: c.Lease,
				Value: c.Value, Create: c.Create, Version: c.Version}
		}
	}
	slices.SortStableFunc(l.Keys, func(x, y Key) int { return cmp.Compare(x.Revision, y.Revision) })
	for _, k := range l.Keys {
		if k.Lost.Exists && k.Lost.Lease != 0 && !k.Internal && !leases[k.Lost.Lease] {
			leases[k.Lost.Lease] = true
			l.Leases = append(l.Leases, Lease{ID: k.Lost.Lease, TTL: l.d.leases[k.Lost.Lease]})
		}
	}
	slices.SortFunc(l.Leases, func(x, y Lease) int { return cmp.Compare(x.ID, y.ID) })
}

// internal: twok's token, holds, nudges, digests, reports and list of bumps.
func internal(key []byte) bool {
	return string(key) == pairtoken.Key || string(key) == etcdapi.NudgeKey ||
		string(key) == digest.Key || string(key) == bump.Key ||
		strings.HasPrefix(string(key), agentreport.Prefix) ||
		strings.HasPrefix(string(key), agentreport.PreferredPrefix) ||
		strings.HasPrefix(string(key), pairtoken.HoldPrefix)
}

// before is a key's state before a revision that is not compacted.
func (d *dir) before(key string, main int64) State {
	at := d.byKey[key]
	i, _ := slices.BinarySearchFunc(at, main,
		func(i int32, m int64) int { return cmp.Compare(d.revs[i].main, m) })
	if i == 0 || d.revs[at[i-1]].tombstone {
		return State{Known: true}
	}
	r := d.revs[at[i-1]]
	return State{Known: true, Exists: true, Mod: r.main, Lease: r.lease, Value: r.value,
		Create: r.create, Version: r.version}
}
