package cli

import (
	"encoding/json"
	"fmt"
	"io"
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

// Quote writes a word so that a shell reads it as it is.
func Quote(word string) string {
	special := func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:,+@%=", r)
	}
	if word != "" && !strings.ContainsFunc(word, special) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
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

// Wrap breaks a line at spaces so that no part is wider than width columns. The name of a command stays on one line, to be found and copied.
func Wrap(text, indent string, width int) string {
	var b strings.Builder
	col := 0
	words := strings.Split(text, " ")
	for i, word := range words {
		if i > 0 {
			whole := word
			if name := strings.Join(words[i:min(i+3, len(words))], " "); word == "clade" && len(indent)+len(name) <= width {
				whole = name
			}
			if col+1+len(whole) > width {
				b.WriteString("\n" + indent)
				col = len(indent)
			} else {
				b.WriteByte(' ')
				col++
			}
		}
		b.WriteString(word)
		col += len(word)
	}
	return b.String()
}

// Cut shortens a text to n columns.
func Cut(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return s[:n-1] + "~"
}
