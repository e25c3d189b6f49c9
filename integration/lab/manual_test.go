package lab

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// manualPage returns a page of the manual by its path in the repository.
func manualPage(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile("../../" + path)
	must(t, err)
	return string(raw)
}

// A step is a block of commands in the manual.
type step struct {
	prose    string // the text between the previous block and this one
	commands []string
	output   string // of the text block that follows, if there is one
}

var codeBlock = regexp.MustCompile("(?ms)^( *)```(sh|text)\n(.*?)\n *```$")

// stepsOf returns the command blocks of a part of the manual.
func stepsOf(text string) (steps []step) {
	end := 0
	for _, m := range codeBlock.FindAllStringSubmatchIndex(text, -1) {
		indent, language := text[m[2]:m[3]], text[m[4]:m[5]]
		body := strings.ReplaceAll("\n"+text[m[6]:m[7]], "\n"+indent, "\n")[1:]
		if language == "sh" {
			steps = append(steps, step{prose: text[end:m[0]], commands: strings.Split(body, "\n")})
		} else if len(steps) > 0 {
			steps[len(steps)-1].output = body
		}
		end = m[1]
	}
	return steps
}
