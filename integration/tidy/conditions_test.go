package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"clade/integration/need"
)

// The files of firstRelease may keep the conditions that they had at conditionsBaseline.
const firstRelease, conditionsBaseline = "093e526", "862e91eb"

func gitOutput(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("git", append([]string{"-C", "../.."}, args...)...).Output()
	if err != nil {
		need.Missing(t, "the project's git history (git fetch --unshallow)")
	}
	return string(out)
}

// mixedConditions returns the lines on which an && is an operand of || without parentheses.
func mixedConditions(t *testing.T, src string) (lines []int) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "", src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		or, ok := n.(*ast.BinaryExpr)
		if !ok || or.Op != token.LOR {
			continue
		}
		for _, operand := range []ast.Expr{or.X, or.Y} {
			if and, ok := operand.(*ast.BinaryExpr); ok && and.Op == token.LAND {
				lines = append(lines, fset.Position(and.OpPos).Line)
			}
		}
	}
	return lines
}

// TestConditionsShowTheirGrouping: a reader should not have to recall operator precedence.
func TestConditionsShowTheirGrouping(t *testing.T) {
	added := strings.Fields(gitOutput(t, "diff", "-M", "-l0", "--name-only", "--diff-filter=A",
		firstRelease, conditionsBaseline, "--", "*.go"))
	exempt := map[string]bool{}
	for match := range strings.Lines(gitOutput(t, "grep", "-F", "&&", conditionsBaseline, "--", "*.go")) {
		name, line, _ := strings.Cut(strings.TrimPrefix(match, conditionsBaseline+":"), ":")
		if !slices.Contains(added, name) {
			exempt[essence(line)] = true
		}
	}
	for name := range strings.FieldsSeq(gitOutput(t, "ls-files", "-co", "--exclude-standard", "*.go")) {
		src, _ := os.ReadFile(filepath.Join("../..", name)) // it may be deleted, but not yet committed
		if !strings.Contains(string(src), "||") {
			continue
		}
		lines := strings.Split(string(src), "\n")
		for _, n := range mixedConditions(t, string(src)) {
			if !exempt[essence(lines[n-1])] {
				t.Errorf("%s:%d: name the parts of this condition, or put parentheses around && within ||", name, n)
			}
		}
	}
}

func TestWhichConditionsAreMixed(t *testing.T) {
	got := mixedConditions(t, `package p
		var _ = a || b && c
		var _ = a || (b && c)
		var _ = (a || b) && c
		var _ = f(a && b) || c
		var _ = a && b ||
			c`)
	if !slices.Equal(got, []int{2, 6}) {
		t.Errorf("lines %v", got)
	}
}
