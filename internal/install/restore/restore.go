package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/failpoint"
	"twok/internal/pair/backup"
	"twok/internal/pair/bind"
	"twok/internal/pair/bump"
	"twok/internal/pair/clientport"
	"twok/internal/pair/failover"
	"twok/internal/pair/force"
	"twok/internal/pair/member"
	"twok/internal/pair/replay"
	pairtoken "twok/internal/pair/token"
	"twok/internal/ui"
	"twok/walsurgery"
)

// The steps, each named after what has just been done.
var (
	stepFetched   = failpoint.Declare("restore/fetched")
	stepPrepared  = failpoint.Declare("restore/prepared")
	stepOrdered   = failpoint.Declare("restore/ordered")
	stepStopped   = failpoint.Declare("restore/stopped")
	stepNamed     = failpoint.Declare("restore/named") // the new data have the name for the old ones
	stepExchanged = failpoint.Declare("restore/exchanged")
	stepReleased  = failpoint.Declare("restore/released")
)

// Options are those of one restore.
type Options struct {
	Source  Source
	Target  Target
	Members clientport.Config
	// Keys are added to those in the data directory. A test directory gets no others.
	Keys backup.Keys

	// Register is nil for a restore without a record. Record is zero if Register has none.
	Register arbiter.Register
	Record   arbiter.Record
	Version  arbiter.Version
	Timeout  time.Duration // of a call to Register

	OverrideLive bool
	By           string
	Wait         time.Duration // for each of: the members to stop, and the restored one to lead
	Log          io.Writer
}

// Restore is one that is prepared.
type Restore struct {
	Plan Plan

	Options
	machine
	work      *workDir
	next      succession
	cluster   newCluster
	localID   uint64 // of the member that is replaced
	dialer    *etcdapi.Dialer
	localURL  string
	urls      []string     // of all members
	watched   <-chan error // nil: the record is not watched
	stopWatch context.CancelFunc
}

// Prepare makes the new member directory beside the old one.
//
// Errors: force.ErrAlive; backup.ErrNoKey; backup.ErrDamaged; walsurgery.ErrNoSpace; others.
func Prepare(ctx context.Context, o Options) (*Restore, error) {
	r := &Restore{Options: o, stopWatch: func() {}}
	if err := r.prepare(ctx); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// Close removes what was prepared and not used.
func (r *Restore) Close() error {
	r.stopWatch()
	if r.work == nil {
		return nil
	}
	return r.work.Close()
}

func (r *Restore) prepare(ctx context.Context) (err error) {
	r.machine, err = findMachine(ctx, r.Target)
	if err != nil {
		return err
	}
	if err := r.checkMachine(); err != nil {
		return err
	}
	past := r.readPast()
	if err := errors.Join(past.checkRecord(), r.connect()); err != nil {
		return err
	}
	own := r.Record
	if r.Register != nil {
		own.ID = past.recordID()
	}
	source, err := r.Source.resolve(ctx, own)
	if err != nil {
		return err
	}
	if r.Register != nil {
		if err := r.guard(ctx, &past); err != nil {
			return err
		}
	}
	for _, it := range source.items {
		// A pair that has moved, or was restored to new machines, has another name but the same keys.
		if _, isKnown := r.Source.Repository.Keys.Find(it.KeyID); isKnown {
			past.revision = max(past.revision, it.Revision)
			past.generation = max(past.generation, it.Generation)
		}
	}
	r.work, err = openWorkDir(r.dataDir)
	if err != nil {
		return err
	}
	if err := r.work.tryExchange(); err != nil {
		return err
	}
	return r.build(ctx, source, past)
}

func (r *Restore) checkMachine() error {
	switch {
	case r.Register == nil && (r.hasAgent || len(r.seen) > 0 && r.isRunning):
		return ui.Hint(ui.UsageError("%s has an agent, but no arbiter is set", r.dataDir),
			"pass the agent's --arbiter")
	case len(r.self.PeerURLs) > 0:
	case r.Register != nil:
		return ui.Hint(ui.UsageError("this member's peer URL is not known"),
			"start its agent and etcd, or pass --name and --peer-url")
	default:
		r.self.PeerURLs = []string{"http://localhost:2380"} // etcd's defaults
	}
	r.self.Name = cmp.Or(r.self.Name, "default")
	return nil
}

// readPast reads what it can, because the data may be lost or damaged.
func (r *Restore) readPast() evidence {
	past := evidence{record: r.Record, seen: r.seen, isSingle: r.site.Single}
	if at, err := member.ReadCheckpoint(r.dataDir); err == nil {
		past.revision = at.Revision
		r.Plan.Replaces = append(r.Plan.Replaces, Replaced{r.dataDir, at.Revision})
	}
	if r.Register == nil {
		members, _ := member.StoredMembers(r.dataDir)
		r.Plan.hasOthers = len(members) > 1
		return past
	}
	noName := func(string) (string, uint64, error) { return "", 0, nil }
	local, _ := force.ReadLocal(r.dataDir, noName)
	r.localID = local.Member
	if !local.Token.Bad && local.Token.Cluster == local.Cluster {
		past.token = local.Token
	}
	return past
}

// connect sends nothing.
func (r *Restore) connect() (err error) {
	access := r.Members.Access()
	if r.settings != nil {
		access = etcdsettings.Take(*r.settings, access).Complete(access)
	}
	r.localURL = access.Client.URL
	r.urls = append(slices.Clone(r.Members.URLs), r.localURL)
	for _, other := range r.site.Other {
		r.urls = append(r.urls, other.ClientURLs...)
	}
	r.urls = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(r.urls))),
		func(url string) bool { return url == "" })
	r.dialer, err = access.Dialer(nil)
	return err
}

