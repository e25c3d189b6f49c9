package sim

import "testing"

// TestCloneSeeds builds chains of clones, and flattens, cancels and deletes them, while nodes fail,
// disks fill up and the cluster is recovered.
func TestCloneSeeds(t *testing.T) {
	var total totals
	for _, c := range []struct {
		seed    uint64
		recover bool
	}{{4, false}, {5, false}, {8, false}, {9, false}, {742, false}, {1, true}, {3, true}} {
		total.run(t, c.seed, modes{clone: true, recover: c.recover}.apply(options{}))
	}
	total.expect(t, "clone with 2 ancestors", "live volume cloned", "crossed owners", "clone flattened",
		"flatten cancelled", "volume deleted", "disks full", "cluster recovered")
}

// TestAFullCloneGetsTheSpaceOfOtherVolumes fills the disks with snapshots of a clone's ancestors.
func TestAFullCloneGetsTheSpaceOfOtherVolumes(t *testing.T) {
	var total totals
	total.run(t, 10000338800152, options{only: true, level: 16, features: featClone | featSnap | featFull |
		featStand | featSpare | featRecover | featMove | featHardDisks})
	total.expect(t, "snapshot deleted for a full clone")
}
