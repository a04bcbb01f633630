package restore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/backup"
	"twok/internal/pair/bump"
	"twok/internal/pair/failover"
	"twok/internal/pair/force"
	"twok/internal/pair/statefile"
)

func TestChoose(t *testing.T) {
	snapshot := func(pair string, second, stored int64) backup.Item {
		return backup.Item{Folder: backup.Snapshots, Time: time.Unix(second, 0), Pair: pair, Size: 9,
			Stored: stored}
	}
	old, truncated, clone := snapshot("own", 1, 9), snapshot("own", 2, 5), snapshot("clone", 3, 9)
	all := []backup.Item{old, truncated, clone, {Folder: backup.Log, Pair: "third"}}
	for _, c := range []struct {
		items      []backup.Item
		name, pair string
		want       backup.Item
		refusal    string
	}{
		{items: all, pair: "own", want: truncated},
		{items: all, name: "clone", pair: "own", want: clone},
		{items: all, name: old.ID(), want: old},
		{items: all[2:], want: clone},
		{items: all, refusal: "several pairs (clone, own)"},
		{items: all[2:], pair: "own", refusal: "this pair, own, has no snapshot"},
		{items: all, name: "third", refusal: "no snapshot or pair"},
		{items: all[3:], refusal: "the store has no snapshot"},
	} {
		got, err := choose(c.items, c.name, c.pair)
		if got != c.want || (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
	}
}

func TestSucceed(t *testing.T) {
	record := arbiter.Record{ID: "own", ClusterID: 7, Generation: 4}
	token := func(id string, generation uint64) failover.Token {
		return failover.Token{Present: true, RecordID: id, Generation: generation, Cluster: 7}
	}
	for name, c := range map[string]struct {
		evidence
		snapshot   failover.Token
		noStore    bool
		id         string
		isRemade   bool
		generation uint64
	}{
		"its own snapshot":    {evidence: evidence{record: record}, snapshot: token("own", 2), id: "own", generation: 6},
		"another's snapshot":  {evidence: evidence{record: record}, snapshot: token("other", 9), id: "own", generation: 111},
		"a member is further": {evidence: evidence{record: record, revision: 20 * bump.Stride}, snapshot: token("own", 2), id: "own", generation: 21},
		"rolled back": {evidence: evidence{record: record, seen: map[string]uint64{"own": 8}}, snapshot: token("own", 2),
			id: "own", isRemade: true, generation: 142},
		"older than the snapshot": {evidence: evidence{record: record}, snapshot: token("own", 8), id: "own", isRemade: true, generation: 142},
		"lost":                    {evidence: evidence{token: token("own", 8)}, snapshot: token("other", 2), id: "own", isRemade: true, generation: 142},
		"lost, or a clone":        {snapshot: token("own", 8), id: "new", isRemade: true, generation: 142},
		"never a pair":            {},
		"a single member":         {evidence: evidence{isSingle: true}, snapshot: token("own", 8)},
		"no store":                {snapshot: token("own", 8), noStore: true},
	} {
		got := c.succeed(snapshotFacts{revision: 100, token: c.snapshot}, !c.noStore, "new")
		if got.record.ID != c.id || got.isRemade != c.isRemade || got.generation != c.generation {
			t.Errorf("%s: record %q, remade %t, generation %d", name, got.record.ID, got.isRemade, got.generation)
		}
		if c.id == "" && got.revision < bump.LeastForRestore+int64(c.snapshot.Generation)*bump.Stride {
			t.Errorf("%s: revision %d", name, got.revision)
		}
	}
}

func TestCheckRecord(t *testing.T) {
	record := arbiter.Record{ID: "own", ClusterID: 7, Generation: 4}
	paused := record
	paused.Pause = true
	for refusal, e := range map[string]evidence{
		"paused":               {record: paused},
		"retired":              {record: failover.Retired(record, "other", failover.Stamp{})},
		"belongs to cluster 0": {record: record, token: failover.Token{Present: true, Cluster: 8}},
	} {
		if err := e.checkRecord(); err == nil || !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: %v", refusal, err)
		}
	}
	if err := (evidence{record: record}).checkRecord(); err != nil {
		t.Error(err)
	}
}

