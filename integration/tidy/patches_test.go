package tidy

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"clade/integration/rules/patch"
)

// TestRulePatchesCompile finds stale hunks in seconds. Otherwise only `make mutations` would.
func TestRulePatchesCompile(t *testing.T) {
	patched := map[string]string{}
	var changed []pkg
	for _, p := range packages(t) {
		if _, err := os.Stat(filepath.Join(p.Dir, patch.File)); err != nil {
			continue
		}
		files, err := patch.Apply(p.Dir)
		if err != nil {
			t.Error(err)
		}
		for name, text := range files {
			patched[name] = text
		}
		changed = append(changed, p)
	}
	if t.Failed() {
		return
	}
	positions := token.NewFileSet()
	imports := compiledPackages(t, positions, changed)
	addRuleOff(t, imports)
	for _, p := range changed {
		config := types.Config{Importer: imports, Error: func(err error) {
			t.Errorf("with %s: %v", filepath.Join(p.name(), patch.File), err)
		}}
		_, _ = config.Check(p.ImportPath, positions, parsePatched(t, positions, p, patched), nil) // calls Error
	}
}

func parsePatched(t *testing.T, positions *token.FileSet, p pkg, patched map[string]string) (files []*ast.File) {
	t.Helper()
	for _, name := range p.GoFiles {
		name = filepath.Join(p.Dir, name)
		var source any // nil: the file
		if text, ok := patched[name]; ok {
			source = text
		}
		file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatalf("with %s: %v", filepath.Join(p.name(), patch.File), err)
		}
		files = append(files, file)
	}
	return files
}

// compiledPackages imports the dependencies of the given packages from the build cache.
func compiledPackages(t *testing.T, positions *token.FileSet, users []pkg) types.Importer {
	t.Helper()
	args := []string{"list", "-export", "-deps", "-f", "{{.ImportPath}}={{.Export}}"}
	for _, p := range users {
		args = append(args, p.Imports...)
	}
	out, err := exec.Command("go", args...).Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	archives := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, archive, _ := strings.Cut(strings.TrimSpace(line), "=")
		archives[path] = archive
	}
	return importer.ForCompiler(positions, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(archives[path])
	})
}

// addRuleOff declares the function that exists only in mutation builds.
func addRuleOff(t *testing.T, imports types.Importer) {
	t.Helper()
	rule, err := imports.Import("clade/raid/rule")
	if err != nil {
		t.Fatal(err)
	}
	one := func(kind types.BasicKind) *types.Tuple {
		return types.NewTuple(types.NewParam(0, rule, "", types.Typ[kind]))
	}
	signature := types.NewSignatureType(nil, nil, nil, one(types.String), one(types.Bool), false)
	if rule.Scope().Insert(types.NewFunc(0, rule, "Off", signature)) != nil {
		t.Error("the product can call the switches of mutation tests")
	}
}
