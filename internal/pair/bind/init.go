package bind

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/readback"
	pairtoken "twok/internal/pair/token"
)

var (
	// ErrBound: the data are bound to another record and Options.Rebind is not set. Nothing was
	// changed.
	ErrBound = errors.New("the pair is bound to another record")
	// ErrTaken: the register holds a record that is not this cluster's, or that a pair used. Nothing
	// was changed.
	ErrTaken = errors.New("the key holds another record")
	// ErrUnrecognized: the register holds garbage, and nothing in it shows that it was this pair's
	// record. It is an ErrTaken, too. Nothing was changed.
	ErrUnrecognized = errors.New("nothing shows that this was the pair's record")
	// ErrUnusable: the record cannot be read as one, or is older than the pair's token, and
	// Options.Rebind is not set. Nothing was changed.
	ErrUnusable = errors.New("the record cannot be used any more")
	// ErrNoLeader: no member leads, or the one that does cannot be reached. Nothing was changed.
	ErrNoLeader = errors.New("no leader is reachable")
)

// ExitNoLeader is the exit code of twok arbiter init for ErrNoLeader.
const ExitNoLeader = 31

// Options say what Init binds.
type Options struct {
	Dialer     *etcdapi.Dialer
	ClientURLs []string         // of members; one that lives is enough
	Register   arbiter.Register // the new record
	Old        arbiter.Register // the record that the data are bound to; nil: not readable any more
	Rebind     bool             // replace a binding to another record, or an unusable record
	AnyGarbage bool             // garbage is an unusable record even without the pair's record ID
	// BackUp, if not nil, is given the value of an unusable record before that record is replaced. An
	// error from BackUp ends Init.
	BackUp func(value []byte) error
}

// Result is what Init did.
type Result struct {
	RecordID   string `json:"record"`
	Generation uint64 `json:"generation"`
	Cluster    string `json:"cluster"`
	Member     string `json:"member"` // that leads
	Alone      bool   `json:"alone"`  // a survivor that leads alone
	Created    bool   `json:"created"`
	Repaired   bool   `json:"repaired"` // in place of a record that could not be used any more
	Token      bool   `json:"token_written"`
	Before     string `json:"bound_before"` // the record ID that the data named; empty: none
}

// attempts is how often a write is tried if the record, the token or the term changes meanwhile.
const attempts = 5

// Init binds a running pair, or a survivor that leads alone, to the record in Options.Register
// (P3). After an error that is none of the package's, a record may have been created and the token
// not: call it again.
func Init(ctx context.Context, o Options) (res Result, err error) {
	for range attempts {
		// All is read again after a conflict, because the pair's agents may have created the record.
		// So it is if the pair has ended under the token's write, which the survivor may commit.
		res, err = initOnce(ctx, o)
		pairEnded := res.RecordID != "" && errors.Is(err, pairtoken.ErrNotAPair)
		if !errors.Is(err, arbiter.ErrConflict) && !pairEnded {
			break
		}
	}
	return res, err
}

func initOnce(ctx context.Context, o Options) (res Result, err error) {
	b := &binder{Options: o}
	if err := b.connect(ctx); err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, b.client.Close()) }()
	res = Result{Cluster: arbiter.FormatID(b.list.Header.ClusterId),
		Member: arbiter.FormatID(b.leaderID), Alone: b.alone}
	b.token, err = b.readToken(ctx)
	if err != nil {
		return res, err
	}
	if b.token.Present && !b.token.Bad {
		res.Before = b.token.RecordID
	}
	rec, v, err := b.readRecord(ctx)
	if err != nil {
		return res, err
	}
	if v.Exists() && !b.unusable && res.Before == rec.ID && !b.missedTakeover(rec) {
		res.RecordID = rec.ID
		res.Generation = rec.Generation
		return res, nil // done already
	}
	if res.Before != "" && !o.Rebind {
		return res, fmt.Errorf("%w: %s", ErrBound, res.Before)
	}
	next, err := b.nextRecord(ctx, rec, v)
	if err != nil {
		return res, err
	}
	if next != rec {
		if b.unusable && o.BackUp != nil {
			if err := o.BackUp(b.stored); err != nil {
				return res, fmt.Errorf("back up the record's contents: %w", err)
			}
		}
		if err := b.swap(ctx, v, next); err != nil {
			return res, err
		}
		res.Created = true
		res.Repaired = b.unusable
	}
	res.RecordID = next.ID
	res.Generation = next.Generation
	if err := b.writeToken(ctx, next); err != nil {
		return res, err
	}
	res.Token = true
	return res, nil
}

type binder struct {
	Options
	client   *clientv3.Client // to the member that leads, dialled once
	list     *clientv3.MemberListResponse
	leaderID uint64
	alone    bool
	token    failover.Token
	move     failover.Move

	stored   []byte // what the register holds
	unusable bool   // no agent can use that value, so it may be replaced
}

// missedTakeover says whether the record was made for a pair, of which one member has taken over by
// the former record before the token was written. The move is then made again, for that survivor.
func (b *binder) missedTakeover(rec arbiter.Record) bool {
	return b.Rebind && b.alone && rec.Survivor.ID == 0 && !failover.WasUsed(rec)
}

