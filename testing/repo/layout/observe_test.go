package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// readOnly has, for each package that can change etcd, its files or the record, the names that
// internal/pair/observe may use. So a new function is refused until somebody has looked at it.
var readOnly = map[string]string{
	"go.etcd.io/etcd/api/v3/etcdserverpb": "StatusResponse",
	"go.etcd.io/etcd/client/v3":           "GetResponse MemberListResponse OpOption WithKeysOnly WithSerializable",
	"twok/arbiter":                        "FormatID Record Version",
	"twok/internal/etcd/api": "Alarms Configuration Denied Dialable ErrAnotherMember First Leaderless Listed Member " +
		"Minor NudgeKey RecordChanged SameMember Syncs WithRoots WrongScheme",
	"twok/internal/etcd/process":     "Flags Next Process Reader Recaller Service StartID",
	"twok/internal/pair/agentreport": "IsPreferredOver ReadLocal Report",
	"twok/internal/pair/member": "Changes ErrBehind ErrBusy ErrHeld Held LastV2Request " +
		"OnlyEver PeekDir ReadServing Serving StoredMembers StoredMembership " +
		"TokenInLog OlderVersion Fenced IdentifyWAL Origin ReadOrigin UsedSinceRestore WALIdentity",
	"twok/internal/pair/probe":     "Report",
	"twok/internal/pair/snapfile":  "File List Read",
	"twok/internal/pair/statefile": "Name Outranked PublicURL Site",
	"twok/internal/pair/stores":    "Certificates ErrCircular",
	"twok/internal/pair/token":     "Key OfThisCluster Stored",
	"twok/walsurgery": "ErrLocked ErrNoSpace ErrNoWAL ErrTooOld Inspect Locked Log Metadata " +
		"NewestSegment OldestIndex ReadMetadata",
}

// harmless are the packages of this module, beside those, that it may import.
var harmless = []string{
	"twok/internal/connect", "twok/internal/daemon", "twok/internal/clock", "twok/internal/daemon/check",
	"twok/internal/pair/failover", "twok/internal/pair/preflight", "twok/internal/pair/raftconf",
	"twok/internal/pair/vitals", "twok/internal/redact", "twok/internal/roundtrip", "twok/" + membership,
}

// logWriters are the methods that change a walsurgery.Log, which is the type for reading too.
var logWriters = []string{"Apply", "ApplyInLastSegment", "ApplyStaged", "Undo"}

// waysToWrite returns what a file could use to get around its read-only interfaces.
func waysToWrite(f *ast.File) (ways []string) {
	allowed := map[string][]string{} // by the package's name in this file
	for _, imp := range f.Imports {
		from := strings.Trim(imp.Path.Value, `"`)
		name := path.Base(from)
		if imp.Name != nil {
			name = imp.Name.Name
		}
		names, listed := readOnly[from]
		mayWrite := under(from, "twok") || under(from, "go.etcd.io")
		// These packages are not called like their folders, so their uses would be missed.
		misnamed := imp.Name == nil && (name == "v3" || listed && under(from, "twok/internal/etcd"))
		switch {
		case name == ".", misnamed:
			ways = append(ways, "the import of "+from+" without a name")
		case listed:
			allowed[name] = strings.Fields(names)
		case mayWrite && !slices.Contains(harmless, from):
			ways = append(ways, "the import of "+from)
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			names, listed := allowed[dotted(n.X)]
			if listed && !slices.Contains(names, n.Sel.Name) || slices.Contains(logWriters, n.Sel.Name) {
				ways = append(ways, dotted(n))
			}
		case *ast.TypeAssertExpr: // the value behind a read-only interface has its other methods too
			if dotted(n.Type) != "etcdprocess.Recaller" {
				ways = append(ways, "a type assertion on "+dotted(n.X))
			}
		}
		return true
	})
	return ways
}

func TestObserversCannotWrite(t *testing.T) {
	names, err := filepath.Glob("../../../internal/pair/observe/*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("the observers' files: %v, %v", names, err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, way := range waysToWrite(f) {
			t.Errorf("%s: %s: leave that to the agent or, if it only reads, list it here", filepath.Base(name), way)
		}
	}
}

func TestWritingObserverIsFound(t *testing.T) {
	for _, planted := range []string{
		`import etcdprocess "twok/internal/etcd/process"; var e etcdprocess.Etcd`,
		`import clientv3 "go.etcd.io/etcd/client/v3"; var c *clientv3.Client`,
		`import "go.etcd.io/etcd/client/v3"; var c *clientv3.Client`,
		`import other "twok/internal/etcd/api"; var d *other.Dialer`,
		`import "twok/arbiter"; var r arbiter.Register`,
		`import "twok/walsurgery"; var f = walsurgery.Exchange`,
		`import "twok/internal/pair/member"; var f = member.Acquire`,
		`import "twok/internal/pair/snapfile"; var f = snapfile.Repair`,
		`import "twok/rejoin"; var f = rejoin.Reset`,
		`var f = wal.Undo`,
		`var e = cfg.Etcd.(interface{ Restart(context.Context) error })`,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "planted.go", "package observe; "+planted, 0)
		if err != nil {
			t.Fatal(err)
		}
		if len(waysToWrite(f)) == 0 {
			t.Errorf("not found: %s", planted)
		}
	}
}
