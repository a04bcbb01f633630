package postmortem

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/walsurgery"
)

// Dir is the directory in the data directory that gets one small JSON file for each claim and each
// rejoin: docs/design/formats.md. twok reads none of them and deletes none of them.
const Dir = "twok-postmortem"

// The kinds of a post-mortem.
const (
	KindClaim       = "claim"        // an append (P8)
	KindForcedClaim = "forced-claim" // an append that a person asked for (P18)
	KindRejoinLog   = "return-log"   // the WAL under a new member ID
	KindRejoinEmpty = "return-empty" // an empty WAL under a new member ID, the old directory set aside
)

const (
	// maxWriteDelay is the longest delay of a file, because etcd may stay down after the append (P16).
	maxWriteDelay = 10 * time.Second
	// closeTimeout bounds how long Close waits for the files.
	closeTimeout = 3 * time.Second
)

// Recorder collects what a critical section does and writes it once etcd may run again. Nothing
// waits for a write, and a failed write stops nothing. Safe for concurrent use.
type Recorder struct {
	DataDir string
	Logger  *zap.Logger

	mu      sync.Mutex
	last    *arbiter.Record // as read last
	before  *arbiter.Record // what the claim replaces
	claimed *arbiter.Record
	data    failover.Data
	pending []report
	writers sync.WaitGroup
	writeMu sync.Mutex
}

// report is the content of a file. Its fields are documented and must stay as they are.
type report struct {
	Format         int             `json:"format"`
	Kind           string          `json:"kind"`
	Time           string          `json:"time"`
	Twok           string          `json:"twok"`
	DataDir        string          `json:"data_dir"`
	ClusterID      string          `json:"cluster_id"`
	MemberID       string          `json:"member_id"`
	Generation     uint64          `json:"generation"`
	Reason         string          `json:"reason"`
	Takeover       string          `json:"takeover,omitempty"`
	TakeoverReason string          `json:"takeover_reason,omitempty"`
	Error          string          `json:"error,omitempty"`
	Plan           any             `json:"plan"`
	Before         state           `json:"before"`
	After          state           `json:"after"`
	OldRecord      json.RawMessage `json:"record_before,omitempty"`
	Record         json.RawMessage `json:"record,omitempty"`

	at time.Time
}

type state struct {
	Log      *logState  `json:"log,omitempty"`
	Data     *dataState `json:"data,omitempty"`
	MemberID string     `json:"member_id,omitempty"`
	Kept     string     `json:"kept,omitempty"`
}

type logState struct {
	MemberID  string              `json:"member_id"`
	ClusterID string              `json:"cluster_id"`
	Term      uint64              `json:"term"`
	Vote      string              `json:"vote"`
	Commit    uint64              `json:"commit"`
	Snapshot  walsurgery.Position `json:"snapshot"`
	First     walsurgery.Position `json:"first"`
	Last      walsurgery.Position `json:"last"`
	Segments  int                 `json:"segments"`
	Bytes     int64               `json:"bytes"`
	Torn      string              `json:"torn,omitempty"`
}

type dataState struct {
	Problem  string   `json:"problem,omitempty"`
	MemberID string   `json:"member_id,omitempty"`
	Name     string   `json:"name,omitempty"`
	Applied  uint64   `json:"applied"`
	Voters   []string `json:"voters"`
	Token    *token   `json:"token,omitempty"`
}

type token struct {
	RecordID   string   `json:"record_id"`
	Generation uint64   `json:"generation"`
	Members    []string `json:"members"`
	Term       uint64   `json:"term"`
	Index      uint64   `json:"index,omitempty"`
}

type rejoinPlan struct {
	MemberID string `json:"member_id"`
	KeepLog  bool   `json:"keep_log"`
}

// OnRecordRead is called after each read of the record.
func (p *Recorder) OnRecordRead(r arbiter.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = &r
}

// GenerationSuffix is the record's generation, for the name of a directory that is set aside in
// favour of that generation's history. It is empty if no record was read.
func (p *Recorder) GenerationSuffix() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil {
		return ""
	}
	return fmt.Sprintf("-g%d", p.last.Generation)
}

