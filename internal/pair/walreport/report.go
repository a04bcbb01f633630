package walreport

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"go.uber.org/zap"

	"twok/internal/ui"
	"twok/walsurgery"
)

// Report is what `twok wal inspect --json` prints.
type Report struct {
	Dir     string   `json:"dir"`
	Locked  bool     `json:"locked"` // another process, normally etcd, holds the lock
	Member  ui.HexID `json:"member"`
	Cluster ui.HexID `json:"cluster"`

	Term   uint64   `json:"term"`
	Vote   ui.HexID `json:"vote"`
	Commit uint64   `json:"commit"`

	Snapshot     walsurgery.Position `json:"snapshot"`
	HasConfState bool                `json:"has_conf_state"`
	Voters       []ui.HexID          `json:"voters"`
	Learners     []ui.HexID          `json:"learners"`

	First        walsurgery.Position `json:"first"`
	Last         walsurgery.Position `json:"last"`
	Entries      int                 `json:"entries"`
	Unsupported  int                 `json:"unsupported"`
	Inconsistent string              `json:"inconsistent"`

	Torn     bool   `json:"torn"`
	TornAt   string `json:"torn_at"`
	Segments int    `json:"segments"`
	Bytes    int64  `json:"bytes"`
	LogBytes int64  `json:"log_bytes"`

	Changes []Entry `json:"changes"` // every membership change in the log
	Tail    []Entry `json:"tail"`    // the last entries
}

// Entry is one entry of the log.
type Entry struct {
	Index   uint64    `json:"index"`
	Term    uint64    `json:"term"`
	Kind    string    `json:"kind"` // normal, other, or the change's type
	Member  *ui.HexID `json:"member,omitempty"`
	Context string    `json:"context,omitempty"` // etcd's JSON
	Bytes   int       `json:"bytes"`
	Error   string    `json:"error,omitempty"`
}

// Inspect reads the WAL in dir, which is a data directory or the WAL directory itself. The report
// has the last tail entries.
func Inspect(dir string, tail int) (*Report, error) {
	dir = walDirOf(dir)
	l, err := walsurgery.Inspect(zap.NewNop(), dir)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	locked, err := walsurgery.Locked(dir)
	if err != nil {
		return nil, err
	}
	s := l.Summary()
	r := &Report{Dir: dir, Locked: locked,
		Member: ui.HexID(s.MemberID), Cluster: ui.HexID(s.ClusterID),
		Term: s.HardState.Term, Vote: ui.HexID(s.Vote), Commit: s.Commit,
		Snapshot: s.Snapshot, HasConfState: s.HasConfState,
		Voters: hexIDs(s.Voters), Learners: hexIDs(s.Learners), First: s.First, Last: s.Last,
		Entries: s.Entries, Unsupported: s.Unsupported, Inconsistent: s.Inconsistent,
		Torn: s.Torn, TornAt: s.TornAt, Segments: s.Segments, Bytes: s.Bytes, LogBytes: s.LogBytes,
		Changes: []Entry{}, Tail: []Entry{}}
	for e := range l.Changes() {
		r.Changes = append(r.Changes, describe(e))
	}
	for e := range l.From(s.Last.Index - min(uint64(tail), s.Last.Index) + 1) {
		r.Tail = append(r.Tail, describe(e))
	}
	return r, nil
}

// walDirOf finds the WAL below a data directory.
func walDirOf(dir string) string {
	if sub := filepath.Join(dir, "member", "wal"); isDir(sub) {
		return sub
	}
	return dir
}

func isDir(name string) bool {
	st, err := os.Stat(name)
	return err == nil && st.IsDir()
}

func describe(e walsurgery.Entry) Entry {
	w := Entry{Index: e.Index, Term: e.Term, Kind: e.Kind.String(), Bytes: len(e.Data)}
	if e.Kind == walsurgery.KindConfChange {
		id := ui.HexID(e.Change.NodeID)
		w.Kind = e.Change.Type.String()
		w.Member = &id
		w.Context = string(e.Change.Context)
		w.Bytes = len(e.Change.Context)
	}
	if e.Err != nil {
		w.Error = e.Err.Error()
	}
	return w
}

func hexIDs(ids []uint64) []ui.HexID {
	out := make([]ui.HexID, len(ids))
	for i, id := range ids {
		out[i] = ui.HexID(id)
	}
	return out
}

// Show writes the report for people.
func (r *Report) Show(out io.Writer) error {
	w, row := ui.NewTable(out)
	yes := map[bool]string{true: "yes", false: "no"}
	row("WAL", "%s", r.Dir)
	row("locked", "%s", map[bool]string{true: "yes, etcd runs", false: "no"}[r.Locked])
	row("member", "%s of cluster %s", r.Member, r.Cluster)
	row("hard state", "term %d, vote %s, commit %d", r.Term, r.Vote, r.Commit)
	row("snapshot", "%s, voters %v, learners %v", r.Snapshot, r.Voters, r.Learners)
	if !r.HasConfState {
		row("", "it carries no configuration (written before etcd 3.5)")
	}
	row("log", "%s to %s, %d entries, %d after commit",
		r.First, r.Last, r.Entries, r.Last.Index-min(r.Commit, r.Last.Index))
	if r.Unsupported > 0 {
		row("", "%d entries of an unsupported kind", r.Unsupported)
	}
	if r.Inconsistent != "" {
		row("inconsistent", "%s", r.Inconsistent)
	}
	row("torn tail", "%s", yes[r.Torn])
	if r.Torn {
		row("", "%s", r.TornAt)
	}
	row("files", "%d segments, %d bytes, %d written", r.Segments, r.Bytes, r.LogBytes)
	if err := w.Flush(); err != nil {
		return err
	}
	list := func(title string, entries []Entry) error {
		if len(entries) == 0 {
			return nil
		}
		fmt.Fprintf(out, "\n%s\n", title)
		fmt.Fprintf(w, "  INDEX\tTERM\tKIND\tMEMBER\tBYTES\t\n")
		for _, e := range entries {
			id := "-"
			more := strings.TrimSpace(e.Context + " " + e.Error)
			if e.Member != nil {
				id = e.Member.String()
			}
			fmt.Fprintf(w, "  %d\t%d\t%s\t%s\t%d\t%s\n", e.Index, e.Term, e.Kind, id, e.Bytes, more)
		}
		return w.Flush()
	}
	if err := list("membership changes", r.Changes); err != nil {
		return err
	}
	return list("last entries", r.Tail)
}
