package config

import (
	"strings"

	"github.com/agext/levenshtein"
)

// Nearest returns the known word that is closest to a mistyped one, or nothing if none is close.
func Nearest(typed string, known []string) string {
	best, least := "", len(typed)/4+2 // one more than the number of typos allowed for this length
	for _, k := range known {
		if len(typed) > 2*len(k)+8 { // far too long for a typo, and costly to compare
			continue
		}
		d := levenshtein.Distance(strings.ToLower(typed), strings.ToLower(k), nil)
		if len(typed) >= 3 && strings.HasPrefix(strings.ToLower(k), strings.ToLower(typed)) {
			d = min(d, 1) // the beginning of a word counts as the word
		}
		if d < least && d < len(k) {
			best, least = k, d
		}
	}
	return best
}
