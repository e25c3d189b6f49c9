//go:build mutation

package core

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfClasses(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"P6_RECLAIM": "TestSpaceIsReclaimedInTheClassThatLacksIt",
		"P8":         "TestADiskIsComparedWithItsClass",
	})
}
