package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// typeSize has the methods of a struct, the functions of its package that take it, and its fields.
type typeSize struct{ methods, functions, fields int }

// arguments are types that grow a function with each entry of a table: these functions use them, and are no part of them.
var arguments = map[string]string{
	"cmd/clade/internal/ctl.Target":   "each command of the program",
	"aoe/initiator/conformance.Probe": "each check",
}

// declared is what one type's declarations say, before embedded types are added.
type declared struct {
	typeSize
	embeds []string
	wraps  string // the type of its only field, if that is of the same package
}

// census counts over all packages: first declarations, then sizes.
type census struct {
	types   map[string]*declared
	structs []string
}

func measure(t *testing.T) map[string]typeSize {
	t.Helper()
	c := census{types: map[string]*declared{}}
	for _, p := range packages(t) {
		eachFile(t, p, func(_ *token.FileSet, file *ast.File, _ []byte) {
			c.add(strings.TrimPrefix(p.ImportPath, module+"/"), file)
		})
	}
	return c.sizes()
}

func (c *census) add(pkg string, file *ast.File) {
	for _, d := range file.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			for _, name := range belongsTo(d) {
				if name = pkg + "." + name; d.Recv != nil {
					c.at(name).methods++
				} else if arguments[name] == "" {
					c.at(name).functions++
				}
			}
		case *ast.GenDecl:
			for _, s := range d.Specs {
				if s, ok := s.(*ast.TypeSpec); ok {
					name := pkg + "." + s.Name.Name
					if countFields(s.Type, c.at(name), pkg, importsOf(file)) {
						c.structs = append(c.structs, name)
					}
				}
			}
		}
	}
}

func (c *census) at(name string) *declared {
	if c.types[name] == nil {
		c.types[name] = &declared{}
	}
	return c.types[name]
}

func (c *census) sizes() map[string]typeSize {
	// A struct around one pointer has no data of its own: its methods work on what it points to.
	for _, name := range c.structs {
		if d := c.types[name]; slices.Contains(c.structs, d.wraps) {
			inner := c.types[d.wraps]
			inner.methods, inner.functions = inner.methods+d.methods, inner.functions+d.functions
			*d = declared{}
		}
	}
	sizes := map[string]typeSize{}
	for _, name := range c.structs {
		sizes[name] = c.total(name, 0)
	}
	return sizes
}

// total adds the embedded types.
func (c *census) total(name string, depth int) typeSize {
	d := c.types[name]
	if d == nil || depth > 5 {
		return typeSize{}
	}
	sum := d.typeSize
	for _, e := range d.embeds {
		inner := c.total(e, depth+1)
		sum.methods += inner.methods
		if name[:strings.LastIndex(name, ".")] == e[:strings.LastIndex(e, ".")] { // another package's type is a part with a job of its own
			sum.functions += inner.functions
			sum.fields += inner.fields
		}
	}
	return sum
}

// TestCensus: a type cannot be made to look smaller by functions, wrappers, embedding or another
// package.
func TestCensus(t *testing.T) {
	c := census{types: map[string]*declared{}}
	for pkg, src := range map[string]string{
		"a": `package a; import "clade/b"
			type World struct { *part; b.Out; x, y int }
			type part struct { z int }
			type Text struct { A int ` + "`json:\"a\"`" + ` }
			func (w *World) one() {}
			func two(i int, w, v *World) {}
			func (p part) three() {}
			type view struct { w *World }
			func (v view) five() {}
			func other(p b.Out) {}`,
		"b": `package b
			type Out struct { k bool }
			func (Out) Four() {}`,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), pkg, src, 0)
		if err != nil {
			t.Fatal(err)
		}
		c.add(pkg, file)
	}
	want := map[string]typeSize{
		"a.World": {4, 1, 5}, "a.part": {1, 0, 1}, "a.view": {}, "a.Text": {}, "b.Out": {1, 0, 1},
	}
	if got := c.sizes(); !maps.Equal(got, want) {
		t.Errorf("counted %v, want %v", got, want)
	}
}

// belongsTo returns the receiver of a method, or the types of its own package that a function
// takes.
func belongsTo(f *ast.FuncDecl) (names []string) {
	from := f.Type.Params
	if f.Recv != nil {
		from = f.Recv
	}
	for _, field := range from.List {
		if name := typeName(field.Type); name != "" && !strings.Contains(name, ".") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names) // func(a, b *T) is one function
}

// typeName returns T for T, *T and T[X], and pkg.T for a type of another package.
func typeName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return typeName(e.X)
	case *ast.IndexExpr:
		return typeName(e.X)
	case *ast.IndexListExpr:
		return typeName(e.X)
	case *ast.SelectorExpr:
		return typeName(e.X) + "." + e.Sel.Name
	case *ast.Ident:
		return e.Name
	}
	return ""
}

// countFields counts the fields of a struct, and the methods of an interface, because a struct may embed it. A struct whose fields are all
// keys of a JSON text has no fields here: such a text may get further keys, and must not lose any.
func countFields(e ast.Expr, into *declared, pkg string, from map[string]string) (isStruct bool) {
	if i, ok := e.(*ast.InterfaceType); ok {
		into.methods += i.Methods.NumFields()
		return false
	}
	s, ok := e.(*ast.StructType)
	if !ok {
		return false
	}
	if s.Fields.NumFields() == 1 {
		if star, ok := s.Fields.List[0].Type.(*ast.StarExpr); ok {
			into.wraps = pkg + "." + typeName(star)
		}
	}
	record := true
	for _, f := range s.Fields.List {
		record = record && f.Tag != nil && strings.Contains(f.Tag.Value, `json:"`)
		into.fields += max(len(f.Names), 1)
		if len(f.Names) > 0 {
			continue
		}
		name := typeName(f.Type)
		if of, sel, other := strings.Cut(name, "."); other {
			name = from[of] + "." + sel
		} else {
			name = pkg + "." + name
		}
		into.embeds = append(into.embeds, name)
	}
	if record {
		into.fields = 0
	}
	return true
}

// importsOf returns the packages of ours that a file imports, by the name that it uses for them.
func importsOf(file *ast.File) map[string]string {
	found := map[string]string{}
	for _, i := range file.Imports {
		if ours, ok := strings.CutPrefix(strings.Trim(i.Path.Value, `"`), module+"/"); ok {
			name := path.Base(ours)
			if i.Name != nil {
				name = i.Name.Name
			}
			found[name] = ours
		}
	}
	return found
}
