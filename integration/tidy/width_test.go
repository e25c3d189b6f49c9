package tidy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"clade/integration/need"
)

const (
	codeColumns    = 120
	commentColumns = 100

	// widthBaseline is the last commit whose lines may be wider.
	widthBaseline = "e6853411"
)

// tooWide reports whether a line exceeds its limit. A tab counts as four columns.
func tooWide(line string) bool {
	limit := codeColumns
	if text := strings.TrimSpace(line); strings.HasPrefix(text, "//") && !strings.HasPrefix(text, "//go:") {
		limit = commentColumns
	}
	return utf8.RuneCountInString(line)+3*strings.Count(line, "\t") > limit
}

var qualifier = regexp.MustCompile(`\b[a-z]+\.([A-Z])`)

// renamed maps the names of what has moved to another package to the names at widthBaseline.
var renamed = strings.NewReplacer("LocalStatus", "Status", "LocalDisk", "Local", "LocalPath", "Path")

// essence is what remains of a line when it moves: indentation and package qualifiers may change.
func essence(line string) string {
	return strings.Join(strings.Fields(qualifier.ReplaceAllString(renamed.Replace(line), "$1")), " ")
}

// TestNewLinesFit applies the limits on width to new and changed lines, but not to those that have
// only moved, so that nobody has to rewrap a file in order to rename it.
func TestNewLinesFit(t *testing.T) {
	old, err := exec.Command("git", "-C", "../..", "grep", "-h", "-E", ".{60}", widthBaseline, "--", "*.go").Output()
	if err != nil {
		need.Missing(t, "the project's git history (git fetch --unshallow)")
	}
	known := map[string]bool{}
	for line := range strings.Lines(string(old)) {
		known[essence(line)] = true
	}
	names, err := exec.Command("git", "-C", "../..", "ls-files", "-co", "--exclude-standard", "*.go").Output()
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(string(names)) {
		src, _ := os.ReadFile(filepath.Join("../..", name)) // it may be deleted, but not yet committed
		for i, line := range strings.Split(string(src), "\n") {
			if tooWide(line) && !known[essence(line)] {
				t.Errorf("%s:%d: wrap code at %d columns, comments at %d", name, i+1, codeColumns, commentColumns)
			}
		}
	}
}

func TestWhichLinesAreTooWide(t *testing.T) {
	for line, want := range map[string]bool{
		strings.Repeat("ä", 120):          false,
		"\t" + strings.Repeat("x", 117):   true,
		"// " + strings.Repeat("x", 97):   false,
		"\t// " + strings.Repeat("x", 94): true,
	} {
		if tooWide(line) != want {
			t.Errorf("%q: too wide is %t", line, !want)
		}
	}
	moved := essence("\t\tf(s *membership.State)")
	if moved != essence("f(s *State)") || moved == essence("f(s *Node)") {
		t.Errorf("a moved line becomes %q", moved)
	}
}
