package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

func output(program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return string(out), nil
}

// sourceFiles expands packages and file names to relative paths, without test files.
func sourceFiles(targets []string) ([]string, error) {
	here, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	var files []string
	for _, target := range targets {
		list, err := output("go", "list", "-find", "-f", `{{range .GoFiles}}{{$.Dir}}/{{println .}}{{end}}`, target)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(list) {
			name, err := filepath.Rel(here, strings.TrimSpace(line))
			if err != nil {
				return nil, err
			}
			files = append(files, name)
		}
	}
	slices.Sort(files)
	return slices.Compact(files), nil
}

var hunkHeader = regexp.MustCompile(`(?m)^@@ \S+ \+(\d+)(?:,(\d+))? @@`)

// changedSince returns those mutants of a file whose lines differ from a commit.
func changedSince(commit, file string, mutants []mutant) ([]mutant, error) {
	listed, err := output("git", "ls-tree", commit, "--", file)
	if err != nil || listed == "" {
		return mutants, err // a new file, which git diff omits while it is untracked
	}
	diff, err := output("git", "diff", "--no-color", "--no-ext-diff", "-U0", commit, "--", file)
	hunks := hunkHeader.FindAllStringSubmatch(diff, -1)
	return slices.DeleteFunc(mutants, func(m mutant) bool {
		return !slices.ContainsFunc(hunks, func(hunk []string) bool {
			first, _ := strconv.Atoi(hunk[1])
			count, _ := strconv.Atoi(cmp.Or(hunk[2], "1"))
			return count > 0 && first <= m.end.Line && m.start.Line < first+count
		})
	}), err
}
