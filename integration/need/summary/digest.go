package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const digestLinesMax, messageLinesMax = 60, 25

var logCall = regexp.MustCompile(`\.Logf?\(`)

// digest returns the messages that may have failed a test of the package in dir. All but the last
// two are cut to their first lines. If they are still too long, it omits those in the middle.
func digest(dir string, output []string) (lines []string) {
	var messages [][]string
	wanted := false
	for line := range strings.Lines(strings.Join(output, "")) {
		if at := logPrefix.FindStringSubmatch(line); at != nil {
			wanted = !onlyLogs(filepath.Join(dir, at[1]), at[2])
			if wanted {
				messages = append(messages, []string{line})
			}
		} else if wanted && strings.HasPrefix(line, "        ") {
			last := len(messages) - 1
			messages[last] = append(messages[last], line)
		}
	}
	for i, message := range messages {
		shown := messageLinesMax
		if i < len(messages)-2 {
			shown = 1
		}
		lines = append(lines, message[:min(len(message), shown)]...)
	}
	if len(lines) > digestLinesMax {
		return slices.Replace(lines, digestLinesMax/2, len(lines)-digestLinesMax/2, "    ...\n")
	}
	return lines
}

// onlyLogs reports whether a line of source code calls t.Log. The output of go test does not tell
// such messages from those of t.Error.
func onlyLogs(file, lineNumber string) bool {
	source, _ := os.ReadFile(file) // a helper of another package is not found, and its message stays
	lines := strings.Split(string(source), "\n")
	n, err := strconv.Atoi(lineNumber)
	return err == nil && n >= 1 && n <= len(lines) && logCall.MatchString(lines[n-1])
}
