package layout

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const maxColumns = 100

// file is one Go file of the module.
type file struct {
	dir, name string // slash-separated, relative to the root
	hasDoc    bool
	imports   []string
	wide      []int // the numbers of the lines that are longer than maxColumns
}

func (f file) test() bool { return strings.HasSuffix(f.name, "_test.go") }

// commands are the folders of the four commands and of the node-loss controller. The public package
// rejoin is part of the pair.
var commands = map[string]string{
	"internal/pair": "pair", "rejoin": "pair",
	"internal/proxy": "proxy", "internal/leader": "leader", "internal/endpoints": "endpoints",
	"internal/nodeloss": "nodeloss",
}

// aboveCommands may import every command. Each may also import those that follow it.
var aboveCommands = []string{"testing", "build", "cmd", "internal/kubeadm", "internal/install", "internal/status",
	"internal/watch"}

// commandOf is empty for a package that belongs to no command.
func commandOf(dir string) string {
	for folder, command := range commands {
		if under(dir, folder) {
			return command
		}
	}
	return ""
}

// height orders the packages: what is shared, the commands, and then aboveCommands from its end.
func height(dir string) int {
	if i := slices.IndexFunc(aboveCommands, func(folder string) bool { return under(dir, folder) }); i >= 0 {
		return 1 + len(aboveCommands) - i
	}
	if commandOf(dir) != "" {
		return 1
	}
	return 0
}

func under(dir, parent string) bool { return dir == parent || strings.HasPrefix(dir, parent+"/") }

// check returns every breach of the rules of doc.go.
func check(files []file) []string {
	var bad []string
	say := func(f file, format string, args ...any) {
		bad = append(bad, path.Join(f.dir, f.name)+": "+fmt.Sprintf(format, args...))
	}
	docs := map[string]bool{}
	for _, f := range files {
		if !f.test() {
			docs[f.dir] = docs[f.dir] || f.name == "doc.go" && f.hasDoc
		}
	}
	for dir, ok := range docs {
		// A command's contract may stand in main.go, where godoc looks for usage.
		if !ok && dir != "cmd/twok" {
			bad = append(bad, dir+": no doc.go with a package comment")
		}
	}
	for _, f := range files {
		if len(f.wide) > 0 && !f.test() && !under(f.dir, "testing") {
			say(f, "the lines %v are longer than %d characters", f.wide, maxColumns)
		}
		for _, imp := range f.imports {
			if strings.HasSuffix(imp, "/raftpb") || strings.HasSuffix(imp, "/walpb") {
				// The messages of a live append must not be public, as walsurgery is.
				if !f.test() && !under(f.dir, "walsurgery") && !under(f.dir, "internal/pair/liveappend") && !under(f.dir, "testing") {
					say(f, "imports %s, which is walsurgery's part", imp)
				}
			}
			to, ours := strings.CutPrefix(imp, "twok/")
			if !ours {
				if isCore(f) && strings.Contains(strings.Split(imp, "/")[0], ".") {
					say(f, "imports %s; the core imports the standard library and arbiter only", imp)
				}
				continue
			}
			switch {
			case f.test():
			case height(to) > height(f.dir):
				say(f, "imports %s, which is further out", imp)
			case height(f.dir) == 1 && height(to) == 1 && commandOf(to) != commandOf(f.dir):
				say(f, "imports %s, which is another command's", imp)
			}
			if under(to, "testing") && !under(f.dir, "testing") && !(f.test() && under(to, "testing/lab")) {
				say(f, "imports %s from outside testing/", imp)
			}
			if isCore(f) && to != "arbiter" && to != membership {
				say(f, "imports %s; the core imports the standard library and arbiter only", imp)
			}
			if f.dir == "rejoin" && !f.test() && under(to, "internal/pair") {
				say(f, "imports %s, which lies above it", imp)
			}
			if to == "internal/linkproxy" && (f.test() || f.dir == "arbiter/arbitertest" || f.dir == "testing/lab") {
				continue
			}
			if under(f.dir, "arbiter") && to != "arbiter" && !under(to, "arbiter/internal") && to != "internal/kube" && to != "internal/textfile" && to != "internal/connect" && to != f.dir && !(f.test() && (to == "arbiter/arbitertest" || to == "testing/lab")) {
				say(f, "imports %s; a store imports arbiter only", imp)
			}
			if f.dir == "testing/lab" && !f.test() && to != "arbiter" {
				say(f, "imports %s; the tests inside that package could not use package lab", imp)
			}
		}
	}
	slices.Sort(bad)
	return bad
}

