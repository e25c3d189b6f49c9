package tidy

import (
	"strings"
	"testing"
)

// manualPages returns the pages for users, by their paths below the manual's directory.
func manualPages(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for name, text := range trackedFiles(t, "docs/*.md", ":!docs/dev", ":!docs/model") {
		pages[strings.TrimPrefix(name, "docs/")] = text
	}
	if len(pages) < 40 {
		t.Fatalf("only %d pages were found", len(pages))
	}
	return pages
}

func TestTheIndexListsEveryPageOnce(t *testing.T) {
	pages := manualPages(t)
	index := pages["README.md"]
	delete(pages, "README.md")
	for page := range pages {
		if !strings.Contains(page, "/") && page != "changelog.md" {
			t.Errorf("%s belongs in one of the manual's folders", page)
		}
		if n := strings.Count(index, "]("+page+")"); n != 1 {
			t.Errorf("the index lists %s %d times", page, n)
		}
	}
}