// surveyTimeout is short, because an etcd that waits for its lock accepts calls and answers none.
const surveyTimeout = 2 * time.Second

func (r *Restore) survey(ctx context.Context, urls ...string) []etcdapi.Answer {
	return etcdapi.SurveyWithTimeout(ctx, r.dialer, urls, surveyTimeout)
}

// guard refuses a cluster that serves, and begins to watch the record.
func (r *Restore) guard(ctx context.Context, past *evidence) error {
	answers := r.survey(ctx, r.urls...)
	for _, a := range answers {
		if a.Member != 0 && a.Member != r.localID {
			past.revision = max(past.revision, a.Revision)
			r.Plan.Replaces = append(r.Plan.Replaces, Replaced{a.URL, a.Revision})
		}
	}
	alive := leading(answers, r.Record.ClusterID)
	switch {
	case r.Record.ID == "" && (past.isSingle || past.recordID() == "") && len(r.site.Other) == 0:
		return nil // this etcd is of no pair, and replacing it is the purpose
	case r.OverrideLive:
		r.Plan.IsLive = alive != nil
		return nil
	case alive != nil || isQuiet(r.Record):
		return alive
	}
	fmt.Fprintf(r.Log, "watching the record for %v: a running pair updates it about once a minute\n",
		bind.QuietTime)
	watched := make(chan error, 1)
	ctx, r.stopWatch = context.WithCancel(ctx)
	r.watched = watched
	go func() {
		watched <- force.Case{Version: r.Version}.Watch(ctx, r.Register, bind.QuietTime,
			func(time.Duration) {})
	}()
	return nil
}

// staged is the data directory in which the member is made.
func (r *Restore) staged() string { return r.work.path("data") }

func (r *Restore) build(ctx context.Context, source chosen, past evidence) (err error) {
	f, err := os.OpenFile(r.work.path("db"), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	r.Plan.Content, err = source.fill(ctx, f, r.dataDir)
	if err != nil {
		return err
	}
	if err := failpoint.Hit(stepFetched); err != nil {
		return err
	}
	synced := make(chan error, 1)
	go func() { synced <- f.Sync() }() // while the keys are read
	db, err := openDatabase(f.Name())
	if err != nil {
		return errors.Join(fmt.Errorf("read the snapshot: %w", err), <-synced)
	}
	if err := errors.Join(r.convert(db, past), db.Close(), <-synced); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), member.DBPath(r.staged())); err != nil {
		return err
	}
	if r.owner == nil {
		dirOwner, err := ownerOf(r.dataDir)
		if err != nil {
			return err
		}
		r.owner = &dirOwner
	}
	if err := finishTree(filepath.Join(r.staged(), "member"), *r.owner); err != nil {
		return err
	}
	return errors.Join(r.checkSpaceForClaim(f), ctx.Err(), failpoint.Hit(stepPrepared))
}

// checkSpaceForClaim leaves room for the agent's copies of the database and of the WAL.
func (r *Restore) checkSpaceForClaim(db *os.File) error {
	info, err := db.Stat()
	if err != nil || r.next.record.ID == "" {
		return err
	}
	return walsurgery.SpaceFor(r.dataDir, replay.Space(info.Size(), 0)+reserve)
}

// convert makes the new cluster's files, and rewrites the database for it.
func (r *Restore) convert(db *database, past evidence) (err error) {
	if r.version != 0 && db.version > r.version {
		return ui.Hint(fmt.Errorf("the snapshot is of etcd %s, but this machine has etcd %s",
			versionText(db.version), versionText(r.version)), "upgrade etcd on both machines first")
	}
	r.next = past.succeed(db.snapshotFacts, r.Register != nil, arbiter.NewID())
	rec := r.next.record
	members := []etcdapi.Member{r.self}
	if rec.ID != "" {
		members = append(members, otherMember(r.machine, r.Record))
	}
	r.cluster, err = createCluster(r.staged(), members, rec.ClusterID)
	if err != nil {
		return err
	}
	keys, err := r.ownKeys(db.snapshotFacts)
	if err != nil {
		return err
	}
	r.describe(db.snapshotFacts)
	r.Plan.IsForeign = past.recordID() != "" && db.token.Present &&
		db.token.RecordID != past.recordID()
	return db.rewrite(r.cluster, r.next.revision, keys)
}

// ownKeys are twok's keys in the restored data.
func (r *Restore) ownKeys(s snapshotFacts) ([]*mvccpb.KeyValue, error) {
	rec := r.next.record
	bumps, err := json.Marshal(append(s.bumps, bump.Bump{From: s.revision, To: r.next.revision,
		Claim: bump.Claim{RecordID: rec.ID, Generation: r.next.generation},
		Index: r.cluster.index, Term: r.cluster.term}))
	if err != nil {
		return nil, err
	}
	keys := []*mvccpb.KeyValue{{Key: []byte(bump.Key), Value: bumps}}
	// The snapshot's own backup key may have been retired since, so the agents choose the newest.
	stored, _ := backup.StoredKeys(r.dataDir) // a damaged file has none
	r.Plan.NewKey = s.keyID != "" && len(stored.With(r.Keys...)) == 0
	if rec.ID == "" {
		return keys, nil
	}
	// The order supersedes this token, and its entry is in no log. So it allows no claim of its own.
	token, err := pairtoken.Encode(failover.Token{Present: true, RecordID: rec.ID,
		Generation: r.next.generation, Cluster: rec.ClusterID, Members: [2]uint64(r.cluster.voters),
		Term: r.cluster.term}, arbiter.NewNonce())
	return append(keys, &mvccpb.KeyValue{Key: []byte(pairtoken.Key), Value: token}), err
}