// module parses the imports of all Go files below root, without nested modules.
func module(t *testing.T, root string) []file {
	t.Helper()
	var files []file
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if p == root {
				return nil
			}
			if _, err := os.Stat(filepath.Join(p, "go.mod")); err == nil || strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(p, ".go") {
			return nil
		}
		text, err := os.ReadFile(p)
		if err != nil {
			return err
		}
		src, err := parser.ParseFile(token.NewFileSet(), p, text, parser.ImportsOnly|parser.ParseComments)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}
		rel = filepath.ToSlash(rel)
		f := file{dir: path.Dir(rel), name: path.Base(rel), hasDoc: hasDoc(src)}
		for i, line := range strings.Split(string(text), "\n") {
			if len([]rune(line)) > maxColumns {
				f.wide = append(f.wide, i+1)
			}
		}
		for _, i := range src.Imports {
			s, err := strconv.Unquote(i.Path.Value)
			if err != nil {
				return err
			}
			f.imports = append(f.imports, s)
		}
		files = append(files, f)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func hasDoc(f *ast.File) bool { return f.Doc != nil && strings.TrimSpace(f.Doc.Text()) != "" }

// TestLayout checks the repository.
func TestLayout(t *testing.T) {
	files := module(t, filepath.Join("..", "..", ".."))
	if len(files) < 10 {
		t.Fatalf("only %d files were found", len(files))
	}
	for _, s := range check(files) {
		t.Error(s)
	}
}

// Each rule is broken once, and the check detects it.
func TestLayoutDetectsViolations(t *testing.T) {
	ok := []file{
		{dir: "arbiter", name: "doc.go", hasDoc: true},
		{dir: "internal/pair/agent", name: "doc.go", hasDoc: true, imports: []string{"twok/internal/pair/failover", "go.uber.org/zap"}},
		{dir: "internal/pair/agent", name: "x_test.go", imports: []string{"twok/testing/lab", "twok/testing/lab/systrace", "go.etcd.io/raft/v3/raftpb"}},
		{dir: "arbiter/s3", name: "doc.go", hasDoc: true, imports: []string{"twok/arbiter"}},
		{dir: "arbiter/s3", name: "x_test.go", imports: []string{"twok/arbiter/arbitertest", "twok/testing/lab"}},
		{dir: "walsurgery", name: "doc.go", hasDoc: true, imports: []string{"go.etcd.io/raft/v3/raftpb"}},
		{dir: "testing/model/sim", name: "doc.go", hasDoc: true, imports: []string{"twok/testing/lab", "twok/internal/pair/failover"}},
	}
	if bad := check(ok); len(bad) > 0 {
		t.Errorf("nothing is wrong, but: %q", bad)
	}
	for _, c := range []struct {
		f    file
		want string
	}{
		{file{dir: "internal/pair/agent", name: "a.go", imports: []string{"twok/cmd/twok"}}, "further out"},
		{file{dir: "internal/pair/failover", name: "a.go", imports: []string{"twok/walsurgery"}}, "the core imports"},
		{file{dir: "internal/leader", name: "a.go", imports: []string{"twok/internal/pair/agent"}}, "another command's"},
		{file{dir: "internal/proxy", name: "a.go", imports: []string{"twok/rejoin"}}, "another command's"},
		{file{dir: "internal/etcd/api", name: "a.go", imports: []string{"twok/internal/pair/failover"}}, "further out"},
		{file{dir: "internal/pair/demo", name: "a.go", imports: []string{"twok/internal/status"}}, "further out"},
		{file{dir: "internal/pair/failover", name: "a.go", imports: []string{"twok/arbiter/httpcas"}}, "the core imports"},
		{file{dir: "internal/pair/failover", name: "a.go", imports: []string{"go.uber.org/zap"}}, "the core imports"},
		{file{dir: "arbiter/s3", name: "a.go", imports: []string{"twok/arbiter/httpcas"}}, "a store imports"},
		{file{dir: "arbiter/s3", name: "a.go", imports: []string{"twok/arbiter/arbitertest"}}, "a store imports"},
		{file{dir: "arbiter/s3", name: "a.go", imports: []string{"twok/internal/linkproxy"}}, "a store imports"},
		{file{dir: "cmd/twok", name: "a.go", imports: []string{"twok/testing/model/sim"}}, "outside testing/"},
		{file{dir: "internal/pair/agent", name: "a_test.go", imports: []string{"twok/testing/model/sim"}}, "outside testing/"},
		{file{dir: "internal/pair/agent", name: "a.go", imports: []string{"go.etcd.io/etcd/server/v3/storage/wal/walpb"}}, "walsurgery's part"},
		{file{dir: "internal/pair/agent", name: "a.go", imports: []string{"twok/testing/lab"}}, "outside testing/"},
		{file{dir: "testing/lab", name: "a.go", imports: []string{"twok/arbiter/httpcas"}}, "could not use"},
		{file{dir: "internal/pair/agent/sub", name: "a.go"}, "no doc.go"},
		{file{dir: "internal/pair/agent", name: "a.go", wide: []int{7}}, "longer than"},
	} {
		bad := check(append(slices.Clone(ok), c.f))
		if !slices.ContainsFunc(bad, func(s string) bool { return strings.Contains(s, c.want) }) {
			t.Errorf("%+v: %q, want %q", c.f, bad, c.want)
		}
	}
}

const membership = "internal/etcd/membership"

func isCore(f file) bool {
	return (f.dir == "internal/pair/failover" || f.dir == membership) && !f.test()
}