// connect connects to the member that leads, and checks its linearizable list.
func (b *binder) connect(ctx context.Context) error {
	url, err := b.leaderURL(ctx)
	if err != nil {
		return err
	}
	b.client, err = b.Dialer.Once(url)
	if err != nil {
		return err
	}
	fail := func(err error) error { return errors.Join(err, b.client.Close()) }
	b.list, err = b.client.MemberList(ctx)
	if err != nil {
		return fail(fmt.Errorf("member list of %s: %w: %w", url, ErrNoLeader, err))
	}
	b.leaderID, err = pairtoken.Leader(ctx, b.client, b.list)
	if err != nil {
		return fail(fmt.Errorf("%s: %w: %w", url, ErrNoLeader, err))
	}
	pair, ok := pairtoken.PairOf(b.list.Members)
	switch {
	case ok:
		if err := pairtoken.BothShowPair(ctx, b.Dialer, b.client, b.list, b.leaderID, pair); err != nil {
			return fail(fmt.Errorf("%w that both answer: %w", pairtoken.ErrNotAPair, err))
		}
		return nil
	case len(b.list.Members)-learners(b.list.Members) == 1: // a learner may wait for the record
		b.alone = true
		return nil
	}
	return fail(fmt.Errorf("%w: %d members, %d of them learners",
		pairtoken.ErrNotAPair, len(b.list.Members), learners(b.list.Members)))
}

func learners(ms []*pb.Member) (n int) {
	for _, m := range ms {
		if m.IsLearner {
			n++
		}
	}
	return n
}

// leaderURL is the client URL of the member that leads: one of the given, or one that it published.
func (b *binder) leaderURL(ctx context.Context) (string, error) {
	var errs []error
	for _, s := range etcdapi.Survey(ctx, b.Dialer, b.ClientURLs) {
		if s.Err == nil && s.Leader == s.Member {
			return s.URL, nil
		}
		for _, m := range s.Members {
			if m.ID == s.Leader && len(m.ClientURLs) > 0 {
				url, err := b.Dialer.Pick(ctx, m.ClientURLs, etcdapi.Is(m.ID))
				if err != nil {
					err = fmt.Errorf("%w: %w", ErrNoLeader, err)
				}
				return url, err
			}
		}
		why := errors.New("it knows of no leader")
		if s.Leader != 0 {
			why = errors.New("it does not report where the leader is; if it is a learner, pass the other " +
				"member's URL")
		}
		errs = append(errs, fmt.Errorf("%s: %w", s.URL, cmp.Or(s.Err, why)))
	}
	return "", fmt.Errorf("%w: %w", ErrNoLeader, errors.Join(errs...))
}

// readToken reads the token, linearizably.
func (b *binder) readToken(ctx context.Context) (failover.Token, error) {
	get, err := b.client.Get(ctx, pairtoken.Key)
	if err != nil {
		return failover.Token{}, fmt.Errorf("the pair token: %w", err)
	}
	return pairtoken.OfThisCluster(get), nil
}

// readRecord reads the new register, which may hold only a record of this cluster. The pair's own
// record is unusable if it was emptied or damaged, or if the store was rolled back (P11, P17). The
// caller may ask to replace such a record. That is safe because nobody can claim by it, and because
// the swap expects exactly the version that was read.
func (b *binder) readRecord(ctx context.Context) (arbiter.Record, arbiter.Version, error) {
	data, v, err := b.Register.Read(ctx)
	if err != nil || !v.Exists() {
		return arbiter.Record{}, v, err
	}
	b.stored = data
	bound := b.token.Present && !b.token.Bad
	rec, err := arbiter.Decode(data)
	switch {
	case errors.Is(err, arbiter.ErrEmpty), errors.Is(err, arbiter.ErrWhitespace),
		// A damaged value with this pair's record ID in it is not another pair's.
		bound && errors.Is(err, arbiter.ErrGarbage) && bytes.Contains(data, []byte(b.token.RecordID)):
		b.unusable = true
	case errors.Is(err, arbiter.ErrGarbage) && b.AnyGarbage:
		b.unusable = true
	case errors.Is(err, arbiter.ErrGarbage):
		return rec, v, fmt.Errorf("%w: %w: %w", ErrTaken, ErrUnrecognized, err)
	case err != nil:
		return rec, v, fmt.Errorf("%w: %w", ErrTaken, err)
	case bound && rec.ID == b.token.RecordID && rec.Generation < b.token.Generation:
		b.unusable = true
		err = fmt.Errorf("it is at generation %d, the pair at %d: the store was rolled back",
			rec.Generation, b.token.Generation)
	}
	if b.unusable {
		if !b.Rebind {
			return rec, v, fmt.Errorf("%w: %w", ErrUnusable, err)
		}
		return rec, v, nil
	}
	if rec.ClusterID != b.list.Header.ClusterId {
		return rec, v, fmt.Errorf("%w: it belongs to cluster %s",
			ErrTaken, arbiter.FormatID(rec.ClusterID))
	}
	return rec, v, nil
}

