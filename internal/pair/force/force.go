package force

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/backup"
	"twok/internal/pair/failover"
	"twok/internal/pair/readback"
)

// WatchWindow is how long a record has to stay as it is, by the observer's own clock, before the
// survivor that it names counts as dead: a survivor confirms about once a minute (P10, P18, P20).
const WatchWindow = 3 * time.Minute

// readTimeout is the timeout of one read of the register.
const readTimeout = 10 * time.Second

var (
	// ErrMember: the member is not known, ambiguous, or of another cluster. Nothing overrides this.
	ErrMember = errors.New("this member cannot be named")
	// ErrAlive: the other side answers, or its agent wrote the record a short while ago.
	ErrAlive = errors.New("the other side may be alive")
	// ErrAnonymous is an ErrAlive: an etcd runs, and its authentication keeps it from saying more.
	ErrAnonymous = errors.New("and does not identify itself without authentication")
	// ErrLeads is an ErrAlive: the named member is the leader.
	ErrLeads = errors.New("which is itself")
	// ErrChanged: the record changed since it was read. Nothing was written.
	ErrChanged = errors.New("the record changed in the meantime")
	// ErrUnknown: whether the record was written is not known; it may yet be.
	ErrUnknown = errors.New("the outcome is not known")
)

// Local is what the named member's data directory says. It is zero if the directory was not read.
type Local struct {
	Dir     string
	Member  uint64
	Cluster uint64
	Name    string
	Last    arbiter.Position // the end of the log

	// These tell of the record, in case that it is lost.
	Token    failover.Token
	Tail     failover.Tail
	TokenErr error             // why those two may be missing
	Seen     map[string]uint64 // the highest generation that the agent has read of each record
	Others   []string          // the client URLs of the other member
}

// Case is a forced claim that is being considered.
type Case struct {
	Record    arbiter.Record
	Version   arbiter.Version
	Member    arbiter.Member
	End       arbiter.Position // how far the named member's log surely goes; zero: not known
	EndSource string           // what End is
	Ordered   bool             // the record holds this very order already
	Remade    bool             // Record only stands for one that is lost: see RecordFor
	Answers   []etcdapi.Answer
	Unlisted  bool // nobody who answered knows the member: only its ID was given
	// IgnoreNotes lets Order and EndRecord write over an agent's note that came after Plan. Such a
	// note is a sign of life, so this is only for an operator who overrides those.
	IgnoreNotes bool
	WithoutCopy bool // see IsWithoutCopy
	// Above is a generation that the order has to exceed, like the record's own.
	Above uint64
	// Copy is the last object that the member's agent will recover, and CopyText says what is known
	// of the copy if that is zero. Both are empty without backups.
	Copy     backup.Item
	CopyText string

	others []string // client URLs that are known not to be the named member's
}

// Plan finds the member that want names, by name or by ID in hexadecimal, and how far its log goes.
//
// Errors: ErrMember.
func Plan(rec arbiter.Record, v arbiter.Version, answers []etcdapi.Answer, local Local, want string,
) (Case, error) {
	c := Case{Record: rec, Version: v, Answers: answers}
	for _, s := range answers {
		if s.Member != 0 && s.Cluster != rec.ClusterID {
			return c, fmt.Errorf("%s belongs to cluster %s, but the record to %s: %w",
				s.URL, arbiter.FormatID(s.Cluster), arbiter.FormatID(rec.ClusterID), ErrMember)
		}
	}
	if local.Member != 0 && local.Cluster != rec.ClusterID {
		return c, fmt.Errorf("%s belongs to cluster %s, but the record to %s: %w",
			local.Dir, arbiter.FormatID(local.Cluster), arbiter.FormatID(rec.ClusterID), ErrMember)
	}
	var err error
	c.Member, c.Unlisted, err = find(rec, answers, local, want)
	if err != nil {
		return c, err
	}
	for _, s := range answers {
		if s.Member == c.Member.ID && s.Commit > c.End.Index {
			c.End = arbiter.Position{Index: s.Commit, Term: s.Term}
			c.EndSource = "the commit index that " + s.URL + " knows"
		}
	}
	if local.Member == c.Member.ID && local.Last.Index >= c.End.Index {
		c.End = local.Last
		c.EndSource = "the end of the log in " + local.Dir
	}
	if local.Member == c.Member.ID {
		c.others = local.Others
	}
	c.Ordered = failover.Ordered(rec, c.Member.ID)
	return c, nil
}

