package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// isAssertion reports whether an expression calls rule.Assert, rule.Check or a guard's Assert.
func isAssertion(e ast.Expr) bool {
	switch e := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		return isAssertion(e.X)
	case *ast.CallExpr:
		name := types.ExprString(e.Fun)
		return name == "rule.Check" || strings.HasSuffix(name, ".Assert")
	}
	return false
}

func ignoresAssertion(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.ExprStmt:
		return isAssertion(n.X)
	case *ast.DeferStmt:
		return isAssertion(n.Call)
	case *ast.IfStmt:
		return isAssertion(n.Cond) && len(n.Body.List) == 0 && n.Else == nil
	case *ast.AssignStmt:
		for i, value := range n.Rhs {
			if isAssertion(value) && types.ExprString(n.Lhs[i]) == "_" {
				return true
			}
		}
	}
	return false
}

// dataPath lists the packages in which a panic would take all volumes down for the fault of one.
var dataPath = strings.Fields("raid/blockmap raid/owner store cluster/core cluster/core/front cluster/core/mapped " +
	"cluster/core/nvme/target")

func TestViolationsAreActedOn(t *testing.T) {
	for _, p := range packages(t) {
		eachFile(t, p, func(fset *token.FileSet, file *ast.File, _ []byte) {
			for n := range ast.Preorder(file) {
				if ignoresAssertion(n) {
					t.Errorf("%s: act on the assertion's result, or use Guard.Require", fset.Position(n.Pos()))
				}
				if name, ok := n.(*ast.Ident); ok && name.Name == "panic" && slices.Contains(dataPath, p.name()) {
					t.Errorf("%s: use an assertion of package rule instead of panic", fset.Position(n.Pos()))
				}
			}
		})
	}
}

func TestWhichAssertionsAreIgnored(t *testing.T) {
	for statement, want := range map[string]bool{
		`rule.Assert(a, "")`:                true,
		`_ = rule.Check(a, "")`:             true,
		`x, _ = 1, m.guard.Assert(a, "")`:   true,
		`defer rule.Assert(a, "")`:          true,
		`if !rule.Assert(a, "") {}`:         true,
		`if !rule.Assert(a, "") { return }`: false,
		`err = rule.Check(a, "")`:           false,
		`m.guard.Require(a, "")`:            false,
	} {
		f, err := parser.ParseExpr("func() {" + statement + "}")
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(slices.Collect(ast.Preorder(f)), ignoresAssertion); got != want {
			t.Errorf("%s: ignored is %v", statement, got)
		}
	}
}
