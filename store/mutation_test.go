//go:build mutation

package store_test

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"REPLAY_ABORT":    "TestAbortedReplayDamagesNothing",
		"REPLAY_COPY":     "TestReplayKeepsOnlyUnappliedRecordsInMemory",
		"A10":             "TestAQuotaFallsOnlyWhenItsOwnerConfirms",
		"RESTART_CHECKED": "TestAStartEndsTheDoubtAboutAReopenedDisk",
		"A10_STALE":       "TestAQuotaFallsOnlyWhenItsOwnerConfirms",
		"SEARCH_WRAP":     "TestTheSearchForLaterGroups",
		"SEARCH_PROOF":    "TestTheSearchForLaterGroups",
	})
}
