//go:build mutation

package report

import (
	"testing"

	"clade/integration/rules"
)

// TestMutations runs the test of a rule once more with the rule switched off: it must fail.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"SLOT_ROTATION": "TestSlotsRotateOnSeveralShelves",
		"PATHS_STOP":    "TestOnlyReachedNodesProtectAVolume",

		"P14_PROBLEM": "TestALostRackIsOneProblem",
		"P15":         "TestWhichRacksMayFail",
	})
}
