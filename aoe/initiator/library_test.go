package initiator_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// docs/hosts/go.md promises that a module with these two files builds.
func TestLibraryPage(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	raw, err := os.ReadFile(filepath.Join(root, "docs/hosts/go.md"))
	if err != nil {
		t.Fatal(err)
	}
	page := string(raw)
	program := regexp.MustCompile("(?s)```go\n(.*?)```").FindStringSubmatch(page)
	module := regexp.MustCompile(`(?m)^    (module|go|require|replace) .*\n`).FindAllString(page, -1)
	if program == nil || len(module) != 4 {
		t.Fatalf("the page has no program, or %d lines of go.mod", len(module))
	}
	sums, err := os.ReadFile(filepath.Join(root, "go.sum")) // so that the build needs no network
	if err != nil {
		t.Fatal(err)
	}
	dir, goMod := t.TempDir(), strings.Replace(strings.Join(module, ""), "../clade", root, 1)
	for name, text := range map[string]string{"main.go": program[1], "go.mod": goMod, "go.sum": string(sums)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	build := exec.Command("go", "build", "-mod=mod", "-o", os.DevNull, ".")
	build.Dir, build.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
