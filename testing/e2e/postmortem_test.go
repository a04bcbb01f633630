package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/postmortem"
	"twok/testing/lab"
	"twok/walsurgery"
)

// postMortem is one file, as docs/design/formats.md has it.
type postMortem struct {
	path string

	Format         int             `json:"format"`
	Kind           string          `json:"kind"`
	MemberID       string          `json:"member_id"`
	ClusterID      string          `json:"cluster_id"`
	Generation     uint64          `json:"generation"`
	Reason         string          `json:"reason"`
	Takeover       string          `json:"takeover"`
	TakeoverReason string          `json:"takeover_reason"`
	Error          string          `json:"error"`
	Plan           json.RawMessage `json:"plan"`
	Before         struct {
		Log *struct {
			MemberID string              `json:"member_id"`
			Term     uint64              `json:"term"`
			Last     walsurgery.Position `json:"last"`
		} `json:"log"`
		Data *struct {
			Problem string   `json:"problem"`
			Voters  []string `json:"voters"`
			Token   *struct {
				Generation uint64 `json:"generation"`
			} `json:"token"`
		} `json:"data"`
	} `json:"before"`
	After struct {
		Log *struct {
			Term   uint64              `json:"term"`
			Vote   string              `json:"vote"`
			Commit uint64              `json:"commit"`
			Last   walsurgery.Position `json:"last"`
		} `json:"log"`
		MemberID string `json:"member_id"`
		Kept     string `json:"kept"`
	} `json:"after"`
	RecordBefore json.RawMessage `json:"record_before"`
	Record       json.RawMessage `json:"record"`
}

func (m postMortem) record(t *testing.T, raw json.RawMessage) arbiter.Record {
	t.Helper()
	rec, err := arbiter.Decode(raw)
	if err != nil {
		t.Fatalf("%s: the record: %v", m.path, err)
	}
	return rec
}

// postMortems waits for n of them beside the data of a site and checks their names and modes.
func (p *pair) postMortems(site string, n int) []postMortem {
	p.Helper()
	dir := filepath.Join(p.Site(site).DataDir, postmortem.Dir)
	var names []string
	lab.Eventually(p, fmt.Sprintf("%d post-mortems of %s", n, site), func(context.Context) (err error) {
		if names, err = filepath.Glob(filepath.Join(dir, "*.json")); err == nil && len(names) != n {
			err = fmt.Errorf("there are %q", names)
		}
		return err
	})
	var out []postMortem
	for _, name := range names {
		b, err := os.ReadFile(name)
		p.Must(err)
		m := postMortem{path: name}
		if err := json.Unmarshal(b, &m); err != nil {
			p.Fatalf("%s: %v", name, err)
		}
		if want := fmt.Sprintf("%08d-%s-", m.Generation, m.Kind); m.Format != 1 || !strings.HasPrefix(filepath.Base(name), want) {
			p.Errorf("%s: format %d, generation %d, kind %s", name, m.Format, m.Generation, m.Kind)
		}
		st, err := os.Stat(name)
		p.Must(err)
		if st.Mode().Perm() != 0o600 {
			p.Errorf("%s has mode %s", name, st.Mode())
		}
		out = append(out, m)
	}
	st, err := os.Stat(dir)
	p.Must(err)
	if st.Mode().Perm() != 0o700 {
		p.Errorf("%s has mode %s", dir, st.Mode())
	}
	return out
}

