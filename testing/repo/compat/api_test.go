package compat

import (
	"fmt"
	"go/ast"
	"go/format"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// superseded are the changes that a later release made. That release's API is the one that counts.
var superseded = map[string][]string{
	"8405b06": {"twok/arbiter: MaxReason: value changed from 128 to 88"},
}

// compiled returns the public packages of a checkout, and an importer of them and all they use.
func compiled(t *testing.T, root string) (public []string, imp types.Importer) {
	t.Helper()
	exports := map[string]string{}
	list := output(t, root, "go", "list", "-export", "-deps",
		"-f", "{{.ImportPath}}\t{{.Export}}\t{{.DepOnly}}", "./arbiter/...", "./rejoin/...", "./walsurgery/...")
	for line := range strings.Lines(string(list)) {
		f := strings.Split(strings.TrimSpace(line), "\t")
		if exports[f[0]] = f[1]; f[2] == "false" && !strings.Contains(f[0], "/internal") {
			public = append(public, f[0])
		}
	}
	return public, importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
}

var importComment = regexp.MustCompile(`// import "(.*)"`)

// moved lets an internal type move to another internal package that the public one imports.
// Callers cannot name such a type, so they do not notice.
type moved struct {
	types.Importer
	public *types.Package
}

func (m moved) Import(path string) (*types.Package, error) {
	if !strings.HasPrefix(path, "twok/internal/") {
		return m.Importer.Import(path)
	}
	all := types.NewPackage(path, filepath.Base(path))
	for _, same := range []bool{true, false} { // the first of a name counts
		for _, p := range m.public.Imports() {
			if strings.HasPrefix(p.Path(), "twok/") && same == (p.Path() == path) {
				for _, name := range p.Scope().Names() {
					if o, ok := p.Scope().Lookup(name).(*types.TypeName); ok {
						all.Scope().Insert(types.NewTypeName(token.NoPos, all, name, o.Type()))
					}
				}
			}
		}
	}
	all.MarkComplete()
	return all, nil
}

// changes compares the declarations of a released package with the package that imp has.
func changes(t *testing.T, released []byte, imp types.Importer) (breaking, others []string) {
	t.Helper()
	path := string(importComment.FindSubmatch(released)[1])
	now, err := imp.Import(path)
	if err != nil {
		return []string{path + ": the package is gone"}, nil
	}
	files := token.NewFileSet()
	file := must(parser.ParseFile(files, path, released, 0))(t)
	config := types.Config{Importer: moved{imp, now}, IgnoreFuncBodies: true}
	old, err := config.Check(path, files, []*ast.File{file}, nil)
	if err != nil {
		return []string{fmt.Sprintf("a type that the API uses is gone: %v", err)}, nil
	}
	for _, c := range apidiff.Changes(old, now).Changes {
		if c.Compatible {
			others = append(others, path+": "+c.Message)
		} else {
			breaking = append(breaking, path+": "+c.Message)
		}
	}
	return breaking, others
}

func TestGoAPI(t *testing.T) {
	_, imp := compiled(t, checkout(t))
	eachRelease(t, func(t *testing.T, commit, dir string) {
		for _, file := range find(t, dir, "api", "*.txt") {
			breaking, _ := changes(t, must(os.ReadFile(file))(t), imp)
			for _, b := range breaking {
				if !slices.Contains(superseded[commit], b) {
					t.Error(b)
				}
			}
		}
	})
	t.Run("moved", func(t *testing.T) {
		text := "package rejoin // import \"twok/rejoin\"\nimport x \"twok/internal/elsewhere\"\n" +
			"type Survivor struct{Dialer *x.Dialer; _ func()}"
		if got, _ := changes(t, []byte(text), imp); len(got) > 0 {
			t.Error(got)
		}
	})
	t.Run("detects changes", func(t *testing.T) {
		for declaration, want := range map[string]string{
			"func Gone()":               "Gone: removed",
			"func NewID() int":          "NewID: changed",
			"const MaxSize = 1":         "MaxSize: value changed",
			"type Member struct{X int}": "Member.X: removed",
			"type Register interface{}": "added",
		} {
			got, _ := changes(t, []byte("package arbiter // import \"twok/arbiter\"\n"+declaration), imp)
			if !strings.Contains(strings.Join(got, "\n"), want) {
				t.Errorf("%s: %q", declaration, got)
			}
		}
	})
}

// recordAPI writes the declarations of a checkout's public packages. Unlike compiled export data,
// source can be read by people and by every later Go.
func recordAPI(t *testing.T, root, dir string) {
	public, imp := compiled(t, root)
	for _, path := range public {
		text := must(format.Source(declarations(must(imp.Import(path))(t))))(t)
		if breaking, others := changes(t, text, imp); len(breaking)+len(others) > 0 {
			t.Fatalf("the declarations are not those of the package: %q, %q", breaking, others)
		}
		name := strings.ReplaceAll(strings.TrimPrefix(path, "twok/"), "/", "-")
		write(t, filepath.Join(dir, name+".txt"), text)
	}
}

// declarations are a package's exported names, and the unexported types that those lead to.
func declarations(pkg *types.Package) []byte {
	imports := map[string]string{} // paths by name
	qualify := func(p *types.Package) string {
		if p == pkg {
			return ""
		}
		name := p.Name()
		for imports[name] != "" && imports[name] != p.Path() {
			name += "_"
		}
		imports[name] = p.Path()
		return name
	}
	body, done := "", map[string]bool{}
	for more := true; more; {
		more = false
		for _, name := range pkg.Scope().Names() {
			o := pkg.Scope().Lookup(name)
			_, isType := o.(*types.TypeName)
			used := isType && regexp.MustCompile(`[^.\w"]`+name+`[^\w ]`).MatchString(body)
			if !done[name] && (o.Exported() || used) {
				body += declaration(o, qualify) + "\n"
				done[name], more = true, true
			}
		}
	}
	head := fmt.Sprintf("package %s // import %q\n\n", pkg.Name(), pkg.Path())
	for _, name := range slices.Sorted(maps.Keys(imports)) {
		head += fmt.Sprintf("import %s %q\n", name, imports[name])
	}
	return []byte(head + body)
}

func declaration(o types.Object, q types.Qualifier) string {
	if c, ok := o.(*types.Const); ok {
		typ := types.TypeString(c.Type(), q)
		if strings.HasPrefix(typ, "untyped") {
			typ = ""
		}
		return fmt.Sprintf("const %s %s = %s", c.Name(), typ, c.Val().ExactString())
	}
	named, ok := o.Type().(*types.Named)
	if !ok || named.Obj() != o {
		return types.ObjectString(o, q)
	}
	var text string
	if s, ok := named.Underlying().(*types.Struct); ok {
		hidden := "" // unexported fields only decide whether values can be compared
		for f := range s.Fields() {
			switch {
			case f.Embedded():
				text += types.TypeString(f.Type(), q) + "\n"
			case f.Exported():
				text += f.Name() + " " + types.TypeString(f.Type(), q) + "\n"
			case !types.Comparable(f.Type()):
				hidden = "_ func()\n"
			}
		}
		text = "type " + o.Name() + " struct {\n" + text + hidden + "}"
	} else {
		text = types.ObjectString(o, q)
	}
	for m := range named.Methods() {
		if m.Exported() {
			text += fmt.Sprintf("\nfunc (%s) %s%s", types.TypeString(m.Signature().Recv().Type(), q),
				m.Name(), strings.TrimPrefix(types.TypeString(m.Type(), q), "func"))
		}
	}
	return text
}
