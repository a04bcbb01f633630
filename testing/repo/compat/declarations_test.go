package compat

import (
	"fmt"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// isInternal says whether a package is of this module, and no other module can import it.
func isInternal(path string) bool {
	return strings.HasPrefix(path, "twok/") && slices.Contains(strings.Split(path, "/"), "internal")
}

// declarations are a package's exported names, and each type that those lead to and that a caller
// cannot import. apidiff does not look into the types of other packages. So an internal type is
// declared here too, under an unexported name such as api_Dialer. apidiff matches unexported types
// by their uses, which lets them move and change their names.
func declarations(pkg *types.Package) []byte {
	d := declarer{public: pkg, packages: map[string]*types.Package{}, imports: map[string]string{}}
	for _, name := range pkg.Scope().Names() {
		if o := pkg.Scope().Lookup(name); o.Exported() {
			d.objects = append(d.objects, o)
		}
	}
	body := ""
	for i := 0; i < len(d.objects); i++ { // each may add further ones
		body += d.declaration(d.objects[i]) + "\n"
	}
	head := fmt.Sprintf("package %s // import %q\n\n", pkg.Name(), pkg.Path())
	for _, name := range slices.Sorted(maps.Keys(d.imports)) {
		head += fmt.Sprintf("import %s %q\n", name, d.imports[name])
	}
	return []byte(head + body)
}

// declarer writes the declarations of one public package.
type declarer struct {
	public   *types.Package
	objects  []types.Object            // that need a declaration, in the order of their first use
	packages map[string]*types.Package // that were mentioned, by a name that no other one has
	imports  map[string]string         // paths by name
}

// marked matches a name whose package was printed by mark.
var marked = regexp.MustCompile(`\x00(\w+)\.([\pL\pN_]+)`)

// mark is a types.Qualifier. A qualifier sees no names of types, so resolve does the rest.
func (d *declarer) mark(p *types.Package) string {
	name := p.Name()
	for d.packages[name] != nil && d.packages[name] != p {
		name += "_"
	}
	d.packages[name] = p
	return "\x00" + name
}

// resolve gives each marked name its final form, and notes the import or declaration that it needs.
func (d *declarer) resolve(text string) string {
	return marked.ReplaceAllStringFunc(text, func(match string) string {
		qualifier, name, _ := strings.Cut(match[1:], ".")
		p := d.packages[qualifier]
		if p != d.public && !isInternal(p.Path()) {
			d.imports[qualifier] = p.Path()
			return qualifier + "." + name
		}
		if o := p.Scope().Lookup(name); !slices.Contains(d.objects, o) {
			d.objects = append(d.objects, o)
		}
		if p == d.public {
			return name
		}
		return qualifier + "_" + name
	})
}

func (d *declarer) typeText(t types.Type) string { return d.resolve(types.TypeString(t, d.mark)) }

func (d *declarer) declaration(o types.Object) string {
	if c, ok := o.(*types.Const); ok {
		typ := d.typeText(c.Type())
		if strings.HasPrefix(typ, "untyped") {
			typ = ""
		}
		return fmt.Sprintf("const %s %s = %s", c.Name(), typ, c.Val().ExactString())
	}
	named, ok := o.Type().(*types.Named)
	if !ok || named.Obj() != o {
		return d.resolve(types.ObjectString(o, d.mark))
	}
	text := "type " + d.typeText(named) + " "
	if s, ok := named.Underlying().(*types.Struct); ok {
		text += d.structText(s)
	} else {
		text += d.typeText(named.Underlying())
	}
	for m := range named.Methods() {
		if m.Exported() {
			text += fmt.Sprintf("\nfunc (%s) %s%s", d.typeText(m.Signature().Recv().Type()),
				m.Name(), strings.TrimPrefix(d.typeText(m.Type()), "func"))
		}
	}
	return text
}

func (d *declarer) structText(s *types.Struct) string {
	fields := ""
	hidden := "" // unexported fields only decide whether values can be compared
	for f := range s.Fields() {
		switch {
		case f.Embedded():
			typ := d.typeText(f.Type())
			fields += typ + "\n"
			name, _, _ := strings.Cut(strings.TrimPrefix(typ, "*"), "[")
			if f.Exported() && strings.HasSuffix(name, "_"+f.Name()) {
				fields += f.Name() + " " + typ + "\n" // callers select it by its real name
			}
		case f.Exported():
			fields += f.Name() + " " + d.typeText(f.Type()) + "\n"
		case !types.Comparable(f.Type()):
			hidden = "_ func()\n"
		}
	}
	return "struct {\n" + fields + hidden + "}"
}

// module is an importer of packages that a test has parsed.
type module map[string]*types.Package

func (m module) Import(path string) (*types.Package, error) {
	if m[path] == nil {
		return nil, fmt.Errorf("there is no package %s", path)
	}
	return m[path], nil
}

// sampleModule has a public package that leads to internal types in each possible way.
const sampleModule = `package deep // import "twok/internal/deep"
type Leaf struct { Depth int; Parent *Leaf }
type Unused struct { Spare int }
---
package inner // import "twok/internal/inner"
import "twok/internal/deep"
type Door struct { Width int; Base; State Phase; secret Private }
func (*Door) Open(Key) ([]Room, error)
func (*Door) Visit(func(Visitor))
func (*Door) oil() Private
type Base struct { Height int }
func (Base) Paint()
type Phase uint8
func (Phase) String() string
type Key struct { Teeth int }
type Room struct { Boxes map[string]Box[deep.Leaf] }
type Box[T comparable] struct { Content T }
func (Box[T]) Peek() T
type Visitor interface { Knock() }
type Private struct { Hinge int }
type Plain struct { Size int }
---
package public // import "twok/public"
import "twok/internal/inner"
type Door = inner.Door
func New() inner.Plain`

func TestInternalTypesAreFollowed(t *testing.T) {
	parse := func(source string) module {
		m := module{}
		for text := range strings.SplitSeq(source, "---\n") {
			p := must(parsePackage([]byte(text), m))(t)
			m[p.Path()] = p
		}
		return m
	}
	released := declarations(parse(sampleModule)["twok/public"])
	for _, c := range []struct{ old, new, want string }{
		{"Open(", "Unlock(", "(*inner_Door).Open: removed"},
		{"Open(Key)", "Open(Key, int)", "(*inner_Door).Open: changed"},
		{"Width", "Breadth", "inner_Door.Width: removed"},
		{"Height", "Tall", "inner_Base.Height: removed"},
		{"Paint", "Dye", "inner_Base.Paint"},
		{"Base", "Frame", "inner_Door.Base: removed"},
		{"String()", "Text()", "inner_Phase.String: removed"},
		{"Phase uint8", "Phase string", "inner_Phase: changed"},
		{"Teeth", "Bits", "inner_Key.Teeth: removed"},
		{"Boxes", "Crates", "inner_Room.Boxes: removed"},
		{"Content", "Inside", "Content: removed"},
		{"Peek", "Look", "Peek: removed"},
		{"Depth int", "Depth string", "deep_Leaf.Depth: changed"},
		{"Knock()", "Knock(); Ring()", "inner_Visitor.Ring: added"},
		{"Size", "Length", "inner_Plain.Size: removed"},
		{"Hinge int", "Hinge []int", "old is comparable, new is not"},
		// No caller notices these.
		{"inner", "moved", ""},
		{"Phase", "Stage", ""},
		{"Teeth int", "Teeth, Length int", ""},
		{"Hinge", "Joint", ""},
		{"oil", "grease", ""},
		{"Spare", "Extra", ""},
	} {
		today := parse(strings.ReplaceAll(sampleModule, c.old, c.new))
		got := strings.Join(breakingChanges(t, released, today), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s becomes %s: the changes are %q, want %q", c.old, c.new, got, c.want)
		}
	}
}
