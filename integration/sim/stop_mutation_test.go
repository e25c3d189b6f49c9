//go:build mutation

package sim

import (
	"testing"

	"clade/integration/rules"
)

func TestMutationsOfStops(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"STOP_BASIS":     "TestOnlyTheNodesThatCanBeSparedStop",
		"STOP_PERMITTED": "TestAPermissionEndsWithItsTerm",
		"STOP_FINAL":     "TestAPermissionEndsWithItsTerm",
		"STOP_CONNECTED": "TestANodeWaitsThroughAnElectionButNotWithoutAMajority",
	}, "-lines", "1")
}
