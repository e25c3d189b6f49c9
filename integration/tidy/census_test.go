package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"strings"
	"testing"
)

// census holds the fields of each struct of one package.
type census map[string]*ast.FieldList

// countAllFields returns the number of fields of every struct in the module.
func countAllFields(t *testing.T) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for _, p := range packages(t) {
		c := census{}
		eachFile(t, p, func(_ *token.FileSet, file *ast.File, _ []byte) { c.add(file) })
		for name := range c {
			counts[strings.TrimPrefix(p.ImportPath, module+"/")+"."+name] = c.count(name, 0)
		}
	}
	return counts
}

func (c census) add(file *ast.File) {
	ast.Inspect(file, func(n ast.Node) bool {
		if spec, ok := n.(*ast.TypeSpec); ok {
			if s, ok := spec.Type.(*ast.StructType); ok {
				c[spec.Name.Name] = s.Fields
			}
		}
		_, isFunction := n.(*ast.FuncDecl)
		return !isFunction
	})
}

// count includes the fields of embedded types from the same package. Fields that are all JSON keys
// do not count, because such a document may gain keys and must not lose any.
func (c census) count(name string, depth int) int {
	if c[name] == nil || depth > 5 {
		return 0
	}
	var own, embedded int
	for _, f := range c[name].List {
		if f.Tag == nil || !strings.Contains(f.Tag.Value, `json:"`) {
			own = c[name].NumFields()
		}
		if len(f.Names) == 0 {
			embedded += c.count(typeName(f.Type), depth+1)
		}
	}
	return own + embedded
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

// TestCensus: embedding does not make a type look smaller.
func TestCensus(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "a", `package a
		type World struct { *part; b.Out; x, y int }
		type part struct { z int }
		type Text struct { A int `+"`json:\"a\"`"+` }`, 0)
	if err != nil {
		t.Fatal(err)
	}
	c := census{}
	c.add(file)
	got := map[string]int{}
	for name := range c {
		got[name] = c.count(name, 0)
	}
	if want := map[string]int{"World": 5, "part": 1, "Text": 0}; !maps.Equal(got, want) {
		t.Errorf("counted %v, want %v", got, want)
	}
}
