package steps_test

import (
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// source is the code of the tests and of their helpers.
type source struct {
	files     []*file
	tests     []*function
	functions map[symbol][]*function // several if they are methods
	values    map[symbol]ast.Expr    // of a package's constants and variables
}

// symbol is a name in a package. That of a method begins with a dot.
type symbol struct{ dir, name string }

type file struct {
	*ast.File
	dir    string
	isTest bool
	tags   constraint.Expr // nil: it is always built
}

type function struct {
	*ast.FuncDecl
	file *file
}

func (f *function) String() string { return f.file.dir + "." + f.Name.Name }

func (f *file) isBuiltWith(tags string) bool {
	set := append(strings.Split(tags, ","), "linux", "amd64")
	return f.tags == nil || f.tags.Eval(func(tag string) bool { return slices.Contains(set, tag) })
}

func readSource(tree fs.FS) (*source, error) {
	s := &source{functions: map[symbol][]*function{}, values: map[symbol]ast.Expr{}}
	return s, fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		isHelper := strings.HasPrefix(name, "testing/") && strings.HasSuffix(name, ".go")
		switch {
		case err != nil, name == ".":
			return err
		case d.IsDir() && (name == "bin" || d.Name() == "testdata" || d.Name()[0] == '.'):
			return fs.SkipDir
		case isHelper, strings.HasSuffix(name, "_test.go"):
			return s.readFile(tree, name)
		}
		return nil
	})
}

var (
	testName  = regexp.MustCompile(`^(Test|Fuzz)($|[^a-z])`)
	buildLine = regexp.MustCompile(`(?m)^//go:build .*`)
)

func (s *source) readFile(tree fs.FS, name string) error {
	text, err := fs.ReadFile(tree, name)
	if err != nil {
		return err
	}
	f := &file{dir: path.Dir(name), isTest: strings.HasSuffix(name, "_test.go")}
	f.File, err = parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	if line := buildLine.Find(text[:f.Package]); line != nil {
		f.tags, err = constraint.Parse(string(line))
	}
	s.files = append(s.files, f)
	ast.Inspect(f.File, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			s.addFunction(&function{n, f})
			return false
		case *ast.ValueSpec:
			for i, value := range n.Values {
				s.values[symbol{f.dir, n.Names[i].Name}] = value
			}
			return false
		}
		return true
	})
	return err
}

func (s *source) addFunction(f *function) {
	key := symbol{f.file.dir, f.Name.Name}
	if f.Recv != nil {
		key.name = "." + key.name
	}
	s.functions[key] = append(s.functions[key], f)
	if f.file.isTest && testName.MatchString(key.name) && key.name != "TestMain" {
		s.tests = append(s.tests, f)
	}
}

// named returns the functions that an expression of the file may mean.
func (s *source) named(f *file, e ast.Expr) []*function {
	switch e := e.(type) {
	case *ast.Ident:
		return s.functions[symbol{f.dir, e.Name}]
	case *ast.SelectorExpr:
		for _, spec := range f.Imports {
			imported := unquote(spec.Path.Value)
			if x, ok := e.X.(*ast.Ident); ok && x.Name == path.Base(imported) {
				return s.functions[symbol{strings.TrimPrefix(imported, "twok/"), e.Sel.Name}]
			}
		}
		return s.functions[symbol{f.dir, "." + e.Sel.Name}]
	}
	return nil
}
