// Package tidy holds the house rules as tests: who may import whom, what a pure package may not touch, how large files and
// functions may be, and what must not be left lying about. It needs nothing but the go command.
package tidy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"clade/integration/need"
)

const module = "clade"

const (
	fileLinesMax     = 700 // 600 is the aim
	functionLinesMax = 85  // 70 is the aim
)

type pkg struct {
	ImportPath string
	Dir        string
	Imports    []string
	Deps       []string
	GoFiles    []string
}

// name is the path of the package within the module.
func (p pkg) name() string { return strings.TrimPrefix(p.ImportPath, module+"/") }

func packages(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Dir,Imports,Deps,GoFiles", module+"/...")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []pkg
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}

func TestPackagesExplainThemselves(t *testing.T) {
	for _, p := range packages(t) {
		n := 0
		eachFile(t, p, func(_ *token.FileSet, file *ast.File, _ []byte) {
			if file.Doc != nil {
				n++
			}
		})
		if n != 1 && len(p.GoFiles) > 0 {
			t.Errorf("package %s has %d package comments: it needs exactly one", p.ImportPath, n)
		}
	}
}

func TestSizes(t *testing.T) {
	for _, p := range packages(t) {
		eachFile(t, p, func(fset *token.FileSet, file *ast.File, src []byte) {
			if n := bytes.Count(src, []byte("\n")); n > fileLinesMax {
				t.Errorf("%s has %d lines: is it still one idea?", fset.Position(file.Pos()).Filename, n)
			}
			for _, d := range file.Decls {
				f, ok := d.(*ast.FuncDecl)
				if !ok || f.Body == nil {
					continue
				}
				if n := fset.Position(f.End()).Line - fset.Position(f.Pos()).Line + 1; n > functionLinesMax {
					t.Errorf("%s: %s has %d lines", fset.Position(f.Pos()), f.Name.Name, n)
				}
			}
		})
	}
}

func eachFile(t *testing.T, p pkg, f func(*token.FileSet, *ast.File, []byte)) {
	t.Helper()
	for _, name := range p.GoFiles {
		path := filepath.Join(p.Dir, name)
		src, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, path, src, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		f(fset, file, src)
	}
}

// trackedFiles returns the contents, by path, of the files that git tracks or would add. Without
// patterns it returns all of them.
func trackedFiles(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	args := append([]string{"-C", "../..", "ls-files", "--cached", "--others", "--exclude-standard"}, patterns...)
	out, err := exec.Command("git", args...).Output()
	if err != nil {
		need.Missing(t, "a git checkout: "+err.Error())
	}
	files := map[string]string{}
	for name := range strings.FieldsSeq(string(out)) {
		if raw, err := os.ReadFile(filepath.Join("../..", name)); err == nil { // or deleted, but not committed yet
			files[name] = string(raw)
		}
	}
	return files
}

func TestTopLevelIsFixed(t *testing.T) {
	out, err := exec.Command("git", "-C", "../..", "ls-tree", "--name-only", "HEAD").Output()
	if err != nil {
		need.Missing(t, "a git checkout: "+err.Error())
	}
	allowed := strings.Fields("cmd cluster raid store aoe membership integration docs " +
		"go.mod go.sum Makefile README.md LICENSE")
	for name := range strings.FieldsSeq(string(out)) {
		if !strings.HasPrefix(name, ".") && !slices.Contains(allowed, name) {
			t.Errorf("%s does not belong at the top", name)
		}
	}
}

func TestNoJunkDrawers(t *testing.T) {
	for _, p := range packages(t) {
		switch name := filepath.Base(p.ImportPath); name {
		case "util", "utils", "common", "types", "helpers", "helper", "misc":
			t.Errorf("package %s: put things where their rule lives", p.ImportPath)
		}
	}
}

func TestNothingLeftOpen(t *testing.T) {
	marks := []string{"TO" + "DO", "FIX" + "ME", "X" + "XX"}
	for _, p := range packages(t) {
		eachFile(t, p, func(fset *token.FileSet, file *ast.File, src []byte) {
			for i, line := range strings.Split(string(src), "\n") {
				for _, m := range marks {
					if strings.Contains(line, m) {
						t.Errorf("%s:%d: %s", fset.Position(file.Pos()).Filename, i+1, fmt.Sprintf("left open: %s", strings.TrimSpace(line)))
					}
				}
			}
		})
	}
}

// CI runs the io suite under the race detector, and without it only the tests that skipped there.
// A file that a build constraint hides from the detector would never run.
func TestNoFileDependsOnTheRaceDetector(t *testing.T) {
	constraint := regexp.MustCompile(`(?m)^//go:build .*\brace\b`)
	for name, text := range trackedFiles(t, "*.go") {
		if constraint.MatchString(text) && !within(name, "integration/need") {
			t.Errorf("%s: call need.NoRace instead of using a build constraint", name)
		}
	}
}
