//go:build mutation

package core

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfRestoredDisks(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"FLOOR_RECORDED": "TestARestoredDiskWaitsForItsMirror",
		"LOSS_ACCEPTED":  "TestAnAcceptedImageOverwritesTheDiskThatReturns",
		"FLOOR_ABSENT":   "TestAnOperatorKeepsEitherSideOfAFork",
	})
}
