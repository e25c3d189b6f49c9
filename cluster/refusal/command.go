package refusal

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Command returns a clade command line that a message suggests. Each argument becomes exactly one
// shell word, whatever it contains, so pass every word separately:
//
//	Command("snapshot", "rollback", v.Address+"@"+name, "--force")
//
// Pass the result to a format as an argument, never as the format: it may contain a percent sign.
func Command(args ...any) string { return Shell("clade", args...) }

// Shell is Command for another program.
func Shell(program string, args ...any) string {
	words := []string{Quote(program)}
	for _, a := range args {
		words = append(words, Quote(fmt.Sprint(a)))
	}
	return strings.Join(words, " ")
}

// Quote returns a word in a form that a shell reads back unchanged. Control characters are escaped,
// so that a name can neither start a new line nor send commands to the terminal.
func Quote(word string) string {
	special := func(r rune) bool {
		alphanumeric := r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r))
		return !alphanumeric && !strings.ContainsRune("-_./:,+@%=", r)
	}
	switch {
	case word != "" && !strings.ContainsFunc(word, special):
		return word
	case utf8.ValidString(word) && !strings.ContainsFunc(word, unicode.IsControl):
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	var b strings.Builder
	for _, c := range []byte(word) {
		if c < ' ' || c > '~' || c == '\'' || c == '\\' {
			fmt.Fprintf(&b, `\%03o`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return "$'" + b.String() + "'"
}
