package daemon

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestLogMessagesAreFixed looks at every call of a logger below cluster: its message must be
// constant text, with the facts in fields.
func TestLogMessagesAreFixed(t *testing.T) {
	logger, level := regexp.MustCompile(`(?i)^log$`), regexp.MustCompile(`^(Debug|Info|Warn|Error)$`)
	files, calls := token.NewFileSet(), 0
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, 0)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok || len(call.Args) == 0 {
				continue
			}
			method, ok := call.Fun.(*ast.SelectorExpr)
			if !ok || !level.MatchString(method.Sel.Name) || !logger.MatchString(lastName(method.X)) {
				continue
			}
			if calls++; !isLiteral(call.Args[0]) {
				t.Errorf("%s: the message is not constant", files.Position(call.Pos()))
			}
		}
		return nil
	})
	if err != nil || calls < 50 {
		t.Errorf("%d calls found: %v", calls, err)
	}
}

func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

func isLiteral(e ast.Expr) bool {
	if sum, ok := e.(*ast.BinaryExpr); ok {
		return isLiteral(sum.X) && isLiteral(sum.Y)
	}
	_, ok := e.(*ast.BasicLit)
	return ok || types.ExprString(e) == "rule.Violated" // a constant, by which labs search the logs
}