func formatMember(m arbiter.Member) string {
	if m.Name == "" {
		return arbiter.FormatID(m.ID)
	}
	return fmt.Sprintf("%s (%s)", m.Name, arbiter.FormatID(m.ID))
}

// find resolves a name or an ID. What a member says of itself wins over what others say of it,
// because a member has a new ID after a rejoin, and an old list may not have that ID.
func find(rec arbiter.Record, answers []etcdapi.Answer, local Local, want string,
) (m arbiter.Member, unlisted bool, err error) {
	ownNames := map[uint64]string{}
	listedNames := map[uint64]string{}
	if local.Member != 0 {
		ownNames[local.Member] = local.Name
	}
	for _, s := range answers {
		if s.Member != 0 {
			ownNames[s.Member] = cmp.Or(s.Name, ownNames[s.Member]) // a learner shows no list
		}
		for _, x := range s.Members {
			if listedNames[x.ID] == "" {
				listedNames[x.ID] = x.Name
			}
		}
	}
	for _, id := range []uint64{rec.WholeMembers[0], rec.WholeMembers[1], rec.Survivor.ID} {
		if id != 0 && listedNames[id] == "" {
			listedNames[id] = ""
		}
	}
	if listedNames[rec.Survivor.ID] == "" && rec.Survivor.ID != 0 {
		listedNames[rec.Survivor.ID] = rec.Survivor.Name
	}
	for _, known := range []map[uint64]string{ownNames, listedNames} {
		var ids []uint64
		for id, name := range known {
			if name == want && name != "" {
				ids = append(ids, id)
			}
		}
		slices.Sort(ids)
		switch {
		case len(ids) == 1:
			return arbiter.Member{ID: ids[0], Name: want}, false, nil
		case len(ids) > 1:
			return m, false, fmt.Errorf("%q matches the members %s: %w", want, formatIDs(ids), ErrMember)
		}
	}
	digits := strings.TrimPrefix(strings.ToLower(want), "0x")
	id, perr := strconv.ParseUint(digits, 16, 64)
	// etcdctl -w json prints IDs in decimal. Digits that can be read both ways count as hexadecimal,
	// unless only the decimal number is a known member.
	if decimal, err := strconv.ParseUint(want, 10, 64); err == nil {
		known := func(id uint64) bool {
			_, itself := ownNames[id]
			_, listed := listedNames[id]
			return itself || listed
		}
		if perr != nil || known(decimal) && !known(id) {
			id = decimal
			perr = nil
			digits = arbiter.FormatID(decimal)
		}
	}
	if perr != nil || id == 0 {
		return m, false, fmt.Errorf("no reachable member is named %q: %w", want, ErrMember)
	}
	for _, known := range []map[uint64]string{ownNames, listedNames} {
		if name, ok := known[id]; ok {
			if name == "" {
				name = listedNames[id]
			}
			return arbiter.Member{ID: id, Name: name}, false, nil
		}
	}
	if len(digits) != len(arbiter.FormatID(0)) {
		return m, false, fmt.Errorf("no reachable member is named %q or has this ID; the ID of an "+
			"unreachable member needs all %d digits: %w", want, len(arbiter.FormatID(0)), ErrMember)
	}
	return arbiter.Member{ID: id}, true, nil
}

func formatIDs(ids []uint64) string {
	var s []string
	for _, id := range ids {
		s = append(s, arbiter.FormatID(id))
	}
	return strings.Join(s, ", ")
}

// Reference is how far the history that is overridden surely went: the survivor's confirmation, or
// the commit mark of a whole pair (P10, P15). Zero: the record does not say. A mark has no time,
// because a pause also writes the record, and would make an old mark look new.
func (c Case) Reference() (index uint64, at int64, what string) {
	r := c.Record
	if r.Confirmed.Index != 0 {
		return r.Confirmed.Index, r.ConfirmedAt, "confirmed by the survivor"
	}
	if r.MarkGeneration == r.Generation && r.MarkIndex != 0 {
		return r.MarkIndex, 0, "the commit mark of the whole pair"
	}
	return 0, 0, ""
}

// GivenUp is how many entries of the log are given up at least: those that the record shows to be
// committed and the named member surely lacks. Not every entry is a write. known is false if either
// end is not known.
func (c Case) GivenUp() (entries uint64, known bool) {
	ref, _, _ := c.Reference()
	if ref == 0 || c.End.Index == 0 {
		return 0, false
	}
	return ref - min(ref, c.sharedEnd()), true
}

