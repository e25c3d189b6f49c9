package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
)

// A mutant forces one condition to a constant. The condition is still evaluated.
type mutant struct {
	id         int
	start, end token.Position
	importAt   int // the offset of the end of the file's package clause
	condition  string
	forced     bool
}

func (m mutant) dir() string { return filepath.Dir(m.start.Filename) }

func (m mutant) String() string {
	return fmt.Sprintf("%s: always %v: %s", m.start, m.forced, m.condition)
}

// Assertions have the same value in every passing test.
var constantInTests = regexp.MustCompile(`^(rule\.Check|.*\.(Assert|Require))$`)

func isConstantInTests(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.UnaryExpr:
		return isConstantInTests(n.X)
	case *ast.CallExpr:
		return constantInTests.MatchString(types.ExprString(n.Fun))
	case *ast.GenDecl:
		return n.Tok == token.CONST
	}
	return false
}

// eachCondition visits the conditions of a file, each with the value that disables it: true for an
// operand of &&, and false for an operand of || and for the condition of a branch. An expression
// comes before its operands.
func eachCondition(file *ast.File, visit func(condition ast.Expr, forced bool)) {
	disable := func(operator token.Token, conditions ...ast.Expr) {
		for _, condition := range conditions {
			chain, ok := ast.Unparen(condition).(*ast.BinaryExpr)
			if ok && chain.Op == operator {
				continue // its operands are disabled one by one
			}
			if !isConstantInTests(condition) {
				visit(condition, operator == token.LAND)
			}
		}
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.IfStmt:
			disable(token.LOR, n.Cond)
		case *ast.SwitchStmt:
			if n.Tag == nil {
				for _, clause := range n.Body.List {
					disable(token.LOR, clause.(*ast.CaseClause).List...)
				}
			}
		case *ast.BinaryExpr:
			if n.Op == token.LAND || n.Op == token.LOR {
				disable(n.Op, n.X, n.Y)
			}
		}
		return !isConstantInTests(node)
	})
}

// parseMutants returns the mutants of a source file, with consecutive ids.
func parseMutants(name string, source []byte, firstID int) ([]mutant, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var mutants []mutant
	importAt := positions.Position(file.Name.End()).Offset
	eachCondition(file, func(condition ast.Expr, forced bool) {
		start, end := positions.Position(condition.Pos()), positions.Position(condition.End())
		text := strings.Join(strings.Fields(string(source[start.Offset:end.Offset])), " ")
		mutants = append(mutants, mutant{firstID + len(mutants), start, end, importAt, text, forced})
	})
	return mutants, nil
}

// instrument wraps the conditions of a file's mutants in probes. Line numbers do not change.
func instrument(source []byte, mutants []mutant) []byte {
	inserts := map[int]string{} // by offset
	for _, m := range mutants {
		inserts[m.importAt] = `; import _probe "clade/integration/mutate/probe"`
		inserts[m.start.Offset] += fmt.Sprintf("_probe.Condition(%d, %v, ", m.id, m.forced)
		inserts[m.end.Offset] += ")"
	}
	var out []byte
	for offset, b := range source {
		out = append(out, b)
		out = append(out, inserts[offset+1]...)
	}
	return out
}
