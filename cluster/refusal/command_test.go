package refusal

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"unicode"

	"clade/integration/need"
)

func TestCommandQuotesOnlyWhatNeedsIt(t *testing.T) {
	got := Command("snapshot", "rollback", "e7.2@a;b c", "--force", 3, "PATH")
	if want := "clade snapshot rollback 'e7.2@a;b c' --force 3 PATH"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestAShellReadsEveryArgumentBack(t *testing.T) {
	bash := need.Program(t, "bash", "bash")
	words := []string{"", "a;echo x", "it's", "$(echo x) `echo x`", "/srv/Speicher Süd/ä", "*", "~", "#", "!1", `a\`,
		"two\nlines", "\x1b[2J'\\7", "\xff"}
	args := []any{`%s\0`}
	for _, w := range words {
		args = append(args, w)
	}
	line := Shell("printf", args...)
	out, err := exec.Command(bash, "-c", line).Output()
	if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); err != nil || !slices.Equal(got, words) {
		t.Errorf("%s printed %q: %v", line, got, err)
	}
	if strings.ContainsFunc(line, unicode.IsControl) {
		t.Errorf("%q contains a control character", line)
	}
}