// fork is where the history that is overridden began to grow at one member alone. It is zero if the
// pair was whole since, or if that member is the named one.
func (c Case) fork() (fork arbiter.Position) {
	for _, h := range c.Record.History {
		if h.First != 0 && h.Last == c.Record.Generation && h.Survivor != c.Member.ID &&
			c.Record.WholeGeneration == 0 {
			fork = h.Fork
		}
	}
	return fork
}

// sharedEnd is how much of the overridden history the named member has at most. If it cannot have
// rejoined since the fork, its entries beyond the fork are of another history.
func (c Case) sharedEnd() uint64 {
	if c.Copy.End.Index != 0 {
		return c.Copy.End.Index
	}
	fork := c.fork()
	// A rejoin gives a new ID, so a former survivor has not rejoined.
	survived := slices.ContainsFunc(c.Record.History[:], func(h arbiter.HistoryEntry) bool {
		return h.Survivor == c.Member.ID
	})
	if fork.Index != 0 && (survived || c.End.Term < fork.Term) {
		return min(c.End.Index, fork.Index-1)
	}
	return c.End.Index
}

// Answering returns the signs of life that no waiting takes away, or nil if there are none: another
// member answers, or the named member has a leader. Watch checks the record.
func (c Case) Answering() error { return alive(c.signsOfLife()) }

func alive(signs []error) error {
	if len(signs) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrAlive, errors.Join(signs...))
}

func (c Case) signsOfLife() (errs []error) {
	for _, s := range c.Answers {
		switch {
		case etcdapi.Denied(s.Err), etcdapi.Leaderless(s.Err) && !c.isNamedMember(s):
			errs = append(errs, fmt.Errorf("an etcd answers at %s, %w", s.URL, ErrAnonymous))
		case s.Member == 0:
		case c.Record.ClusterID != 0 && s.Cluster != c.Record.ClusterID: // the pair that comes after
		case s.Member != c.Member.ID:
			other := arbiter.Member{ID: s.Member, Name: s.Name}
			errs = append(errs, fmt.Errorf("%s answers at %s", formatMember(other), s.URL))
		case s.Leader == s.Member:
			errs = append(errs, fmt.Errorf("%s has a leader, %w", formatMember(c.Member), ErrLeads))
		case s.Leader != 0 && !s.Learner: // a learner does not notice that its leader is gone
			errs = append(errs, fmt.Errorf("%s has a leader, %s",
				formatMember(c.Member), arbiter.FormatID(s.Leader)))
		}
	}
	return errs
}

// isNamedMember says whether an etcd that has no leader, and so allows no login, counts as the
// member that is to be forced. It does if no other one answers.
func (c Case) isNamedMember(s etcdapi.Answer) bool {
	isAnother := func(o etcdapi.Answer) bool {
		return o.URL != s.URL && (o.Member != 0 || etcdapi.Leaderless(o.Err))
	}
	mayBe := c.Member.ID != 0 && !slices.Contains(c.others, s.URL)
	return mayBe && !slices.ContainsFunc(c.Answers, isAnother)
}

// Alive returns all signs that the other side may be alive, for a caller that does not watch: those
// of Answering, and that the record's time is recent or in the future.
func (c Case) Alive(now time.Time) error {
	errs := c.signsOfLife()
	if w := time.UnixMilli(c.Record.WrittenAt); c.Record.WrittenAt != 0 && now.Sub(w) < WatchWindow {
		age := fmt.Sprintf("%v ago", now.Sub(w).Round(time.Second))
		if now.Before(w) {
			age = "at " + w.UTC().Format("2006-01-02 15:04:05Z") + ", by a clock ahead of this one"
		}
		errs = append(errs, fmt.Errorf("the record was written %s", age))
	}
	return alive(errs)
}

// Watch is [readback.Unchanged] for the record of this case.
//
// Errors: ErrAlive (it was written), ctx's.
func (c Case) Watch(ctx context.Context, r arbiter.Register,
	window time.Duration, onRead func(left time.Duration)) error {
	err := readback.Unchanged(ctx, r, c.Version, window, onRead)
	if errors.Is(err, readback.ErrChanged) {
		return fmt.Errorf("%w: %w", ErrAlive, err)
	}
	return err
}
