package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// touching are the calls that stop, start or send a message to etcd, transfer the leadership, change
// the members, or change the data directory. A call is named by the end of its expression.
var touching = []string{
	"Etcd.Stop", "Etcd.Start", "Etcd.Restart", "etcdprocess.Evict",
	"MoveLeader", "MemberRemove", "MemberUpdate", "AddLearner", "Promote",
	"SendRaft", "TellRaft", "sender.Send", "ResetAppendStream", "ResetMessageStream",
	"member.Acquire", "member.Touch", "member.WithLock", "snapfile.Repair",
	"rejoin.Reset", "rejoin.Settle", "log.Apply", "ApplyStaged", "log.Undo",
	"walsurgery.Open", "walsurgery.Reopen", "walsurgery.RewriteID", "walsurgery.Discard",
	"walsurgery.Settle", "walsurgery.SettleRewrite", "walsurgery.Exchange",
}

// doors are the functions of the agent that carry out an action of the core. lockEarly only
// creates the empty database file that the starting etcd would create, in order to lock it.
var doors = []string{"execute", "Survive", "lockEarly"}

// dotted is an expression such as a.cfg().Etcd.Stop without its parentheses.
func dotted(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return dotted(e.X) + "." + e.Sel.Name
	case *ast.CallExpr:
		return dotted(e.Fun)
	}
	return "_"
}

// pastTheDoors returns each way from a function that nothing in these files calls to a touching call,
// unless it leads through a door. Functions are known by their name alone, which finds too many ways
// and never too few.
func pastTheDoors(files []*ast.File) (ways []string) {
	callers := map[string][]string{}
	for _, f := range files {
		for _, d := range f.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok || fn.Body == nil {
				continue
			}
			ast.Inspect(fn.Body, func(n ast.Node) bool {
				for _, used := range usedBy(n) {
					if used != fn.Name.Name {
						callers[used] = append(callers[used], fn.Name.Name)
					}
				}
				return true
			})
		}
	}
	seen := map[string]bool{}
	var climb func(name, way string)
	climb = func(name, way string) {
		if seen[name] || slices.Contains(doors, name) {
			return
		}
		seen[name] = true
		if len(callers[name]) == 0 {
			ways = append(ways, way)
		}
		for _, caller := range callers[name] {
			climb(caller, caller+" > "+way)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(callers)) {
		if call, ok := strings.CutPrefix(name, "touches "); ok {
			climb(name, call)
		}
	}
	return ways
}

// usedBy returns the functions that a node calls or takes as a value.
func usedBy(n ast.Node) (names []string) {
	switch n := n.(type) {
	case *ast.CallExpr:
		if id, ok := n.Fun.(*ast.Ident); ok && !slices.Contains(localNames, id.Name) {
			names = append(names, id.Name)
		}
	case *ast.SelectorExpr:
		path := "." + dotted(n)
		for _, call := range touching {
			if strings.HasSuffix(path, "."+call) && !strings.HasPrefix(path, ".failover.") {
				names = append(names, "touches "+call)
			}
		}
		if !ast.IsExported(n.Sel.Name) {
			names = append(names, n.Sel.Name)
		}
	}
	return names
}

// localNames are builtins and local functions that have the name of a method of the executor.
var localNames = []string{"append", "stop"}

func TestOnlyTheExecutorTouchesEtcd(t *testing.T) {
	names, err := filepath.Glob("../../../internal/pair/agent/*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("the agent's files: %v, %v", names, err)
	}
	parse := func(name string, source []byte) *ast.File {
		f, err := parser.ParseFile(token.NewFileSet(), name, source, 0)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, parse(name, source))
	}
	for _, way := range pastTheDoors(files) {
		t.Errorf("%s: make that an action of failover.Step", way)
	}
	for _, worker := range []string{"a.cfg().Etcd.Restart(ctx)", "a.repairRaft(ctx)", "go a.release(ctx)"} {
		planted := parse("planted.go", []byte("package agent; func (a *Agent) watch() { "+worker+" }"))
		if len(pastTheDoors(append(files, planted))) == 0 {
			t.Errorf("a worker that calls %s is not found", worker)
		}
	}
}
