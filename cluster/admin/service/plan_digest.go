package service

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"clade/cluster/api"
)

// Plan compares the descriptions of two dry runs of one request: the one that a user has confirmed,
// and one just before the change. The change may do less than was confirmed, but nothing else.
type Plan struct {
	mu        sync.Mutex // a site's dry run describes its volumes concurrently
	estimates []string
}

type planKey struct{}

// NewPlan returns a Plan, and the context in which to make its dry run.
func NewPlan(ctx context.Context) (*Plan, context.Context) {
	p := &Plan{}
	return p, context.WithValue(ctx, planKey{}, p)
}

// estimate marks a part of a dry run's text that changes over time, such as an age. A confirmation
// does not depend on that part.
func estimate(ctx context.Context, text string) string {
	if p, ok := ctx.Value(planKey{}).(*Plan); ok {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.estimates = append(p.estimates, text)
	}
	return text
}

// lossCount matches the number of objects that an effect deletes, as in "Its snapshots (3) are
// deleted too". It may fall, because deleting a clone also deletes a snapshot of its parent.
var lossCount = regexp.MustCompile(`s \((\d+)\)`)

// fingerprint returns the hash of a sentence without its estimates and its count, and that count.
func (p *Plan) fingerprint(sentence string) (hash string, count int) {
	for _, text := range p.estimates {
		sentence = strings.ReplaceAll(sentence, text, "")
	}
	if at := lossCount.FindStringSubmatchIndex(sentence); at != nil {
		count, _ = strconv.Atoi(sentence[at[2]:at[3]]) // it is all digits
		sentence = sentence[:at[2]] + sentence[at[3]:]
	}
	sum := sha256.Sum256([]byte(sentence))
	return hex.EncodeToString(sum[:6]), count
}

func sentencesOf(result *api.Result) []string {
	all := slices.Concat(result.Effects, result.Warnings, []string{result.Loss})
	return slices.DeleteFunc(all, func(sentence string) bool { return sentence == "" })
}

// Digest returns the value of api.HeaderPlan for the result of the dry run. It is never empty.
func (p *Plan) Digest(result *api.Result) string {
	parts := []string{"plan"}
	for _, sentence := range sentencesOf(result) {
		hash, count := p.fingerprint(sentence)
		parts = append(parts, hash+"-"+strconv.Itoa(count))
	}
	return strings.Join(parts, ".")
}

// Check returns an error if the result of the dry run has an effect that a digest does not cover.
// Several digests may be joined with dots.
func (p *Plan) Check(result *api.Result, digest string) error {
	confirmed := map[string]int{}
	for part := range strings.SplitSeq(digest, ".") {
		hash, text, _ := strings.Cut(part, "-")
		if count, err := strconv.Atoi(text); err == nil {
			confirmed[hash] = max(count, confirmed[hash])
		}
	}
	unconfirmed := slices.DeleteFunc(sentencesOf(result), func(sentence string) bool {
		hash, count := p.fingerprint(sentence)
		most, found := confirmed[hash]
		return found && count <= most
	})
	if len(unconfirmed) == 0 {
		return nil
	}
	return fail(api.CodeChanged, "review the new effect, and confirm again",
		"nothing was done, because the effect has changed since it was shown. It is now: %s",
		strings.TrimSuffix(strings.Join(unconfirmed, " "), "."))
}
