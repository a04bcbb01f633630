package lostwrites

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/backup"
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
	// evidence shows it.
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
	// ShowValues has the outputs include the values, which may be secrets, and not only their length.
	ShowValues bool

	d      *dir
	ofLogs Fork // as the sources give it, which know nothing of a copy of the log
	// mayBeCopied says that Fork still waits for the other history's bumps.
	mayBeCopied bool
	madeBy      map[int64]uint64 // the entry that made a revision, where that is known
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
	// MayPredateFork: it lies between the lowest and the highest fork, so it may be shared.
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
	AtFork         State // before the first of them that is certainly lost, or else the first
	Lost           State // after the last of them
	Revision       int64 // revision of the last of them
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
	Index          uint64
	Term           uint64
	Kind           string
	Detail         string
	Certainty      Certainty
	MayPredateFork bool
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
		Applied: d.applied, Committed: max(d.applied, d.summary.HardState.Commit),
		First: d.summary.First, Last: d.summary.Last, Alone: d.alone(), Compacted: d.compacted, d: d}
	l.ofLogs, err = d.fork(s)
	if err == nil {
		err = l.listFirst(s)
	}
	if err != nil {
		d.close()
		return nil, fmt.Errorf("list lost writes of %s: %w", d.path, err)
	}
	return l, nil
}

// listFirst lists by what is known without the endpoints.
func (l *Listing) listFirst(s Sources) error {
	switch {
	case !l.d.mayBeCopied() || l.ofLogs.PairCluster != 0:
		return l.list(l.ofLogs)
	case s.Against == "":
		l.mayBeCopied = true
		err := l.list(l.d.withoutHighest(l.ofLogs))
		l.note("a forced claim may have recovered these writes from the backups: pass --endpoints")
		return err
	}
	other, err := memberDir(s.Against)
	if err != nil {
		return err
	}
	theirs, err := bumpsIn(other)
	if err != nil {
		return fmt.Errorf("read the other side: %w", err)
	}
	return l.list(l.d.afterCopy(l.ofLogs, theirs))
}

func (l *Listing) note(format string, args ...any) {
	l.Notes = append(l.Notes, fmt.Sprintf(format, args...))
}

// list fills the listing for a fork, and discards what it had for another one.
func (l *Listing) list(fork Fork) error {
	d := l.d
	l.Fork = fork
	l.Notes = nil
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
	b, err := d.revisionsAt(fork)
	if err != nil {
		return err
	}
	if fork.Revision != 0 {
		b.lo = fork.Revision
		b.hi = fork.Revision
	}
	l.LowRevision = b.lo
	l.HighRevision = b.hi
	l.madeBy = b.madeBy
	if l.compactedBeyondFork() {
		l.note("COMPACTED: for each key that was written up to revision %d only the last value is "+
			"left, and deletions up to that revision are found only by a comparison with the survivor "+
			"(--endpoints)", l.Compacted)
	}
	l.listChanges()
	l.listUnknown()
	return l.listEvents()
}

// listChanges works out Changes, Keys and Leases from the revisions at the fork.
func (l *Listing) listChanges() {
	d := l.d
	l.Changes = nil
	for _, r := range d.revs[d.from(l.LowRevision+1):] {
		c := Change{Revision: r.main, Sub: r.sub, Index: l.madeBy[r.main], Key: []byte(r.key),
			Delete: r.tombstone, Value: r.value, Create: r.create, Version: r.version, Lease: r.lease}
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
	l.markUncertain()
	l.listLeases()
}

// summarize works out Keys from the changes.
func (l *Listing) summarize() {
	l.Keys = nil
	at := map[string]int{} // in l.Keys
	for _, c := range l.Changes {
		i, seen := at[string(c.Key)]
		if !seen {
			i = len(l.Keys)
			at[string(c.Key)] = i
			l.Keys = append(l.Keys, Key{Key: c.Key, AtFork: c.Old, Internal: internal(c.Key)})
		}
		k := &l.Keys[i]
		k.Changes++
		k.Revision = c.Revision
		k.Certainty = max(k.Certainty, c.Certainty)
		k.Lost = State{Known: true}
		if !c.Delete {
			k.Lost = State{Known: true, Exists: true, Mod: c.Revision, Lease: c.Lease,
				Value: c.Value, Create: c.Create, Version: c.Version}
		}
	}
	slices.SortStableFunc(l.Keys, func(x, y Key) int { return cmp.Compare(x.Revision, y.Revision) })
}

// markUncertain marks what HighRevision does not show to be lost.
func (l *Listing) markUncertain() {
	atFork := map[string]State{}
	for i, c := range slices.Backward(l.Changes) {
		l.Changes[i].MayPredateFork = c.Revision <= l.HighRevision
		if c.Revision > l.HighRevision {
			atFork[string(c.Key)] = c.Old
		}
	}
	for i, k := range l.Keys {
		old, isLost := atFork[string(k.Key)]
		l.Keys[i].MayPredateFork = !isLost
		if isLost {
			l.Keys[i].AtFork = old
		}
	}
}

func (l *Listing) listLeases() {
	l.Leases = nil
	for _, k := range l.Keys {
		if k.Lost.Exists && k.Lost.Lease != 0 && !k.Internal {
			l.Leases = append(l.Leases, Lease{ID: k.Lost.Lease, TTL: l.d.leases[k.Lost.Lease]})
		}
	}
	slices.SortFunc(l.Leases, func(x, y Lease) int { return cmp.Compare(x.ID, y.ID) })
	l.Leases = slices.Compact(l.Leases)
}

// internal: twok's token, holds, nudges, digests, reports and list of bumps.
func internal(key []byte) bool {
	return string(key) == pairtoken.Key || string(key) == etcdapi.NudgeKey ||
		string(key) == digest.Key || string(key) == bump.Key ||
		strings.HasPrefix(string(key), backup.Prefix) ||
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
