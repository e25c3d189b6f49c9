package sim

import "testing"

// In these runs a volume gets work while it waits for its disks. Schedule.MissedWork fails a run
// whose volume does not wake up for that.
func TestAWaitEndsForWorkThatNoReplyCauses(t *testing.T) {
	for name, c := range map[string]struct {
		seed     uint64
		features featureSet
	}{
		"a missing disk is asked again": {10000800300209, featClone | featSAN | featThrottle},
		"a run of reads is overdue": {10000800300530,
			featMachines | featSnap | featGrow | featMove | featNVMe | featThrottle},
	} {
		t.Run(name, func(t *testing.T) {
			var total totals
			total.run(t, c.seed, options{features: c.features | featCaches, only: true})
			total.expect(t, "snapshot taken")
		})
	}
}
