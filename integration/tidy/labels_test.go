package tidy

import (
	"fmt"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// labelHomes lists the files that define the labels of rules, by the labels' letter.
// docs/dev/README.md has the same table for readers.
var labelHomes = map[string][]string{
	"A": {"docs/dev/protocol.md"},
	"B": {"docs/dev/backup.md"},
	"C": {"docs/dev/reasons.md"},
	"D": {"docs/dev/lost-state.md"},
	"G": {"cluster/core/groups/doc.go", "cluster/core/replication/doc.go"},
	"I": {"docs/dev/protocol.md"},
	"L": {"docs/dev/reasons.md"},
	"M": {"docs/dev/reasons.md"},
	"N": {"docs/dev/nvme.md"},
	"P": {"docs/dev/classes.md", "docs/dev/racks.md", "docs/dev/decisions/0006-several-nodes-on-a-machine.md"},
	"R": {"cluster/core/replication/doc.go"},
	"S": {"store/doc.go"},
	"T": {"raid/owner/migration.go", "raid/owner/relayoutcopy.go"},
	"V": {"raid/blockmap/doc.go", "docs/dev/snapshots.md"},
}

var (
	// A label is a section such as A.4.3, or a rule such as C18. C15b cites a part of C15.
	citedLabel = regexp.MustCompile(`(?:^|[\s(\[])(A(?:\.\d+)+|[A-DGILMNPRSTV][1-9]\d?)[a-d]?\b`)
	// A page defines a label in a heading, in a table's first column, or in bold.
	pageLabel = regexp.MustCompile(`(?m)(?:^#+ |^\| |\*\*)(A(?:\.\d+)+|[A-Z][1-9]\d?)(?:\. |\.\*\*|:| \|| [A-Z])`)
)

// TestEveryLabelHasOneMeaning checks that a reader who searches for a cited label finds one rule.
func TestEveryLabelHasOneMeaning(t *testing.T) {
	texts := labelledTexts(t)
	defined := map[string]string{}
	for name, text := range texts {
		for _, label := range definedIn(name, text) {
			if !slices.Contains(labelHomes[label[:1]], name) {
				t.Errorf("%s defines %s, but that letter belongs to %v", name, label, labelHomes[label[:1]])
			}
			if other := defined[label]; other != "" && path.Ext(name)+path.Ext(other) == ".md.md" {
				t.Errorf("%s and %s both define %s", name, other, label)
			}
			defined[label] = name
		}
	}
	if len(defined) < 250 {
		t.Fatalf("only %d labels found", len(defined))
	}
	for name, text := range texts {
		for _, m := range citedLabel.FindAllStringSubmatch(text, -1) {
			if defined[m[1]] == "" {
				t.Errorf("%s cites %s, which %v does not define", name, m[1], labelHomes[m[1][:1]])
			}
		}
	}
}

// definedIn returns the labels that a text defines. A comment states a rule in a sentence, and
// only then names it, so every label in the comments of its home counts.
func definedIn(name, text string) (labels []string) {
	if path.Ext(name) == ".md" {
		for _, m := range pageLabel.FindAllStringSubmatch(text, -1) {
			labels = append(labels, m[1])
		}
		return labels
	}
	for _, m := range citedLabel.FindAllStringSubmatch(text, -1) {
		if slices.Contains(labelHomes[m[1][:1]], name) {
			labels = append(labels, m[1])
		}
	}
	return labels
}

// labelledTexts returns the developers' pages, and the comments of each Go file.
func labelledTexts(t *testing.T) map[string]string {
	t.Helper()
	texts := trackedFiles(t, "docs/dev/*.md", "*.go")
	for name, source := range texts {
		if path.Ext(name) != ".go" {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		var comments strings.Builder
		for _, group := range file.Comments {
			comments.WriteString(group.Text())
		}
		texts[name] = comments.String()
	}
	return texts
}

func TestWhichTextsAreLabels(t *testing.T) {
	page := "### A.4.3 Committing\n**C18. A paused clock.** See L2 and (C15b).\n| N1 | A rule |\n- **I1.** C0, AES256"
	if got := fmt.Sprint(definedIn("page.md", page)); got != "[A.4.3 C18 N1 I1]" {
		t.Errorf("defined: %s", got)
	}
	var cited []string
	for _, m := range citedLabel.FindAllStringSubmatch(page, -1) {
		cited = append(cited, m[1])
	}
	if got := fmt.Sprint(cited); got != "[A.4.3 L2 C15 N1]" {
		t.Errorf("cited: %s", got)
	}
}
