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
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// compiled returns the public packages of a checkout, and an importer of them and all they use.
func compiled(t *testing.T, root string) (public []string, imp types.Importer) {
	t.Helper()
	exports := map[string]string{}
	list := output(t, root, "go", "list", "-export", "-deps",
		"-f", "{{.ImportPath}}\t{{.Export}}\t{{.DepOnly}}", "./arbiter/...", "./rejoin/...", "./walsurgery/...")
	for line := range strings.Lines(string(list)) {
		f := strings.Split(strings.TrimSpace(line), "\t")
		if exports[f[0]] = f[1]; f[2] == "false" && !isInternal(f[0]) {
			public = append(public, f[0])
		}
	}
	return public, importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
}

var importComment = regexp.MustCompile(`// import "(.*)"`)

// parsePackage checks the types of a package's source, which has an import comment.
func parsePackage(text []byte, imp types.Importer) (*types.Package, error) {
	path, files := string(importComment.FindSubmatch(text)[1]), token.NewFileSet()
	file, err := parser.ParseFile(files, path, text, 0)
	if err != nil {
		return nil, err
	}
	config := types.Config{Importer: imp, IgnoreFuncBodies: true}
	return config.Check(path, files, []*ast.File{file}, nil)
}

// breakingChanges compares the declarations of a released package with those of the package that
// imp has.
func breakingChanges(t *testing.T, released []byte, imp types.Importer) (breaking []string) {
	t.Helper()
	path := string(importComment.FindSubmatch(released)[1])
	today, err := imp.Import(path)
	if err != nil {
		return []string{fmt.Sprintf("%s: the package is gone: %v", path, err)}
	}
	old, err := parsePackage(released, imp)
	if err != nil {
		return []string{fmt.Sprintf("a type that the API uses is gone: %v", err)}
	}
	now := must(parsePackage(declarations(today), imp))(t)
	for _, c := range apidiff.Changes(old, now).Changes {
		if !c.Compatible {
			breaking = append(breaking, path+": "+c.Message)
		}
	}
	return breaking
}

func TestGoAPI(t *testing.T) {
	_, imp := compiled(t, checkout(t))
	for _, file := range find(t, releasedDir, "api", "*.txt") {
		requireAnnounced(t, breakingChanges(t, must(os.ReadFile(file))(t), imp))
	}
	t.Run("detects changes", func(t *testing.T) {
		for declaration, want := range map[string]string{
			"func Gone()":               "Gone: removed",
			"func NewID() int":          "NewID: changed",
			"const MaxSize = 1":         "MaxSize: value changed",
			"type Member struct{X int}": "Member.X: removed",
			"type Register interface{}": "added",
		} {
			text := "package arbiter // import \"twok/arbiter\"\n" + declaration
			got := breakingChanges(t, []byte(text), imp)
			if !strings.Contains(strings.Join(got, "\n"), want) {
				t.Errorf("%s: %q", declaration, got)
			}
		}
	})
}

var internalCopy = regexp.MustCompile(`(?m)^type [a-z]\w*_`)

// recordAPI writes the declarations of a checkout's public packages. Unlike compiled export data,
// source can be read by people and by every later Go.
func recordAPI(t *testing.T, root, dir string) {
	public, imp := compiled(t, root)
	for _, path := range public {
		pkg := must(imp.Import(path))(t)
		text := must(format.Source(declarations(pkg)))(t)
		for _, c := range apidiff.Changes(must(parsePackage(text, imp))(t), pkg).Changes {
			// To apidiff, the copy of an internal type is another type.
			if !internalCopy.Match(text) || !strings.Contains(c.Message, ": changed from ") {
				t.Fatalf("the declarations are not those of %s: %s", path, c.Message)
			}
		}
		name := strings.ReplaceAll(strings.TrimPrefix(path, "twok/"), "/", "-")
		write(t, filepath.Join(dir, name+".txt"), text)
	}
}
