package cli

import (
	"strings"
	"testing"

	"clade/cluster/refusal"
)

func TestWrapKeepsLinesWithinTheColumns(t *testing.T) {
	text := "! " + strings.Repeat("words of several lengths ", 40)
	lines := strings.Split(Wrap(text, "  ", 100), "\n")
	for i, line := range lines {
		if len(line) > 100 {
			t.Errorf("line %d has %d columns", i, len(line))
		}
	}
	if got := strings.Join(strings.Fields(strings.Join(lines, " ")), " "); got != strings.TrimSpace(text) {
		t.Errorf("wrapping changed the words: %q", got)
	}
}

func TestWrapKeepsACommandsNameTogether(t *testing.T) {
	if got := Wrap("then type: clade upgrade finish", "  ", 24); got != "then type:\n  clade upgrade finish" {
		t.Errorf("%q", got)
	}
}

func TestWrapBreaksNoSuggestedCommand(t *testing.T) {
	command := refusal.Command("snapshot", "rollback", "e7.2@it's  a; b", "--force")
	for width := len(command) + 3; width < 100; width++ {
		got := Wrap("If the host is gone: "+command+". It loses the volume.", "  ", width)
		if !strings.Contains(got, command) {
			t.Errorf("at %d columns:\n%s", width, got)
		}
	}
	if got := Wrap(command, "  ", 10); !strings.Contains(got, refusal.Quote("e7.2@it's  a; b")) {
		t.Errorf("an argument is broken:\n%s", got)
	}
}
