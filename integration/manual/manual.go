// Package manual gives tests the commands of the manual, so that they run what a reader would.
// A test replaces only addresses, names and paths in them.
package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Text is a page of the manual, or a part of one.
type Text struct {
	t     testing.TB
	where string
	text  string
}

// Page returns a page by its path in the repository, such as "docs/start/install.md".
func Page(t testing.TB, path string) Text {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if raw, err := os.ReadFile(filepath.Join(dir, path)); err == nil {
			return Text{t, path, string(raw)}
		}
	}
	t.Fatalf("cannot read %s", path)
	return Text{}
}

// String returns the Markdown.
func (x Text) String() string { return x.text }

var heading = regexp.MustCompile(`(?m)^##+ `)

// Section returns the text between a heading and the next one of any level.
func (x Text) Section(title string) Text {
	x.t.Helper()
	_, rest, found := strings.Cut(x.text, "# "+title+"\n")
	if !found {
		x.t.Fatalf("%s has no heading %q", x.where, title)
	}
	return Text{x.t, x.where + ", " + title, heading.Split(rest, 2)[0]}
}

// With replaces each example with the test's value that follows it. Each example must occur, so
// that a changed page never directs a test at an address or a path that is not its own.
func (x Text) With(pairs ...string) Text {
	x.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(x.text, pairs[i]) {
			x.t.Fatalf("%s lacks %q", x.where, pairs[i])
		}
	}
	x.text = strings.NewReplacer(pairs...).Replace(x.text)
	return x
}

// A Step is a block of commands.
type Step struct {
	Prose    string   // the text between the previous block and this one
	Commands []string // its lines
	Output   string   // of the text block that follows, if there is one
}

// Script returns the step's commands for a shell.
func (s Step) Script() string { return strings.Join(s.Commands, "\n") }

var codeBlock = regexp.MustCompile("(?ms)^( *)```(\\w+)\n(.*?)\n *```$")

// StepsOf returns the blocks of a text that are marked as sh.
func StepsOf(text string) (steps []Step) {
	end := 0
	for _, m := range codeBlock.FindAllStringSubmatchIndex(text, -1) {
		indent, language := text[m[2]:m[3]], text[m[4]:m[5]]
		body := strings.ReplaceAll("\n"+text[m[6]:m[7]], "\n"+indent, "\n")[1:]
		if language == "sh" {
			steps = append(steps, Step{Prose: text[end:m[0]], Commands: strings.Split(body, "\n")})
		} else if language == "text" && len(steps) > 0 {
			steps[len(steps)-1].Output = body
		}
		end = m[1]
	}
	return steps
}

// Steps returns the blocks of commands.
func (x Text) Steps() []Step { return StepsOf(x.text) }

// Script returns the first block of commands that contains the words. Failing that, it returns the
// first such command within a sentence.
func (x Text) Script(words string) string {
	x.t.Helper()
	for _, s := range x.Steps() {
		if strings.Contains(s.Script(), words) {
			return s.Script()
		}
	}
	for i, part := range strings.Split(codeBlock.ReplaceAllString(x.text, ""), "`") {
		if command := strings.Join(strings.Fields(part), " "); i%2 == 1 && strings.Contains(command, words) {
			return command
		}
	}
	x.t.Fatalf("%s has no command with %q", x.where, words)
	return ""
}
