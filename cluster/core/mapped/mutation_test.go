//go:build mutation

package mapped

import (
	"testing"

	"clade/integration/rules"
)

// TestMutations has the rules that this package's own tests notice. Package core has the others.
func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"SALVAGED_BASE":  "TestASalvagedSnapshotIsNoBase",
		"POINTS_WAIT":    "TestAFullVolumeDeletesNothingByDefault",
		"ORIGIN_REWOUND": "TestARewindOfTheParentEmptiesTheCache",
		"B31":            "TestASalvageEndsTheSetOfABackup",

		"SALVAGED_ORIGIN": "TestTheSalvageOfAParentRevokesTheSnapshotsOfItsClone",
		"SALVAGED_COPIES": "TestACancelledFlattenKeepsItsCopiesAfterTheSalvageOfTheParent",
	})
}
