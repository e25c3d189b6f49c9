//go:build mutation

package sendqueue

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"QUEUE_FLUSH":     "TestWhichTurnsAreQueued",
		"QUEUE_LEASE":     "TestFramesEndWithTheirLease",
		"QUEUE_SHORTENED": "TestFramesEndWithTheirLease",
	})
}
