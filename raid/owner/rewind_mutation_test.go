//go:build mutation

package owner_test

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfRewinds(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"REWIND_TOGETHER": "TestRewindHistories",
		"REWIND_OTHERS":   "TestRewindHistories",
		"REWIND_HISTORY":  "TestRewindHistories",
		"REWIND_RETURN":   "TestRewindHistories",
	})
}