func TestSignsOfLife(t *testing.T) {
	for _, c := range []struct {
		etcdapi.Answer
		isAlive bool
	}{
		{etcdapi.Answer{Cluster: 7, Leader: 1}, true},
		{etcdapi.Answer{Err: rpctypes.ErrUserEmpty}, true},
		{etcdapi.Answer{Cluster: 7}, false},
		{etcdapi.Answer{Cluster: 8, Leader: 1}, false},
		{etcdapi.Answer{Cluster: 7, Leader: 1, Learner: true}, false},
	} {
		if err := leading([]etcdapi.Answer{c.Answer}, 7); errors.Is(err, force.ErrAlive) != c.isAlive {
			t.Errorf("%+v: %v", c.Answer, err)
		}
	}
	now := time.Now()
	writtenAt := func(d time.Duration) arbiter.Record {
		return arbiter.Record{ID: "own", Generation: 1, WrittenAt: now.Add(d).UnixMilli()}
	}
	order := func(reason string) arbiter.Record {
		return failover.Force(writtenAt(0), arbiter.Member{ID: 1}, "", reason, failover.Stamp{Now: now.UnixMilli()})
	}
	got := []bool{isQuiet(arbiter.Record{}), isQuiet(order(byRestore)), isQuiet(writtenAt(-time.Hour)), isQuiet(order("a claim"))}
	if !slices.Equal(got, []bool{true, true, false, false}) {
		t.Errorf("quiet: %v", got)
	}
}

func TestOtherMember(t *testing.T) {
	self := etcdapi.Member{Name: "a", PeerURLs: []string{"https://a:2380"}}
	known := statefile.Site{Other: []etcdapi.Member{{Name: "b", PeerURLs: []string{"https://b:2380"}}}}
	for want, c := range map[string]struct {
		machine
		peers string
	}{
		"b https://b:2380":            {machine{self: self, site: known}, "https://a:2380 https://c:2380"},
		"other-than-a https://c:2380": {machine{self: self}, "https://a:2380 https://c:2380"},
		"d https://d:2380": {machine{self: self,
			initial: map[string][]string{"a": self.PeerURLs, "d": {"https://d:2380"}}}, ""},
		"other-than-a http://127.0.0.1:0": {machine{self: self}, "https://b:2380 https://c:2380"},
	} {
		if got := otherMember(c.machine, arbiter.Record{Peers: c.peers}); got.Name+" "+got.PeerURLs[0] != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

func TestReadManifest(t *testing.T) {
	for _, parent := range []string{"", "/twok/twok, agent, --, "} {
		path := filepath.Join(t.TempDir(), "etcd.yaml")
		manifest := "spec: {containers: [{name: etcd, image: 'registry:5000/etcd:3.6.5-0@sha256:ab', command: [" + parent +
			"etcd, --name=a, --data-dir=/var/lib/etcd, '--initial-advertise-peer-urls=https://a:2380']}]}"
		if err := os.WriteFile(path, []byte(manifest), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := readManifest(path)
		if err != nil || got.DataDir != "/var/lib/etcd" || got.Flags.Name != "a" || got.version != "3.6.5-0" ||
			!slices.Equal(got.Flags.PeerURLs, []string{"https://a:2380"}) {
			t.Errorf("with %q: %+v, %v", parent, got, err)
		}
	}
}

func TestOneRestoreAtATime(t *testing.T) {
	dataDir := filepath.Join(t.TempDir(), "data")
	first, err := openWorkDir(dataDir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := openWorkDir(dataDir); err == nil || !strings.Contains(err.Error(), "another restore") {
		t.Errorf("the second one: %v", err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dataDir); err == nil {
		t.Error("the unused data directory is left")
	}
}
