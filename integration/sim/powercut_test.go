package sim

import (
	"slices"
	"testing"
)

// firstCutSeed is the first of the seeds that the tests of power cuts run.
const firstCutSeed = 10000000100000

func expectCuts(t *testing.T, seeds uint64, o options, events ...string) {
	t.Helper()
	var total totals
	for i := range seeds {
		total.run(t, firstCutSeed+i, o)
	}
	total.expect(t, events...)
}

func TestPowerCutsOnHonestDisks(t *testing.T) {
	expectCuts(t, 2, options{features: featCaches, without: cutData | cutSystem}, honestCut)
}

func TestDataDisksLoseTheirCache(t *testing.T) {
	expectCuts(t, 6, options{features: featCaches, without: cutSystem | cutExcess},
		cacheLost, wideVolumeCut, "event names a disk")
}

func TestSystemDisksLoseTheirCache(t *testing.T) {
	expectCuts(t, 4, options{features: featCaches, only: true, without: cutData}, entriesLost)
}

func TestMoreThanMDisksLoseTheirCache(t *testing.T) {
	var total totals
	for seed := uint64(firstCutSeed); total.faults["command after a power cut"] == 0 && seed < firstCutSeed+30; seed++ {
		if lastCutKind(newRandom(seed, lastCutConcern)) == cutExcess {
			total.run(t, seed, options{features: featCaches, only: true, without: cutSystem})
		}
	}
	total.expect(t, "command after a power cut")
}

func TestCopiesAndMigrationsOutlastLostCaches(t *testing.T) {
	events := []string{lostCutover, "backup in the lost seconds", "recovery point in the lost seconds",
		"backup equals a salvaged volume", "replica equals a salvaged volume", "salvaged replica equals its primary"}
	var total totals
	lacks := func(event string) bool { return total.faults[event] == 0 }
	for seed := uint64(firstCutSeed); slices.ContainsFunc(events, lacks) && seed < firstCutSeed+200; seed++ {
		if lastCutKind(newRandom(seed, lastCutConcern)) == cutExcess {
			total.run(t, seed, options{features: featCaches | featSnap, only: true, without: cutSystem})
		}
	}
	total.expect(t, events...)
}

func TestAMachineIsRestoredUnderSnapshotsAndClones(t *testing.T) {
	expectCuts(t, 2, options{features: featImages | featClone | featSnap, only: true, without: cutExcess}, imageInRun)
}

// In this run, a rollback is still queued behind another request when the cluster comes to rest.
func TestTheLastPowerCutWaitsForAGroupRollback(t *testing.T) {
	features := featGroup | featShelves | featStand | featHardDisks | featThrottle | featCaches
	var total totals
	total.run(t, 10001000600999, options{features: features, only: true})
	total.expect(t, "group rolled back", excessLost)
}
