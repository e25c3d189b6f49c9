package service

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
	"sync"

	"clade/cluster/api"
	"clade/membership"
)

// Plan compares two dry runs of one request: the one that a user has confirmed, and one just before
// the change. The change may do less than was confirmed, but nothing else.
//
// A dry run is a set of claims. Each of its sentences is one claim, except as marked with estimate
// or itemized. Its digest lists their hashes.
type Plan struct {
	mu        sync.Mutex // a site's dry run describes its volumes concurrently
	estimates []string
	items     map[string][]string // by sentence
}

type planKey struct{}

// NewPlan returns a Plan, and the context in which to make its dry run.
func NewPlan(ctx context.Context) (*Plan, context.Context) {
	p := &Plan{items: map[string][]string{}}
	return p, context.WithValue(ctx, planKey{}, p)
}

// estimate marks a part of a sentence that changes over time, such as an age. A confirmation does
// not depend on that part.
func estimate(ctx context.Context, text string) string {
	if p, ok := ctx.Value(planKey{}).(*Plan); ok {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.estimates = append(p.estimates, text)
	}
	return text
}

// itemized marks a sentence that sums up several claims, such as the deletion of each snapshot. A
// confirmation depends on those claims instead of on the sentence.
func itemized(ctx context.Context, sentence string, claims []string) string {
	if p, ok := ctx.Value(planKey{}).(*Plan); ok {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.items[sentence] = claims
	}
	return sentence
}

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

// hashes returns the hashes of the claims of some sentences, sorted.
func (p *Plan) hashes(sentences ...string) (all []string) {
	for _, sentence := range sentences {
		claims, isItemized := p.items[sentence]
		if !isItemized {
			for _, text := range p.estimates {
				sentence = strings.ReplaceAll(sentence, text, "")
			}
			claims = []string{sentence}
		}
		for _, claim := range claims {
			all = append(all, hashOf(claim))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func sentencesOf(result *api.Result) []string {
	all := slices.Concat(result.Effects, result.Warnings, []string{result.Loss})
	return slices.DeleteFunc(all, func(sentence string) bool { return sentence == "" })
}

// claimsMax keeps a digest within the limits that servers and proxies have for a header. The digest
// of a larger dry run is a single hash, so the change must then do exactly what was confirmed.
const claimsMax = 256

// Digest returns the value of api.HeaderPlan for the result of the dry run. It is never empty.
func (p *Plan) Digest(result *api.Result) string {
	hashes := p.hashes(sentencesOf(result)...)
	if len(hashes) == 0 || len(hashes) > claimsMax {
		return hashOf(strings.Join(hashes, "."))
	}
	return strings.Join(hashes, ".")
}

// Check returns an error if the result of the dry run has a claim that a digest does not cover.
// Several digests may be joined with dots.
func (p *Plan) Check(result *api.Result, digest string) error {
	confirmed := strings.Split(digest, ".")
	if slices.Contains(confirmed, p.Digest(result)) {
		return nil
	}
	isNew := func(hash string) bool { return !slices.Contains(confirmed, hash) }
	unconfirmed := slices.DeleteFunc(sentencesOf(result), func(sentence string) bool {
		return !slices.ContainsFunc(p.hashes(sentence), isNew)
	})
	if len(unconfirmed) == 0 {
		return nil
	}
	for i := range unconfirmed {
		unconfirmed[i] = strings.TrimSuffix(unconfirmed[i], ".")
	}
	return fail(api.CodeChanged, "review the new effect, and confirm again",
		"nothing was done, because the effect has changed since it was shown. It is now: %s",
		membership.ShortList(unconfirmed))
}
