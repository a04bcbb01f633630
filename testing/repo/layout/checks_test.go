package layout

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"twok/internal/pair/preflight"
)

// source is a parsed file of the program.
type source struct {
	file
	syntax *ast.File
}

// programSources parses what is compiled into twok.
func programSources(t *testing.T) (all []source) {
	t.Helper()
	const root = "../../.."
	for _, f := range module(t, root) {
		if f.test() || under(f.dir, "testing") || under(f.dir, "build") ||
			f.dir == "arbiter/arbitertest" {
			continue
		}
		syntax, err := parser.ParseFile(token.NewFileSet(), path.Join(root, f.dir, f.name), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, source{f, syntax})
	}
	return all
}

// planted is a file with these declarations.
func planted(t *testing.T, declarations string) *ast.File {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), "planted.go", "package p; "+declarations, 0)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// resultPackages are those through which a package can get at the results of the agent's checks.
var resultPackages = []string{"twok/internal/daemon/check", "twok/internal/pair/agent",
	"twok/internal/pair/agentreport", "twok/internal/pair/observe", "twok/internal/pair/preflight"}

// alsoFlags are the names of both a check and a setting. Maps and lists of settings hold them.
var alsoFlags = []string{"data-dir", "health-listen", "takeover"}

// namedChecks returns the names of checks that a file compares, switches on, searches for, or
// keeps in a list, a map, a constant or a variable.
func namedChecks(f *ast.File) (found []string) {
	note := func(except []string, exprs ...ast.Expr) {
		for _, e := range exprs {
			literal, isLiteral := e.(*ast.BasicLit)
			if !isLiteral {
				continue
			}
			isIt := func(c preflight.Check) bool { return strconv.Quote(c.Name) == literal.Value }
			name := strings.Trim(literal.Value, `"`)
			if slices.ContainsFunc(preflight.Checks(), isIt) && !slices.Contains(except, name) {
				found = append(found, name)
			}
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			note(nil, n.X, n.Y)
		case *ast.CaseClause:
			note(nil, n.List...)
		case *ast.ValueSpec:
			note(nil, n.Values...)
		case *ast.AssignStmt:
			note(nil, n.Rhs...)
		case *ast.IndexExpr:
			note(alsoFlags, n.Index)
		case *ast.CallExpr:
			if called := dotted(n.Fun); strings.HasPrefix(called, "slices.") ||
				strings.HasPrefix(called, "preflight.") {
				note(nil, n.Args...)
			}
		case *ast.CompositeLit:
			_, isMap := n.Type.(*ast.MapType)
			for _, element := range n.Elts {
				note(alsoFlags, element)
				if pair, isPair := element.(*ast.KeyValueExpr); isPair && isMap {
					note(alsoFlags, pair.Key, pair.Value)
				}
			}
		}
		return true
	})
	return found
}

func TestOnlyItsRowKnowsACheckByName(t *testing.T) {
	sources := programSources(t)
	seesResults := map[string]bool{}
	for _, s := range sources {
		imported := func(p string) bool { return slices.Contains(s.imports, p) }
		seesResults[s.dir] = seesResults[s.dir] || slices.ContainsFunc(resultPackages, imported)
	}
	delete(seesResults, "internal/pair/demo") // a step of its timeline is called "token"
	for _, s := range sources {
		// The settings of an agent that cannot start yet are checked without the table.
		if !seesResults[s.dir] || s.dir == "internal/pair/preflight" && s.name == "check_settings.go" {
			continue
		}
		names := slices.DeleteFunc(namedChecks(s.syntax), func(name string) bool {
			return s.dir == "cmd/twok" && slices.Contains(alsoFlags, name)
		})
		if len(names) > 0 {
			t.Errorf("%s/%s names the checks %q: give their rows in preflight/checks.go a trait",
				s.dir, s.name, names)
		}
	}
	for _, use := range []string{`_ = r.Name == "voters"`, `switch name { case "rejoin": }`,
		`_ = []string{"record"}`, `_ = map[int]string{1: "token"}`, `const name = "locks"`,
		`_ = slices.Contains(names, "data-dir")`, `_ = preflight.Is("snapshots", 0)`} {
		if len(namedChecks(planted(t, fmt.Sprintf("func f() { %s }", use)))) != 1 {
			t.Errorf("%s is not found", use)
		}
	}
}
