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
		"STOPPED_STAYS":    "TestAViolationStopsOneVolume",
		"STOPPED_WRITES":   "TestAVolumeThatKeepsStoppingDoesLessEachTime",
		"STOPPED_COPIES":   "TestAVolumeThatKeepsStoppingDoesLessEachTime",
		"DAMAGED_GROWS":    "TestAThinVolumeGrowsPastALostBitmap",
	})
}