// TestPostMortems: a claim and a rejoin leave one file each, which say what was planned, what was
// there before and after, and the record; so does a rejoin from an empty log.
func TestPostMortems(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := start(t, minor)
		p.panicsOK = true // etcd's answer to a damaged WAL
		leader := p.LeaderSite()
		loser := lab.Other(leader)
		p.Must(p.Site(loser).Kill())
		p.WaitForWrite("a write by the survivor")
		p.Must(p.Site(loser).Start())
		rec := p.wholeAndAudited()

		m := p.postMortems(leader, 1)[0]
		var plan walsurgery.Plan
		if err := json.Unmarshal(m.Plan, &plan); err != nil {
			t.Fatal(err)
		}
		before, after := m.record(t, m.RecordBefore), m.record(t, m.Record)
		switch {
		case m.Kind != postmortem.KindClaim || m.Error != "" || m.Generation != after.Generation:
			t.Errorf("%s: %q of generation %d, error %q", m.path, m.Kind, m.Generation, m.Error)
		case before.ID != rec.ID || after.ID != rec.ID || after.Generation != before.Generation+1 || after.Survivor.Name != leader:
			t.Errorf("%s: generation %d became %d, survivor %q", m.path, before.Generation, after.Generation, after.Survivor.Name)
		case fmt.Sprintf("%016x", after.Survivor.ID) != m.MemberID || fmt.Sprintf("%016x", rec.ClusterID) != m.ClusterID:
			t.Errorf("%s: member %s of cluster %s", m.path, m.MemberID, m.ClusterID)
		case m.Before.Log == nil || m.After.Log == nil || m.Before.Data == nil || m.Before.Data.Token == nil:
			t.Errorf("%s: before %+v, after %+v", m.path, m.Before, m.After)
		case m.Before.Log.Last != plan.Last || m.After.Log.Last != plan.End || m.After.Log.Commit != plan.End.Index ||
			m.After.Log.Term != plan.Term || m.After.Log.Vote != m.MemberID || plan.Fork != walsurgery.Position(after.Fork):
			t.Errorf("%s: the plan %v, before %+v, after %+v, fork %v", m.path, plan, *m.Before.Log, *m.After.Log, after.Fork)
		case len(m.Before.Data.Voters) != 2 || m.Before.Data.Token.Generation != before.Generation:
			t.Errorf("%s: the data before: %+v", m.path, *m.Before.Data)
		}

		m = p.postMortems(loser, 1)[0]
		var ret struct {
			MemberID string `json:"member_id"`
			KeepLog  bool   `json:"keep_log"`
		}
		if err := json.Unmarshal(m.Plan, &ret); err != nil {
			t.Fatal(err)
		}
		if m.Kind != postmortem.KindRejoinLog || !ret.KeepLog || ret.MemberID != m.After.MemberID || ret.MemberID == m.MemberID ||
			m.Before.Log == nil || m.Before.Log.MemberID != m.MemberID || m.record(t, m.Record).Generation != rec.Generation {
			t.Errorf("%s: %+v, plan %+v", m.path, m, ret)
		}
		if _, err := walsurgery.ReadMetadata(m.After.Kept); err != nil {
			t.Errorf("%s: what was kept: %v", m.path, err)
		}

		p.Must(p.Site(loser).Kill())
		p.damage(loser, inData)
		p.WaitForWrite("a write by the survivor")
		p.Must(p.Site(loser).Start())
		rec = p.wholeAndAudited()
		m = p.postMortems(loser, 2)[1]
		if err := json.Unmarshal(m.Plan, &ret); err != nil {
			t.Fatal(err)
		}
		if m.Kind != postmortem.KindRejoinEmpty || ret.KeepLog || m.Reason != "data-unreadable" || m.Generation != rec.Generation ||
			!strings.Contains(m.After.Kept, "member.set-aside-") || m.Before.Log != nil || m.Before.Data.Problem != "data-unreadable" {
			t.Errorf("%s: %+v, plan %+v", m.path, m, ret)
		}
		if _, err := os.Stat(filepath.Join(m.After.Kept, "snap", "db")); err != nil {
			t.Errorf("%s: what was kept: %v", m.path, err)
		}
		p.postMortems(leader, 2)
	})
}

