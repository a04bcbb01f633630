package steps_test

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strconv"
	"strings"
)

// value is the result of an expression, as text.
type value string

const (
	yes     value = "true"
	no      value = "false"
	unknown value = "\x00"
)

// scope evaluates the expressions of one function under one command.
type scope struct {
	*source
	command
	file   *file
	locals map[string]value
}

func (s *source) scopeOf(f *file, c command) scope { return scope{s, c, f, map[string]value{}} }

var skipCall = regexp.MustCompile(`\.Skip(f|Now)?$`)

// skips says whether the function reaches a call of Skip under conditions that are known to hold.
func (s *source) skips(f *function, c command, seen map[*function]bool) bool {
	if seen[f] || f.Body == nil {
		return false
	}
	seen[f] = true
	return s.scopeOf(f.file, c).reachesSkip(f.Body, seen)
}

func (s scope) reachesSkip(code ast.Node, seen map[*function]bool) (found bool) {
	if code == nil {
		return false
	}
	ast.Inspect(code, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			s.assign(n)
		case *ast.CaseClause, *ast.CommClause:
			return false
		case *ast.IfStmt:
			found = found || s.reachesSkip(n.Init, seen)
			holds := s.eval(n.Cond)
			found = found || holds == yes && s.reachesSkip(n.Body, seen)
			found = found || holds == no && s.reachesSkip(n.Else, seen)
			return false
		case *ast.CallExpr:
			found = found || skipCall.MatchString(types.ExprString(n.Fun))
			for _, callee := range s.named(s.file, n.Fun) {
				found = found || s.skips(callee, s.command, seen)
			}
		}
		return !found
	})
	return found
}

func (s scope) assign(a *ast.AssignStmt) {
	for i, target := range a.Lhs {
		v := unknown
		if a.Tok == token.DEFINE && len(a.Lhs) == len(a.Rhs) {
			v = s.eval(a.Rhs[i])
		}
		s.locals[types.ExprString(target)] = v
	}
}

func (s scope) eval(e ast.Expr) value {
	switch e := e.(type) {
	case *ast.BasicLit:
		return value(unquote(e.Value))
	case *ast.ParenExpr:
		return s.eval(e.X)
	case *ast.StarExpr:
		return s.eval(e.X)
	case *ast.Ident:
		if v, isLocal := s.locals[e.Name]; isLocal {
			return v
		}
		return s.eval(s.values[symbol{s.file.dir, e.Name}])
	case *ast.UnaryExpr:
		if e.Op == token.NOT {
			return combine(s.eval(e.X), token.EQL, no)
		}
	case *ast.BinaryExpr:
		return combine(s.eval(e.X), e.Op, s.eval(e.Y))
	case *ast.CallExpr:
		return s.call(e)
	}
	return unknown
}

func (s scope) call(e *ast.CallExpr) value {
	switch name := types.ExprString(e.Fun); {
	case name == "os.Getenv":
		return value(s.env[string(s.eval(e.Args[0]))])
	case name == "testing.Short":
		return truth(s.has("short"))
	case name == "flag.Bool":
		return truth(s.has(string(s.eval(e.Args[0]))) || types.ExprString(e.Args[1]) == "true")
	case strings.HasPrefix(name, "flag.") && len(e.Args) == 3:
		if given, ok := s.flags[string(s.eval(e.Args[0]))]; ok {
			return value(given)
		}
		return s.eval(e.Args[1])
	}
	// A predicate such as func long() bool { return os.Getenv("TWOK_LONG") != "" }.
	for _, f := range s.named(s.file, e.Fun) {
		if f.Recv != nil || len(e.Args) > 0 || len(f.Body.List) != 1 {
			continue
		}
		if r, ok := f.Body.List[0].(*ast.ReturnStmt); ok && len(r.Results) == 1 {
			return s.scopeOf(f.file, s.command).eval(r.Results[0])
		}
	}
	return unknown
}

func truth(b bool) value { return value(strconv.FormatBool(b)) }

func combine(x value, op token.Token, y value) value {
	switch {
	case op == token.LOR && (x == yes || y == yes):
		return yes
	case op == token.LAND && (x == no || y == no):
		return no
	case x == unknown, y == unknown:
	case op == token.LOR, op == token.LAND:
		return x
	case op == token.EQL:
		return truth(x == y)
	case op == token.NEQ:
		return truth(x != y)
	}
	return unknown
}
