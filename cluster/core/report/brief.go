package report

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// A phone shows about 200 characters of a message. These limits leave space in them for a title
// and for the advice.
const headlineBytes, riskBytes = 85, 55

// quotedError matches a parenthesis with a colon in it, which may contain another parenthesis.
var quotedError = regexp.MustCompile(` \((?:[^()]|\([^()]*\))*: (?:[^()]|\([^()]*\))*\)`)

// Headline says in a few words what has happened.
func (p *Problem) Headline() string { return cmp.Or(p.headline, firstClauses(p.What, headlineBytes)) }

// Risk says in a few words what the finding means for volumes; empty: the headline says it all.
func (f *Finding) Risk() string {
	volumes := matching(f.Effects, func(p Problem) bool { return IsVolumeHealth(p.Key) })
	if len(volumes) == 0 || f.risk == sanOutage {
		return f.risk
	}
	worst := slices.MaxFunc(volumes, func(a, b Problem) int { return cmp.Compare(a.Rank(), b.Rank()) })
	return cmp.Or(worst.headline, firstClauses(worst.What, riskBytes))
}

// Details returns what Text says beyond the headline and the risk; empty: nothing.
func (f *Finding) Details() string {
	var texts []string
	if f.What != f.Headline() {
		texts = append(texts, f.What)
	}
	risk := f.Risk()
	for _, e := range f.Effects {
		if e.What != risk && (e.headline == "" || e.headline != risk) {
			texts = append(texts, e.What)
		}
	}
	return strings.Join(texts, "; ")
}

// Briefly replaces the headline, which is otherwise the beginning of What.
func (p *Problem) Briefly(headline string) *Problem {
	p.headline = headline
	return p
}

// risking names the consequence of a problem for the case that no volume is among its effects.
func (p *Problem) risking(risk string) *Problem {
	p.risk = risk
	return p
}

// firstClauses returns the whole clauses of a text that fit into a limit, but at least one.
// A second colon marks a chain of errors, which is left out from the first colon on. So is an error
// in parentheses. A text that says too little before its first colon needs Briefly.
func firstClauses(text string, limit int) string {
	text = quotedError.ReplaceAllString(text, "")
	end, depth, colon := 0, 0, 0
	for i := 0; i+1 < len(text) && (end == 0 || i <= limit); i++ {
		rest := text[i:]
		switch {
		case text[i] == '(':
			depth++
		case text[i] == ')':
			depth--
		case depth > 0:
		case strings.HasPrefix(rest, ": ") && colon > 0:
			return text[:colon]
		case strings.HasPrefix(rest, ": "):
			end, colon = i, i
		case strings.HasPrefix(rest, "; "), strings.HasPrefix(rest, ". "):
			end, colon = i, 0
		}
	}
	if len(text) <= limit {
		return text
	}
	return text[:cmp.Or(end, len(text))]
}