// OnClaim is called before the compare-and-swap of a claim is sent.
func (p *Recorder) OnClaim(r arbiter.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.before = p.last
	p.claimed = &r
}

// OnDataRead is called with the data that a claim or a rejoin is decided on.
func (p *Recorder) OnDataRead(d failover.Data) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.data = d
}

// OnAppend is called after the plan was carried out, or has failed half-way. kept is the replaced
// log, if any.
func (p *Recorder) OnAppend(before walsurgery.Summary, plan walsurgery.Plan,
	after walsurgery.Summary, kept string, why failover.Fallback, err error) {
	p.onAppend(before, plan, after, kept, failover.Takeover{Fallback: why}, err)
}

// OnLiveAppend is called when a live append has ended. err says why it is incomplete.
func (p *Recorder) OnLiveAppend(before walsurgery.Summary, plan walsurgery.Plan,
	saved failover.RaftState, err error) {
	after := before
	after.HardState = walsurgery.HardState{Term: saved.Term, Vote: saved.Vote, Commit: saved.Commit}
	after.Last = walsurgery.Position(saved.Last)
	p.onAppend(before, plan, after, "", failover.Takeover{Live: true}, err)
}

func (p *Recorder) onAppend(before walsurgery.Summary, plan walsurgery.Plan,
	after walsurgery.Summary, kept string, how failover.Takeover, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := report{Kind: KindClaim, Plan: plan, Takeover: how.Way(),
		TakeoverReason: how.Fallback.String(),
		MemberID:       arbiter.KnownID(plan.Owner.MemberID),
		ClusterID:      arbiter.KnownID(before.ClusterID),
		Before:         state{Log: logOf(before), Data: dataOf(p.data)},
		After:          state{Log: logOf(after), Kept: kept}}
	if err != nil {
		m.Error = err.Error()
		m.After.Log = nil
	}
	if p.claimed != nil {
		m.Generation = p.claimed.Generation
		m.Reason = p.claimed.Reason
		if p.claimed.Forced {
			m.Kind = KindForcedClaim
		}
	}
	m.OldRecord = m.encode(p.before)
	m.Record = m.encode(p.claimed)
	p.enqueue(m)
}

// OnRejoin is called when the WAL has its new ID. before is nil if the old log could not be read.
func (p *Recorder) OnRejoin(before *walsurgery.Summary, act failover.Action, keep bool,
	why failover.Reason, kept string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := report{Kind: KindRejoinLog, ClusterID: arbiter.KnownID(act.Cluster), Reason: why.String(),
		Plan:   rejoinPlan{MemberID: arbiter.KnownID(act.ID), KeepLog: keep},
		Before: state{Data: dataOf(p.data)}, After: state{MemberID: arbiter.KnownID(act.ID), Kept: kept}}
	if before != nil {
		m.MemberID = arbiter.KnownID(before.MemberID)
		m.Before.Log = logOf(*before)
	}
	if !keep {
		m.Kind = KindRejoinEmpty
	}
	if p.last != nil {
		m.Generation = p.last.Generation
		m.Record = m.encode(p.last)
	}
	p.enqueue(m)
}

// enqueue holds m until etcd may run again, or for maxWriteDelay. p.mu is held.
func (p *Recorder) enqueue(m report) {
	m.at = time.Now().UTC()
	m.Format = 1
	m.Time = m.at.Format(timeFormat)
	m.Twok = buildVersion()
	m.DataDir = p.DataDir
	p.pending = append(p.pending, m)
	time.AfterFunc(maxWriteDelay, func() { p.Flush() })
}

// Flush begins to write what is pending and returns at once.
func (p *Recorder) Flush() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.pending {
		p.writers.Go(func() {
			p.writeMu.Lock() // names are chosen one after the other
			defer p.writeMu.Unlock()
			if path, err := m.write(p.DataDir); err != nil {
				p.Logger.Warn("the post-mortem of the last operation could not be written; the agent continues",
					zap.Error(err))
			} else {
				p.Logger.Info("post-mortem", zap.String("kind", m.Kind), zap.String("path", path))
			}
		})
	}
	p.pending = nil
}

