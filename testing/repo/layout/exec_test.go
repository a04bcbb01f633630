package layout

import (
	"go/ast"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// starting are the functions and types by which Go starts a program, by their packages' paths.
var starting = map[string][]string{
	"os/exec": {"Command", "CommandContext", "Cmd"}, "os": {"StartProcess"},
	"syscall": {"Exec", "ForkExec", "StartProcess"}, "golang.org/x/sys/unix": {"Exec"},
}

// systemPrograms are found in the PATH that root or systemd has set.
var systemPrograms = []string{`"systemctl"`, `"journalctl"`, `"systemd-run"`}

// chosenPrograms are the functions that start a file with the privileges that the administrator has
// chosen for it. Any other file is run by unprivileged.Output.
var chosenPrograms = map[string]string{
	"internal/unprivileged.run":        "the way for all other files",
	"internal/etcd/process.start":      "the etcd to supervise, from the agent's command line",
	"internal/nodeloss.exec":           "the fence commands, whose files twok kubeadm check examines",
	"internal/install/systemd.output":  "programs of the system",
	"internal/install/systemd.Command": "twok itself, as the user of its service",
	"internal/install.checkCommand":    "twok itself",
	"internal/pair/demo.EtcdAt":        "the etcd that the demo is told to run",
	"internal/pair/demo.launch":        "that etcd, and twok itself",
	"internal/pair/demo.FindEtcd":      "go, in the source tree",
}

// starters returns the declarations of a file that start something other than a system program.
func starters(f *ast.File) (names []string) {
	var ways []string
	for _, i := range f.Imports {
		imported := strings.Trim(i.Path.Value, `"`)
		name := path.Base(imported)
		if i.Name != nil {
			name = i.Name.Name
		}
		for _, way := range starting[imported] {
			ways = append(ways, name+"."+way)
		}
	}
	for _, d := range f.Decls {
		name := "a variable"
		if fn, is := d.(*ast.FuncDecl); is {
			name = fn.Name.Name
		}
		ast.Inspect(d, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.StarExpr: // *exec.Cmd only passes a command on
				return !strings.HasSuffix(dotted(n.X), ".Cmd")
			case *ast.CallExpr:
				return !slices.Contains(ways, dotted(n.Fun)) || !runsSystemProgram(n)
			case *ast.SelectorExpr:
				if slices.Contains(ways, dotted(n)) {
					names = append(names, name)
				}
			}
			return true
		})
	}
	return slices.Compact(names)
}

func runsSystemProgram(call *ast.CallExpr) bool {
	program := call.Args[0]
	if strings.HasSuffix(dotted(call.Fun), "Context") {
		program = call.Args[1]
	}
	literal, is := program.(*ast.BasicLit)
	return is && slices.Contains(systemPrograms, literal.Value)
}

func TestOtherUsersFilesRunWithoutPrivileges(t *testing.T) {
	unused := maps.Clone(chosenPrograms)
	for _, s := range programSources(t) {
		for _, name := range starters(s.syntax) {
			delete(unused, s.dir+"."+name)
			if chosenPrograms[s.dir+"."+name] == "" {
				t.Errorf("%s/%s: %s starts a program: use unprivileged.Output", s.dir, s.name, name)
			}
		}
	}
	for name := range unused {
		t.Errorf("%s starts no program: remove it from chosenPrograms", name)
	}
	const imports = `import ("os"; run "os/exec"; "syscall"); `
	for use, want := range map[string]int{
		`run.Command(file)`: 1, `run.CommandContext(ctx, file, "systemctl")`: 1, `_ = run.Command`: 1,
		`_ = &run.Cmd{Path: file}`: 1, `os.StartProcess(file)`: 1, `syscall.Exec(file)`: 1,
		`run.CommandContext(ctx, "systemctl", "show").Output()`: 0, `var cmd *run.Cmd`: 0,
	} {
		if got := starters(planted(t, imports+"func f() { "+use+" }")); len(got) != want {
			t.Errorf("%s: %q", use, got)
		}
	}
}
