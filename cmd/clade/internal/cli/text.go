package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
)

// PrintJSON writes a result for scripts.
func PrintJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// Texts returns the text of each element.
func Texts[T any](list []T, text func(T) string) []string {
	out := make([]string, len(list))
	for i, x := range list {
		out[i] = text(x)
	}
	return out
}

// Plural returns a number and what is counted, as in: 2 disks.
func Plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// ShortDuration returns a duration in the largest unit that tells enough.
func ShortDuration(ms int64) string {
	d := (time.Duration(ms) * time.Millisecond).Round(time.Second)
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	case d >= time.Hour:
		return d.Round(time.Minute).String()[:strings.Index(d.Round(time.Minute).String(), "m")+1]
	}
	return d.String()
}

// Wrap breaks a line at spaces so that no part is wider than width columns. A suggested command
// stays on one line if it fits, because a shell would run each part of a broken one separately.
// Quoted arguments are never broken.
func Wrap(text, indent string, width int) string {
	var b strings.Builder
	col := 0
	words := splitWords(text)
	for i := 0; i < len(words); {
		n := unbroken(words[i:], width-len(indent))
		word := strings.Join(words[i:i+n], " ")
		if i > 0 {
			if col+1+len(word) > width {
				b.WriteString("\n" + indent)
				col = len(indent)
			} else {
				b.WriteByte(' ')
				col++
			}
		}
		b.WriteString(word)
		col, i = col+len(word), i+n
	}
	return b.String()
}

// shellQuoted matches an argument as refusal.Quote writes it, at the start of a text.
var shellQuoted = regexp.MustCompile(`^'[^']*'(\\''[^']*')*`)

// splitWords splits a text at spaces, except inside the quoted arguments of a command.
func splitWords(text string) (words []string) {
	for more := true; more; {
		quoted := shellQuoted.FindString(text)
		var rest string
		rest, text, more = strings.Cut(text[len(quoted):], " ")
		words = append(words, quoted+rest)
	}
	return words
}

// unbroken returns how many of the first words belong on one line: a whole command, or else its
// name, if that has at most limit columns. A command ends at punctuation.
func unbroken(words []string, limit int) int {
	if words[0] == "clade" || words[0] == "systemctl" {
		last := slices.IndexFunc(words, func(w string) bool { return strings.TrimRight(w, ".,;:)") != w })
		if last < 0 {
			last = len(words) - 1
		}
		if slices.Contains(words[:last], "--dir") { // it is meant to be pasted, however long the path
			return last + 1
		}
		for _, n := range []int{last + 1, min(3, len(words))} {
			if len(strings.Join(words[:n], " ")) <= limit {
				return n
			}
		}
	}
	return 1
}

// Cut shortens a name to n columns if w is a terminal. In a pipe, grep needs the whole name.
func Cut(w io.Writer, name string, n int) string {
	if runes := []rune(name); len(runes) > n && IsTerminal(w) {
		return string(runes[:n-1]) + "~"
	}
	return name
}
