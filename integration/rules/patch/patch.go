// Package patch inserts the rule switches of mutation tests into a copy of the source, so that the
// product contains neither the switches nor the wrong code behind them. Each package keeps its
// switches in testdata/rules.patch. docs/dev/mutations.md describes the format.
package patch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// File is the path of a package's patch, relative to the package.
const File = "testdata/rules.patch"

// A hunk replaces consecutive lines within one top-level declaration. It has no line numbers and no
// file name, so it survives edits around it. A hunk without old lines follows the declaration.
type hunk struct {
	line        int // in the patch
	declaration string
	old, new    []string
	imports     []string
}

func parse(text string) ([]*hunk, error) {
	var hunks []*hunk
	for i, line := range strings.Split(text, "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		mark, code := line[0], strings.TrimSpace(line[1:])
		if mark == '@' {
			hunks = append(hunks, &hunk{line: i + 1, declaration: code})
			continue
		}
		if len(hunks) == 0 || !strings.ContainsRune(" -+", rune(mark)) {
			return nil, fmt.Errorf("%d: a hunk begins with @, and its lines with -, + or a space", i+1)
		}
		hunks[len(hunks)-1].add(mark, code)
	}
	return hunks, nil
}

func (h *hunk) add(mark byte, code string) {
	if path, ok := strings.CutPrefix(code, "import "); ok && mark == '+' {
		h.imports = append(h.imports, path)
		return
	}
	if mark != '+' {
		h.old = append(h.old, normalize(code))
	}
	if mark != '-' {
		h.new = append(h.new, code)
	}
	if strings.Contains(code, "rule.Off(") {
		h.imports = append(h.imports, `"clade/raid/rule"`)
	}
}

func normalize(code string) string { return strings.Join(strings.Fields(code), " ") }

// Packages returns the directories below root that have a patch.
func Packages(root string) (dirs []string, err error) {
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := entry.Name(); entry.IsDir() && (name == ".git" || name == "node_modules") {
			return fs.SkipDir
		}
		if dir, ok := strings.CutSuffix(path, "/"+File); ok {
			dirs = append(dirs, dir)
		}
		return nil
	})
	return dirs, err
}

// Apply returns the patched text of each file that the patch of the package in dir changes. The
// error lists every stale hunk.
func Apply(dir string) (map[string]string, error) {
	name := filepath.Join(dir, File)
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	hunks, err := parse(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s:%w", name, err)
	}
	sources, err := readSources(dir)
	if err != nil {
		return nil, err
	}
	var stale []error
	for _, h := range hunks {
		if err := sources.place(h); err != nil {
			stale = append(stale, fmt.Errorf("%s:%d: %w", name, h.line, err))
		}
	}
	patched := map[string]string{}
	for _, s := range sources {
		if len(s.edits) > 0 {
			patched[s.path] = s.patched()
		}
	}
	return patched, errors.Join(stale...)
}
