package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/testing/chaos/history"
	"twok/testing/chaos/trace"
	"twok/testing/lab"
)

// Pair says where to inspect a pair, regardless of who runs it.
type Pair struct {
	Members [2]Member // in the order of lab.Sites
	// Record reads the arbiter's record; nil: there are no agents.
	Record func(context.Context) (arbiter.Record, error)
	// End stops the agents, so that they do not react, and then the etcds, which flush their data.
	End func() error
}

// Member is one member of a Pair. It is named after its site.
type Member struct {
	lab.AuditMember
	DataDir, Trace string
}

func (m Member) client() (*clientv3.Client, error) {
	cfg, err := m.TLS.Client()
	if err != nil {
		return nil, err
	}
	return lab.Dial(m.ClientURL, cfg)
}

// pair describes this cluster as a Pair.
func (c *Cluster) pair() Pair {
	p := Pair{Record: c.Record, End: c.end}
	if c.Options.Mode == "bare" {
		p.Record = nil
	}
	for i, m := range c.AuditMembers() {
		p.Members[i] = Member{AuditMember: m, DataDir: c.Site(m.Name).DataDir, Trace: c.Site(m.Name).Trace}
	}
	return p
}

// Collect inspects the pair at the end of a run.
func (c *Cluster) Collect(ctx context.Context) (*history.Final, error) {
	if n := len(c.Members()); n != len(lab.Sites) {
		return nil, fmt.Errorf("collect the history of %d members: only that of a pair is read; use Audit", n)
	}
	return c.pair().Collect(ctx)
}

// Collect inspects the pair at the end of a run: first over the API while both members serve, then,
// after End, in the databases and the agents' traces. Whatever could not be read is an error, and
// is missing from the result.
func (p Pair) Collect(ctx context.Context) (*history.Final, error) {
	f := &history.Final{}
	err := p.overAPI(ctx, f)
	for errors.Is(err, rpctypes.ErrCompacted) && ctx.Err() == nil { // auto-compaction came in between; this ends, as nobody writes any more
		f = &history.Final{}
		err = p.overAPI(ctx, f)
	}
	if err != nil {
		f.HashRevision = 0 // hashes, compactions and keys are not all there
		return f, fmt.Errorf("inspect the members over the API: %w", err)
	}
	var errs []error
	if p.Record != nil {
		rec, err := p.Record(ctx)
		if err != nil {
			errs = append(errs, fmt.Errorf("read the record: %w", err))
		} else {
			f.Record = &history.Record{Generation: rec.Generation}
			for _, h := range rec.History {
				if h.First != 0 {
					f.Record.Tenures = append(f.Record.Tenures, history.Tenure{First: h.First, Last: h.Last, Survivor: h.Survivor})
				}
			}
		}
	}
	if err := p.End(); err != nil {
		return f, errors.Join(append(errs, fmt.Errorf("end the members: %w", err))...)
	}
	for i := range f.Members {
		m := &f.Members[i]
		var err error
		m.Disk, m.DiskLeases, m.DiskCompact, err = readDatabase(filepath.Join(p.Members[i].DataDir, "member", "snap", "db"))
		if err != nil {
			errs = append(errs, fmt.Errorf("read the database of %s: %w", m.Site, err))
		}
		if m.Replaced, m.Touched, err = replaced(p.Members[i].DataDir); err != nil {
			errs = append(errs, fmt.Errorf("list what %s has replaced: %w", m.Site, err))
		}
	}
	if p.Record != nil {
		if err := p.traces(f); err != nil {
			errs = append(errs, err)
		}
	}
	return f, errors.Join(errs...)
}

// end stops the agents, so that they do not react, and then the etcds, which flush their data.
func (c *Cluster) end() error {
	var errs []error
	for _, name := range lab.Sites {
		s := c.Site(name)
		if c.Options.Mode == "signal" {
			s.PauseRestarter()
		}
		s.KillAgent()
	}
	for _, name := range lab.Sites {
		errs = append(errs, c.Site(name).StopEtcd())
	}
	return errors.Join(errs...)
}

func (p Pair) overAPI(ctx context.Context, f *history.Final) error {
	clients := map[string]*clientv3.Client{}
	for _, m := range p.Members {
		cl, err := m.client()
		if err != nil {
			return err
		}
		defer cl.Close()
		clients[m.Name] = cl
	}
	var err error
	if f.Linear, f.HashRevision, _, err = Keys(ctx, clients["a"], "", 0); err != nil {
		return fmt.Errorf("linearizable read: %w", err)
	}
	for _, name := range lab.Sites {
		m := history.Member{Site: name, Leases: []int64{}}
		// After this read the member has applied all that was acknowledged. Leases have no revision that
		// could be waited for instead.
		if _, err := clients[name].Get(ctx, "\x00"); err != nil {
			return fmt.Errorf("linearizable read at %s: %w", name, err)
		}
		known, err := clients[name].Leases(ctx)
		if err != nil {
			return fmt.Errorf("leases of %s: %w", name, err)
		}
		for _, l := range known.Leases {
			m.Leases = append(m.Leases, int64(l.ID))
		}
		// The member's own data, at the revision of the linearizable read.
		for {
			own, _, revision, err := Keys(ctx, clients[name], "", f.HashRevision, clientv3.WithSerializable())
			if err == nil {
				m.Keys, m.Revision = own, revision
				break
			}
			if errors.Is(err, rpctypes.ErrCompacted) {
				return fmt.Errorf("read %s at revision %d: %w", name, f.HashRevision, err)
			}
			if err := wait(ctx, fmt.Errorf("revision %d at %s: %w", f.HashRevision, name, err)); err != nil {
				return err
			}
		}
		list, err := clients[name].MemberList(ctx)
		if err != nil {
			return fmt.Errorf("member list of %s: %w", name, err)
		}
		for _, x := range list.Members {
			kind := "voter"
			if x.IsLearner {
				kind = "learner"
			}
			m.Members = append(m.Members, fmt.Sprintf("%x %s %s", x.ID, x.Name, kind))
		}
		slices.Sort(m.Members)
		f.Members = append(f.Members, m)
	}
	for { // until both have finished the same compaction
		var err error
		for i, am := range p.Members {
			m := &f.Members[i]
			var e error
			m.Hash, m.Compact, e = am.HashKV(ctx, f.HashRevision)
			err = errors.Join(err, e)
		}
		if err == nil && f.Members[0].Compact == f.Members[1].Compact {
			return nil
		}
		if err == nil {
			err = fmt.Errorf("the members compacted at %d and %d", f.Members[0].Compact, f.Members[1].Compact)
		}
		if strings.Contains(err.Error(), "required revision has been compacted") { // the peer port only gives a text
			return fmt.Errorf("%w: %w", err, rpctypes.ErrCompacted)
		}
		if err := wait(ctx, err); err != nil {
			return err
		}
	}
}

