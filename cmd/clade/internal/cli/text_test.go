package cli

import (
	"strings"
	"testing"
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
