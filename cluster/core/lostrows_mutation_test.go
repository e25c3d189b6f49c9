//go:build mutation

package core

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfLostRows(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"ZERO_LOST_ROWS":   "TestAThinVolumeIsRestoredInPlace",
		"ZERO_ONLY_UNUSED": "TestAThinVolumeIsRestoredInPlace",
		"DAMAGED_GROWS":    "TestAThinVolumeGrowsPastALostBitmap",
	})
}