// TestPostMortemByHand: the claim by hand leaves one too, before the command ends; a refused one
// and a dry run do not.
func TestPostMortemByHand(t *testing.T) {
	long(t)
	p := start(t, "3.6", external, neverClaims)
	self := p.Site(p.LeaderSite())
	other := p.Site(lab.Other(self.Name))
	p.Writer.Stop()
	for _, s := range []*lab.Site{self, other} { // agents first: neither shall claim
		s.StopAgent()
	}
	p.Must(other.Stop())
	self.PauseRestarter()
	p.Must(self.StopEtcd())
	survive := func(want int, url string, more ...string) {
		t.Helper()
		args := append([]string{"wal", "survive", "--arbiter", url, "--trace", p.traceOf(self.DataDir)}, more...)
		if url != p.Arbiter {
			args = []string{"wal", "survive", "--arbiter", url}
		}
		if code, out, stderr := p.run(append(args, self.DataDir)...); code != want {
			t.Errorf("survive %q: status %d, want %d; %s%s", more, code, want, out, stderr)
		}
	}
	survive(0, p.Arbiter, "--dry-run")
	survive(32, p.Arbiter+"-other")
	if names, err := filepath.Glob(filepath.Join(self.DataDir, postmortem.Dir, "*")); err != nil || len(names) > 0 {
		t.Errorf("a dry run and a refusal left %q, %v", names, err)
	}
	survive(0, p.Arbiter)
	names, err := filepath.Glob(filepath.Join(self.DataDir, postmortem.Dir, "*.json"))
	if err != nil || len(names) != 1 {
		t.Fatalf("after the command: %q, %v", names, err)
	}
	if m := p.postMortems(self.Name, 1)[0]; m.Kind != postmortem.KindClaim || m.Generation != 2 {
		t.Errorf("%s: %+v", m.path, m)
	}
	p.Must(self.Start())
	p.Must(self.WaitServing(p.WaitContext()))
	p.Must(other.Start())
	p.WaitForWhole()
	p.Log(p.Audit())
}

// TestPostMortemCannotBeWritten: a post-mortem that cannot be written, because its directory is
// something else, or belongs to nobody, or its disk is full, is logged; the failover and
// the rejoin are as ever.
func TestPostMortemCannotBeWritten(t *testing.T) {
	long(t)
	t.Run("not a directory", func(t *testing.T) {
		unwritable(t, "not a directory", func(dir string) error { return os.WriteFile(dir, nil, 0o600) })
	})
	t.Run("a symlink", func(t *testing.T) {
		unwritable(t, "not a directory", func(dir string) error { return os.Symlink(t.TempDir(), dir) })
	})
	t.Run("read only", func(t *testing.T) {
		if !lab.InMountNamespace(t) {
			return
		}
		unwritable(t, "read-only file system", func(dir string) error {
			return errors.Join(os.Mkdir(dir, 0o700), syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_RDONLY, "size=16k"))
		})
	})
	t.Run("full", func(t *testing.T) {
		if !lab.InMountNamespace(t) {
			return
		}
		unwritable(t, "no space left on device", func(dir string) error {
			err := errors.Join(os.Mkdir(dir, 0o700), syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=16k"))
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, "somebody's"), make([]byte, 16<<10), 0o600)
			}
			return err
		})
	})
}

func unwritable(t *testing.T, says string, spoil func(dir string) error) {
	p := prepare(t, "3.7")
	for _, name := range lab.Sites {
		dir := filepath.Join(p.Site(name).DataDir, postmortem.Dir)
		p.Must(os.MkdirAll(filepath.Dir(dir), 0o700))
		p.Must(spoil(dir))
		t.Cleanup(func() { _ = syscall.Unmount(dir, 0) }) // where it was mounted
	}
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.Write()
	p.failover(lab.CutLink)
	for _, name := range lab.Sites {
		lab.Eventually(p, "the log of "+name+" mentions it", func(context.Context) error {
			if l := strings.Join(p.agentLines(name), "\n"); !strings.Contains(l, "post-mortem in ") || !strings.Contains(l, says) {
				return errors.New("not yet")
			}
			return nil
		})
		left, err := filepath.Glob(filepath.Join(p.Site(name).DataDir, postmortem.Dir, "*.json*"))
		if err != nil || len(left) > 0 {
			t.Errorf("%s: left over: %q, %v", name, left, err)
		}
	}
}