// nextRecord is the record as it must be before the token is written; rec itself if it is that
// already.
func (b *binder) nextRecord(ctx context.Context, rec arbiter.Record, v arbiter.Version,
) (arbiter.Record, error) {
	minGeneration := uint64(0)
	if b.token.Present && !b.token.Bad {
		minGeneration = b.token.Generation
	}
	if b.Old != nil {
		data, ov, err := b.Old.Read(ctx)
		if err != nil {
			return rec, fmt.Errorf("the old record: %w", err)
		}
		if ov.Exists() {
			old, err := arbiter.Decode(data)
			if err != nil {
				return rec, fmt.Errorf("the old record: %w", err)
			}
			if old.ClusterID != b.list.Header.ClusterId {
				return rec, fmt.Errorf("the old record: %w: it belongs to cluster %s",
					ErrTaken, arbiter.FormatID(old.ClusterID))
			}
			minGeneration = max(minGeneration, old.Generation)
			if b.alone && old.Survivor.ID != b.leaderID {
				return rec, fmt.Errorf("the old record: %w: it does not name the member that leads alone, %s",
					ErrTaken, arbiter.FormatID(b.leaderID))
			}
		}
	}
	if b.alone && (!b.token.Present || b.token.Bad) {
		return rec, fmt.Errorf("%w: the member that leads alone has no token: "+
			"add a second member with `twok pair init`", pairtoken.ErrNotAPair)
	}
	b.move = failover.Move{Cluster: b.list.Header.ClusterId, Above: minGeneration}
	if b.alone {
		applied, err := b.appliedPosition(ctx)
		if err != nil {
			return rec, err
		}
		b.move.Survivor = b.leaderMember()
		b.move.Applied = applied
	}
	switch {
	case !v.Exists(), b.unusable, failover.IsRetired(rec):
	case b.move.Fits(rec):
		return rec, nil
	case failover.WasUsed(rec):
		return rec, fmt.Errorf("%w: %s, at generation %d, which a pair has used",
			ErrTaken, rec.ID, rec.Generation)
	case !b.Rebind:
		return rec, fmt.Errorf("%w: %s, from a move that was interrupted", ErrTaken, rec.ID)
	}
	stamp := failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
	return b.move.Record(arbiter.NewID(), stamp), nil
}

func (b *binder) leaderMember() arbiter.Member {
	i := slices.IndexFunc(b.list.Members, func(m *pb.Member) bool { return m.ID == b.leaderID })
	return arbiter.Member{ID: b.leaderID, Name: b.list.Members[i].Name}
}

// appliedPosition is an index that the lone leader has applied, with its term.
func (b *binder) appliedPosition(ctx context.Context) (arbiter.Position, error) {
	st, err := etcdapi.Status(ctx, b.client)
	if err != nil {
		return arbiter.Position{}, fmt.Errorf("status: %w", err)
	}
	if st.Leader != b.leaderID {
		return arbiter.Position{}, fmt.Errorf("%w: %s does not lead any more",
			ErrNoLeader, arbiter.FormatID(b.leaderID))
	}
	return arbiter.Position{Index: st.RaftAppliedIndex, Term: st.RaftTerm}, nil
}

// swap writes the record, and reads until that shows (P1). A token without its record would leave
// the pair unprotected.
func (b *binder) swap(ctx context.Context, prev arbiter.Version, next arbiter.Record) error {
	data, err := arbiter.Encode(next)
	if err != nil {
		return err
	}
	hasItsID := func(s readback.State) bool {
		rec, err := arbiter.Decode(s.Value)
		return err == nil && rec.ID == next.ID
	}
	_, err = readback.Write{From: prev, Value: data, ShownBy: hasItsID}.Do(ctx, b.Register)
	return err
}

// writeToken writes the token until its entry has the term that it names.
func (b *binder) writeToken(ctx context.Context, rec arbiter.Record) (err error) {
	before := b.token
	mayReplace := func(old failover.Token) error {
		if old.Present && !old.Bad && old.RecordID != rec.ID &&
			(old.RecordID != before.RecordID || !b.Rebind) {
			return fmt.Errorf("%w: %s", ErrBound, old.RecordID)
		}
		return nil
	}
	for range attempts {
		var t failover.Token
		if b.alone {
			t = failover.Token{RecordID: rec.ID, Generation: b.move.TokenGeneration(rec),
				Cluster: b.list.Header.ClusterId, Members: before.Members, Term: b.list.Header.RaftTerm}
			t, _, err = pairtoken.Put(ctx, b.client, t, mayReplace)
		} else {
			t, _, err = pairtoken.Write(ctx, b.Dialer, b.client, rec.ID, rec.Generation, mayReplace)
		}
		if err == nil && t.EntryTerm == t.Term {
			return nil
		}
		if errors.Is(err, ErrBound) || ctx.Err() != nil {
			break
		}
		if err == nil {
			list, lerr := b.client.MemberList(ctx)
			if lerr != nil {
				return fmt.Errorf("the pair token: %w", lerr)
			}
			b.list = list
			err = errors.New("the pair token: the term changed while it was written")
		}
	}
	return err
}
