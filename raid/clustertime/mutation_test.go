//go:build mutation

package clustertime

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"CLOCK_SKIPPED": "TestLifetimeEndsOnTimeWhateverTheClockDoes",
		"CLOCK_GAP":     "TestLifetimeEndsOnTimeWhateverTheClockDoes",
		"CLOCK_EXTRA":   "TestExtraPeriods",
	})
}
