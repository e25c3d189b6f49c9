package sim

import (
	"fmt"
	"testing"
)

func TestGenerationOfASeed(t *testing.T) {
	for seed, want := range map[uint64]generationID{1: genFirst, 999_999: genFirst, 1_000_000: genSpares,
		4_999_999: genFailingDisk, 9_000_000: genBursts, 1 << 60: generationID(len(firstSeeds) - 1)} {
		if got := generation(seed); got != want {
			t.Errorf("seed %d is of generation %d, want %d", seed, got, want)
		}
	}
}

// TestEveryGeneration runs fixed seeds of each generation with snapshots, data migration, shared
// machines and recovery. TestCombinedSeeds does that for genCombined.
func TestEveryGeneration(t *testing.T) {
	var total totals
	for g, first := range firstSeeds[:genCombined] {
		if testing.Short() && generationID(g) < genSendQueue {
			continue
		}
		for i, m := range []modes{{snap: true, move: true}, {machines: true}, {snap: true, move: true, recover: true}} {
			total.run(t, first+1+uint64(i), m.apply(options{}))
		}
	}
	t.Log("exemptions:", &total.exempt)
	if !testing.Short() {
		total.expect(t, "snapshot taken", "cluster recovered", "shards moved")
	}
}

// TestHardRecoveries runs two seeds with several disasters in a row. The first is recovered just
// after a change of layout was cancelled; intervene.go explains the second.
func TestHardRecoveries(t *testing.T) {
	for _, seed := range []uint64{9005493, 9009589} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			printRun(t, runSeed(t, seed, modes{snap: true, move: true, recover: true}.apply(options{})))
		})
	}
}

func TestUnalignedStreams(t *testing.T) {
	var total totals
	for i := range uint64(6) {
		total.run(t, firstSeeds[genUnaligned]+i, options{})
	}
	total.expect(t, "unaligned stream")
}

// TestPlacementsAfterARecovery runs seeds that allocate space after recoveries. In the last one, a
// recovery misses a machine and a pool grows without one of its disks.
func TestPlacementsAfterARecovery(t *testing.T) {
	var total totals
	for _, seed := range []uint64{10000100590, 10000100858} {
		total.run(t, seed, options{})
	}
	total.run(t, 10000100073, options{features: featRecover | featSnap, only: true})
	total.expect(t, "cluster recovered again", "pool grown without a disk")
}
