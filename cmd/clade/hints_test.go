package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// A message must not paste a string into a command that it suggests: a space or a semicolon in a
// name or a path would make it another command. refusal.Command quotes each argument. Package
// membership is below refusal, and exempt: its names contain only letters, digits and "-_.".
func TestSuggestedCommandsAreQuoted(t *testing.T) {
	root, sources := newRootCommand(), productSources(t, ".", "../../cluster")
	for path, text := range sources {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch e := n.(type) {
			case *ast.BasicLit, *ast.BinaryExpr:
				if command := unquotedCommand(root, formatOf(e.(ast.Expr))); command != "" {
					t.Errorf("%s: build %q with refusal.Command", set.Position(n.Pos()), command)
					return false
				}
			}
			return true
		})
	}
	if len(sources) < 100 {
		t.Errorf("only %d files were checked", len(sources))
	}
}

func TestUnquotedCommandsAreFound(t *testing.T) {
	root := newRootCommand()
	for source, bad := range map[string]bool{
		`"then: clade snapshot rollback %s@%s --force"`:    true,
		`"clade disk attach %d %s"`:                        true,
		`"clade disk repair %q"`:                           true,
		`"run 'clade serve --dir " + dir + "'"`:            true,
		`"clade snapshot rollback e7.2@" + name`:           true,
		`"clade drain --undo --machine " + name`:           true,
		`"clade disk replace %d PATH on node %s"`:          false,
		`"see clade status; %s"`:                           false,
		`"a disk of a clade cluster (UUID %s)"`:            false,
		`"clade serve --dir " + refusal.Quote(dir)`:        false,
		`"to continue: " + refusal.Command("drain", name)`: false,
	} {
		e, err := parser.ParseExpr(source)
		if err != nil {
			t.Fatal(err)
		}
		if got := unquotedCommand(root, formatOf(e)); (got != "") != bad {
			t.Errorf("%s: found %q", source, got)
		}
	}
}

// formatOf returns a concatenation of strings as a format, with %s for each part that is computed.
func formatOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value) // empty for a number
		return text
	case *ast.BinaryExpr:
		return formatOf(e.X) + formatOf(e.Y)
	case *ast.CallExpr:
		if f, ok := e.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "Quote" {
			return "QUOTED"
		}
	}
	return "%s"
}

var (
	pastedString = regexp.MustCompile(`^(\S*[@=/])?%(\[\d+\])?[sqv]`)
	fixedWord    = regexp.MustCompile(`^(-|%(\[\d+\])?d|[A-Z0-9/]|e\d)(.*[^.,;:')])?$`)
)

// unquotedCommand returns the first command in a format that takes a string as an argument, or "".
func unquotedCommand(root *cobra.Command, format string) string {
	for _, text := range regexp.MustCompile(`\bclade `).Split(format, -1)[1:] {
		line, _, _ := strings.Cut(text, "\n")
		words, cmd := strings.Fields(line), root
		for i, word := range words {
			if sub, _, err := cmd.Find([]string{word}); err == nil && sub != cmd {
				cmd = sub
				continue
			}
			if cmd != root && pastedString.MatchString(word) {
				return "clade " + strings.Join(words[:i+1], " ")
			}
			if cmd == root || !fixedWord.MatchString(word) {
				break
			}
		}
	}
	return ""
}

// productSources returns the text, by path, of the Go files below dirs that are not tests.
func productSources(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	sources := map[string]string{}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				sources[path] = readText(t, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return sources
}
