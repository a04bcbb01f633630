package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	recordID = regexp.MustCompile(`[0-9a-f]{32}`)
	memberID = regexp.MustCompile(`^\.weights\.[0-9a-f]+$`)
	index    = regexp.MustCompile(`\[\d+\]`)
)

// walkJSON calls f with each value in a JSON text, and its path.
func walkJSON(t testing.TB, text []byte, f func(path string, v any)) {
	t.Helper()
	var walk func(path string, v any)
	walk = func(path string, v any) {
		f(path, v)
		switch v := v.(type) {
		case map[string]any:
			for name, field := range v {
				walk(path+"."+name, field)
			}
		case []any:
			for i, item := range v {
				walk(fmt.Sprintf("%s[%d]", path, i), item)
			}
		}
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil || d.More() {
		t.Fatalf("not one JSON value: %v: %s", err, text)
	}
	walk("", v)
}

// addJSON takes in the path and the type of each field of one output.
func (s surface) addJSON(t testing.TB, source string, text []byte) {
	t.Helper()
	walkJSON(t, text, func(path string, v any) {
		path = index.ReplaceAllString(recordID.ReplaceAllString(path, "RECORD-ID"), "[]")
		path = memberID.ReplaceAllString(path, ".weights.MEMBER-ID")
		if path != "" && !strings.HasSuffix(path, "[]") {
			s.add("json", source, path)
		}
		if path != "" && v != nil {
			s.add("json-type", source, path, jsonTypes[reflect.TypeOf(v)])
		}
	})
}

var jsonTypes = map[reflect.Type]string{
	reflect.TypeFor[map[string]any](): "object", reflect.TypeFor[[]any](): "array",
	reflect.TypeFor[string](): "string", reflect.TypeFor[json.Number](): "number",
	reflect.TypeFor[bool](): "boolean",
}

// jsonStruct has the JSON names of a struct's fields, and says of each whether it may be left out.
type jsonStruct map[string]bool

// declaredStructs are the structs of the program, whatever their package or name.
func declaredStructs(t *testing.T, root string) (all []jsonStruct) {
	check(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		if d.IsDir() && (d.Name()[0] == '.' || slices.Contains([]string{"testing", "testdata", "bin"}, d.Name())) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		for node := range ast.Preorder(must(parser.ParseFile(token.NewFileSet(), path, nil, 0))(t)) {
			if s, ok := node.(*ast.StructType); ok {
				fields := jsonStruct{}
				for _, f := range s.Fields.List {
					if f.Tag != nil {
						tag := reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json")
						name, options, _ := strings.Cut(tag, ",")
						fields[name] = strings.Contains(options, "omit")
					}
				}
				all = append(all, fields)
			}
		}
		return nil
	}))
	return all
}

func cutLast(s, sep string) (before, after string) {
	i := strings.LastIndex(s, sep)
	return s[:i], s[i+len(sep):]
}

// inRecord matches a field of a record that is part of another output.
var inRecord = regexp.MustCompile(`^(json .*\.record(?:_before)?)(\..*)$`)

// missingOutputs returns the released facts of a tour that are gone, and the JSON fields that did
// not show but may be empty.
func missingOutputs(released, now surface, structs []jsonStruct) (gone, unseen []string) {
	sources := map[string]bool{} // that the tour saw
	for fact := range now {
		if strings.HasPrefix(fact, "json ") {
			source, _ := cutLast(fact, " ")
			sources[source] = true
		}
	}
	for _, fact := range released.lines() {
		if now[fact] || !toured(fact) {
			continue
		}
		subject, _ := cutLast(fact, " ")
		switch m := inRecord.FindStringSubmatch(fact); {
		case strings.HasPrefix(fact, "json-type "):
			for _, kind := range jsonTypes {
				if now[subject+" "+kind] {
					gone = append(gone, fact+" (now "+kind+")")
				}
			}
		case m != nil && now[m[1]+".format"] && now["json record "+m[2]]:
		case sources[subject] && mayBeEmpty(fact, released, now, structs):
			unseen = append(unseen, fact)
		default:
			gone = append(gone, fact)
		}
	}
	return gone, unseen
}

// mayBeEmpty says whether a struct has the field beside a released neighbour, and either may leave
// it out, or did not show at all.
func mayBeEmpty(fact string, released, now surface, structs []jsonStruct) bool {
	object, name := cutLast(fact, ".")
	var neighbours []string
	shown := false
	for other := range released {
		if n, ok := strings.CutPrefix(other, object+"."); ok && n != name && !strings.Contains(n, ".") {
			neighbours, shown = append(neighbours, n), shown || now[other]
		}
	}
	return slices.ContainsFunc(structs, func(s jsonStruct) bool {
		optional, declared := s[name]
		beside := slices.ContainsFunc(neighbours, func(n string) bool { _, ok := s[n]; return ok })
		return declared && (optional || !shown) && (beside || len(neighbours) == 0)
	})
}

func TestOutputsDetectRemovals(t *testing.T) {
	released := surface{"metric twok_armed gauge": true}
	released.addJSON(t, "x", []byte(`{"id":1,"note":"n","keys":[{"key":"k","size":1}]}`))
	all := []jsonStruct{{"id": false, "note": true, "keys": false}, {"key": false, "size": false}}
	for _, c := range []struct {
		now     string
		structs []jsonStruct
		gone    string
	}{
		{`{"id":1,"note":"n","keys":[{"key":"k","size":1,"new":1}],"new":1}`, nil, ""},
		{`{"id":1,"keys":[]}`, all, ""},
		{`{"id":"1","keys":[]}`, all, "json-type x .id number (now string)"},
		{`{"keys":[]}`, all, "json x .id"},
		{`{"id":1,"keys":[{"key":"k"}]}`, all, "json x .keys[].size"},
		{`{"id":1,"keys":[]}`, []jsonStruct{{"id": false}, {"note": true}, all[1]}, "json x .note"},
	} {
		now := surface{"metric twok_armed gauge": true}
		now.addJSON(t, "x", []byte(c.now))
		if gone, _ := missingOutputs(released, now, c.structs); strings.Join(gone, ", ") != c.gone {
			t.Errorf("%s: %q is gone, want %q", c.now, gone, c.gone)
		}
	}
	if gone, _ := missingOutputs(released, surface{}, all); len(gone) != 6 {
		t.Errorf("nothing was shown, and only %q is gone", gone)
	}
}
