package patch

import (
	"go/format"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const product = `package p

type disk struct{}

func (d *disk) write(n int) bool {
	if n > 1 { // a comment
		// another one

		return false
	}
	if n < 0 {
		return false
	}
	return true
}

func other() bool {
	return true
}
`

func apply(t *testing.T, patch string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "testdata"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"p.go": product, File: patch} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	files, err := Apply(dir)
	return files[filepath.Join(dir, "p.go")], err
}

func TestHunksIgnoreCommentsAndOtherFunctions(t *testing.T) {
	got, err := apply(t, `# a remark
@ disk.write
- return true
+ return !rule.Off("LAST")

@ disk.write
  if n > 1 {
- return false
+ return rule.Off("FIRST")

@ other
+ import "slices"
+ var wrong = slices.Max([]int{1})
`)
	if err != nil {
		t.Fatal(err)
	}
	formatted, err := format.Source([]byte(got))
	if err != nil {
		t.Fatalf("%v:\n%s", err, got)
	}
	want := `package p import "slices" import "clade/raid/rule" type disk struct{}
		func (d *disk) write(n int) bool {
		if n > 1 { return rule.Off("FIRST") } if n < 0 { return false } return !rule.Off("LAST") }
		func other() bool { return true } var wrong = slices.Max([]int{1})`
	if normalize(string(formatted)) != normalize(want) {
		t.Errorf("got:\n%s", formatted)
	}
}

func TestPatchesAreFoundInAWorktree(t *testing.T) {
	root := t.TempDir()
	tree := fstest.MapFS{".git": {}, "a/b/" + File: {}, "node_modules/c/" + File: {}} // here, .git is a file
	if err := os.CopyFS(root, tree); err != nil {
		t.Fatal(err)
	}
	if dirs, err := Packages(root); err != nil || !slices.Equal(dirs, []string{filepath.Join(root, "a/b")}) {
		t.Errorf("found %v, %v", dirs, err)
	}
}

func TestStaleHunksSayHowToRenewThem(t *testing.T) {
	for name, c := range map[string]struct{ patch, want string }{
		"renamed":     {"@ disk.put\n- return true", "rules.patch:1: the package has no disk.put. Put its new name"},
		"changed":     {"\n@ disk.write\n- if n > 2 {", "p.go:5) no longer has these lines:\n\tif n > 2 {\nCopy"},
		"ambiguous":   {"@ disk.write\n- return false", "2 times. Add a line of context"},
		"overlapping": {"@ other\n- return true\n@ other\n- return true", "as the one at line 1. Merge"},
		"unmarked":    {"@ other\nreturn true", "rules.patch:2: a hunk begins with @"},
	} {
		if _, err := apply(t, c.patch); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
