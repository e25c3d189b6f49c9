package events

import "testing"

func TestTypedTextBecomesOneShortLine(t *testing.T) {
	for text, want := range map[string]string{
		"größe":      "größe",
		"a\nb\x1b":   `a\nb\x1b`,
		"0123456789": "012345678...",
	} {
		if got := OneLine(text, 8); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