func wait(ctx context.Context, why error) error {
	select {
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ctx.Err(), why)
	case <-time.After(100 * time.Millisecond):
		return nil
	}
}

// pageSize is how many keys are read at once, because a large database does not fit into one
// response.
const pageSize = 200

// Keys returns the keys with a prefix (empty: all) at revision at. If at is 0, the revision of the
// first response is used. newest is the revision in the last response's header.
func Keys(ctx context.Context, cl *clientv3.Client, prefix string, at int64, opts ...clientv3.OpOption) (all []history.KV, revision, newest int64, err error) {
	opts = append(opts[:len(opts):len(opts)], clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix)), clientv3.WithLimit(pageSize))
	for from := cmp.Or(prefix, "\x00"); ; {
		resp, err := cl.Get(ctx, from, append(opts[:len(opts):len(opts)], clientv3.WithRev(at))...)
		if err != nil {
			return nil, at, 0, err
		}
		if at == 0 {
			at = resp.Header.Revision
		}
		for _, kv := range resp.Kvs {
			all = append(all, history.KV{Key: string(kv.Key), Value: history.Value(kv.Value), Mod: kv.ModRevision, Create: kv.CreateRevision, Version: kv.Version})
		}
		newest = resp.Header.Revision
		if !resp.More {
			return all, at, newest, nil
		}
		from = string(resp.Kvs[len(resp.Kvs)-1].Key) + "\x00"
	}
}

// replaced returns the WAL and member directories that rejoins have set aside, each with its number
// of segments, and the files in them that were modified afterwards.
func replaced(dataDir string) (out map[string]int, touched []string, err error) {
	out = map[string]int{}
	for _, g := range []struct{ dir, wal string }{{filepath.Join("member", "wal.before-*"), ""}, {"member.set-aside-*", "wal"}} {
		dirs, err := filepath.Glob(filepath.Join(dataDir, g.dir))
		if err != nil {
			return nil, nil, err
		}
		for _, dir := range dirs {
			segs, err := filepath.Glob(filepath.Join(dir, g.wal, "*.wal"))
			if err != nil {
				return nil, nil, err
			}
			out[filepath.Base(dir)] = len(segs)
			more, err := modifiedSinceRename(dir)
			if err != nil {
				return nil, nil, err
			}
			touched = append(touched, more...)
		}
	}
	return out, touched, nil
}

// modifiedSinceRename returns the files in dir that were modified after dir was renamed, which
// means that a process still has them open.
func modifiedSinceRename(dir string) (files []string, err error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	named := time.Unix(st.Ctim.Unix())
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		fi, err := d.Info()
		if err == nil && fi.ModTime().After(named) {
			files = append(files, fmt.Sprintf("%s, set aside at %s, written to at %s", path, named.Format(time.StampMicro), fi.ModTime().Format(time.StampMicro)))
		}
		return err
	})
	return files, err
}

// traces fills in the claims, the rejoins and the member IDs that the agents' traces show.
func (p Pair) traces(f *history.Final) error {
	ls, err := trace.ReadFiles(p.Members[0].Trace, p.Members[1].Trace, "")
	if err != nil {
		return fmt.Errorf("read the traces: %w", err)
	}
	f.IDs, f.Phases = map[string][]uint64{}, map[string][]history.Phase{}
	f.Claims = claimsIn(ls)
	rewrites := map[string]failover.Action{}
	for i := range ls {
		l := &ls[i]
		site := lab.Sites[l.Site]
		if id, err := strconv.ParseUint(l.Member, 16, 64); err == nil && id != 0 && !slices.Contains(f.IDs[site], id) {
			f.IDs[site] = append(f.IDs[site], id)
		}
		if ph := f.Phases[site]; len(ph) == 0 || ph[len(ph)-1].Name != l.To || ph[len(ph)-1].Generation != l.Generation {
			f.Phases[site] = append(ph, history.Phase{At: l.At, Name: l.To, Generation: l.Generation})
		}
		if rw, out := rewrites[site]; out && l.Event == failover.Rewritten.String() && l.Outcome == "done" && l.In != nil {
			f.Rejoins = append(f.Rejoins, history.Rejoin{
				Site: site, ID: rw.ID, Kept: rw.Keep && l.In.Why == failover.None, Blank: rw.Why == failover.DiskBlank,
			})
		}
		for _, a := range l.Out {
			if a.Kind == failover.Rewrite {
				rewrites[site] = a.Action
			}
		}
	}
	return nil
}
