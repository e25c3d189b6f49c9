package tidy

import (
	"go/scanner"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var (
	shellText = regexp.MustCompile(`(?m)'[^'\n]*'|"[^"\n]*"|(^|\s)# .*|\\\n`)
	// A negated command without an || branch, and the first word of the next command.
	negation = regexp.MustCompile(`(?:^|[;\n{(]|&&|\bthen|\bdo|\belse)\s*(! (?:[^;\n|]|\|[^|])*)[;\n]\s*([^\s;]+)`)
)

// ignoredNegation returns a command of the form "! command" whose result has no effect, or "".
// set -e ignores such a command, so it checks something only as a condition or as the last command.
func ignoredNegation(script string) string {
	for _, match := range negation.FindAllStringSubmatch(shellText.ReplaceAllString(script, " "), -1) {
		if next := match[2]; next != "then" && next != "do" && next != "}" {
			return match[1]
		}
	}
	return ""
}

// stringConstants returns the string literals of Go source. It joins a sum into one string, in
// which the other operands appear as their names.
func stringConstants(source string) (all []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
	for sum := ""; ; {
		switch _, kind, text := s.Scan(); {
		case kind == token.EOF:
			return all
		case kind == token.STRING:
			text, _ = strconv.Unquote(text)
			sum += text
		case sum == "":
		case kind == token.ADD || kind == token.IDENT || kind == token.PERIOD:
			sum += text
		default:
			all = append(all, sum)
			sum = ""
		}
	}
}

func TestShellAssertionsCanFail(t *testing.T) {
	const shipped = "cmd/clade/package/"
	files := trackedFiles(t, "*.sh", ".ci/run", "*_test.go", "integration/*.go", ":!integration/tidy",
		shipped+"clade-backup", shipped+"clade-smart", shipped+"fence_clade_check")
	for name, text := range files {
		if !strings.Contains(text, "! ") {
			continue
		}
		scripts := []string{text}
		if strings.HasSuffix(name, ".go") {
			scripts = stringConstants(text)
		}
		for _, script := range scripts {
			// In the output of clade status, "! " begins a problem, and "-> " its remedy.
			if !strings.Contains(script, "! ") || strings.Contains(script, "\n  -> ") {
				continue
			}
			if command := ignoredNegation(script); command != "" {
				t.Errorf("%s: %q cannot fail its script: append || exit 1", name, command)
			}
		}
	}
}

func TestWhichNegationsAreIgnored(t *testing.T) {
	for source, want := range map[string]bool{
		`"a; ! b; c"`:                  true,
		`"! a | b\nc"`:                 true,
		`"a && ! b; c"`:                true,
		`"for i in 1 2; do ! a; done"`: true,
		`"! " + a + "; b"`:             true,
		`"! a; " + b`:                  true,
		`"a; ! b\n"`:                   false,
		`"! a || exit 1; b"`:           false,
		`"if a && ! b; then c; fi"`:    false,
		`"[ ! -e a ]; b"`:              false,
		`"! grep 'a; b'"`:              false,
	} {
		if got := ignoredNegation(stringConstants(source)[0]); (got != "") != want {
			t.Errorf("%s: found %q", source, got)
		}
	}
}