// Close writes what is pending and waits for all of it, but not for ever.
func (p *Recorder) Close() {
	p.Flush()
	done := make(chan struct{})
	go func() { p.writers.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(closeTimeout):
		p.Logger.Warn("gave up waiting for a post-mortem to be written",
			zap.String("directory", filepath.Join(p.DataDir, Dir)))
	}
}

const timeFormat = "2006-01-02T15:04:05.000Z"

// write makes GENERATION-KIND-TIME.json, durably, in a directory that only its owner reads. After
// an error there is no file.
func (m report) write(dataDir string) (path string, err error) {
	dir := filepath.Join(dataDir, Dir)
	defer func() {
		if err != nil {
			err = fmt.Errorf("post-mortem in %s: %w; make sure that this user owns the directory and that "+
				"there is free space", dir, err)
		}
	}()
	b, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return "", err
	}
	if err := makeDir(dir); err != nil {
		return "", err
	}
	stamp := m.at.Format("20060102T150405.000Z")
	base := filepath.Join(dir, fmt.Sprintf("%08d-%s-%s", m.Generation, m.Kind, stamp))
	path = base + ".json"
	for i := 2; ; i++ {
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			break
		} else if err != nil {
			return "", err
		}
		path = fmt.Sprintf("%s.%d.json", base, i)
	}
	if err := member.WriteDurably(path, append(b, '\n')); err != nil {
		// A half-written file is of no use.
		if rerr := os.Remove(path + ".tmp"); rerr != nil && !errors.Is(rerr, fs.ErrNotExist) {
			err = errors.Join(err, rerr)
		}
		return "", err
	}
	return path, nil
}

func makeDir(dir string) error {
	switch err := os.Mkdir(dir, 0o700); {
	case errors.Is(err, fs.ErrExist):
		st, err := os.Lstat(dir) // root must not follow a symlink in another user's directory
		if err == nil && !st.IsDir() {
			err = fmt.Errorf("%s is not a directory", dir)
		}
		return err
	case err != nil:
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(member.GiveToOwner(d), d.Close(), walsurgery.SyncDir(filepath.Dir(dir)))
}

func logOf(s walsurgery.Summary) *logState {
	return &logState{MemberID: arbiter.KnownID(s.MemberID), ClusterID: arbiter.KnownID(s.ClusterID),
		Term: s.HardState.Term, Vote: arbiter.KnownID(s.Vote), Commit: s.Commit, Snapshot: s.Snapshot,
		First: s.First, Last: s.Last, Segments: s.Segments, Bytes: s.LogBytes, Torn: s.TornAt}
}

func dataOf(d failover.Data) *dataState {
	out := &dataState{MemberID: arbiter.KnownID(d.Member), Name: d.Name,
		Applied: d.Applied, Voters: []string{}}
	if d.Problem != failover.None {
		out.Problem = d.Problem.String()
	}
	for _, id := range d.Confs.Applied.IDs {
		if id != 0 {
			out.Voters = append(out.Voters, arbiter.KnownID(id))
		}
	}
	if t := d.Token; t.Present && !t.Bad {
		out.Token = &token{RecordID: t.RecordID, Generation: t.Generation,
			Term: t.Term, Index: d.TokenIndex,
			Members: []string{arbiter.KnownID(t.Members[0]), arbiter.KnownID(t.Members[1])}}
	}
	return out
}

// encode is the record as it is in the store.
func (m *report) encode(r *arbiter.Record) json.RawMessage {
	if r == nil {
		return nil
	}
	b, err := arbiter.Encode(*r)
	if err != nil { // not expected, because the record was read from the store or written to it
		m.Error += fmt.Sprintf("the record cannot be encoded: %v", err)
		return nil
	}
	return b
}

// buildVersion is the module's version; empty for a build without one.
func buildVersion() string {
	if bi, ok := debug.ReadBuildInfo(); ok {
		return bi.Main.Version
	}
	return ""
}
