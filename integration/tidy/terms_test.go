package tidy

import (
	"go/ast"
	"go/token"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// standardTerms maps wording that administrators neither search for nor understand at first reading
// to the usual term.
var standardTerms = map[string]string{
	`room`:                   "space",
	`for good`:               "permanently",
	`anew`:                   "again",
	`by (itself|themselves)`: "automatically",
	`at once`:                "immediately, or simultaneously",
	`go(es)? on`:             "continue",
	`control state`:          "cluster metadata",
	`data are`:               "data is",
	`shut out`:               "fenced, or detached",
	`refill(s|ed|ing)?`:      "resync",
	`emptied`:                "evacuated",
	`lies? on`:               "is stored on",
	`processors?`:            "CPU, or core",
}

// TestStandardTerms checks what users read: the manual, and the program's messages.
func TestStandardTerms(t *testing.T) {
	patterns := map[*regexp.Regexp]string{}
	for wording, term := range standardTerms {
		patterns[regexp.MustCompile(`(?i)\b`+wording+`\b`)] = term
	}
	check := func(where, text string) {
		for pattern, term := range patterns {
			found := pattern.FindString(text)
			serverRoom := where == "racks.md" && term == "space" // there, a room has walls
			if found != "" && !serverRoom {
				t.Errorf("%s says %q: write %s", where, found, term)
			}
		}
	}
	for page, text := range manualPages(t) {
		check(filepath.Base(page), text)
	}
	check("README.md", read(t, "README.md"))
	for _, p := range packages(t) {
		if strings.Contains(p.ImportPath, "/integration/") || strings.HasSuffix(p.ImportPath, "test") {
			continue
		}
		eachFile(t, p, func(fset *token.FileSet, file *ast.File, _ []byte) {
			for node := range ast.Preorder(file) {
				// Single words are keys and codes, which keep their names.
				if lit, ok := node.(*ast.BasicLit); ok && strings.Count(lit.Value, " ") > 1 {
					check(fset.Position(lit.Pos()).String(), lit.Value)
				}
			}
		})
	}
}
