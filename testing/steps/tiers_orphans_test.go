package steps_test

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"

	"twok/testing/steps"
)

// orphans returns the tests and the variables that belong to none of the commands.
func (s *source) orphans(commands []command) (found []string) {
	for _, test := range s.tests {
		runs := func(c command) bool { return c.selects(test) && !s.skips(test, c, map[*function]bool{}) }
		if !slices.ContainsFunc(commands, runs) {
			found = append(found, test.String())
		}
	}
	for _, f := range s.files {
		for _, v := range s.variablesOf(f) {
			if !slices.ContainsFunc(commands, v.isSetBy) {
				found = append(found, v.name)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// variable is one place that reads a variable of the environment.
type variable struct {
	file   *file
	name   string
	wanted value // empty or unknown: any
}

func (v variable) isSetBy(c command) bool {
	got := value(c.env[v.name])
	fits := got != "" && (v.wanted == "" || v.wanted == unknown || got == v.wanted)
	return fits && (!v.file.isTest || steps.NamesPackage(c.line, v.file.dir))
}

func (s *source) variablesOf(f *file) (all []variable) {
	in := s.scopeOf(f, command{})
	add := func(e ast.Expr, wanted ast.Expr) {
		call, ok := e.(*ast.CallExpr)
		if !ok || !slices.Contains([]string{"os.Getenv", "os.LookupEnv"}, types.ExprString(call.Fun)) {
			return
		}
		if name := string(in.eval(call.Args[0])); strings.HasPrefix(name, "TWOK_") {
			all = append(all, variable{f, name, in.eval(wanted)})
		}
	}
	for n := range ast.Preorder(f.File) {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			add(n.X, n.Y)
		case *ast.CallExpr:
			add(n, nil)
		}
	}
	return all
}
