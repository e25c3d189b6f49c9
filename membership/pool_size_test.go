package membership

import "testing"

func TestAPoolShrinksByTheRuleByWhichItGrows(t *testing.T) {
	const sizeMiB, borrowedMiB = 48, 16
	for _, poolMiB := range []uint64{26, 50, 100} {
		parts := []uint64{poolMiB * blocksPerMiB, (poolMiB + borrowedMiB) * blocksPerMiB}
		before := &Volume{Pool: &Pool{SizeBytes: sizeMiB << 20, Parts: parts[:1]}}
		after := &Volume{Pool: &Pool{SizeBytes: sizeMiB << 20, Parts: parts}}
		for freeMiB := uint64(1); freeMiB < poolMiB; freeMiB++ {
			for _, unbounded := range []bool{false, true} {
				use := PoolUse{FreeBytes: freeMiB << 20, Unbounded: unbounded, Borrowed: true}
				sufficed := before.PoolLacksMiB(use) == 0
				use.FreeBytes += borrowedMiB << 20
				returns := after.PartsNeeded(use) == 1 && after.FitsInParts(1, use)
				if returns != sufficed {
					t.Errorf("%d MiB, %+v: it sufficed: %t, and returns the rest: %t", poolMiB, use, sufficed, returns)
				}
			}
		}
	}
}

func TestTheFullestDiskLimitsDefragmenting(t *testing.T) {
	s := mapped(t).s
	v := s.Volume(1)
	small := s.Disk(v.Data.Members[0].Disk)
	small.CapacityMiB = s.UsedMiB(small.ID) * 2
	if got := v.FullestDiskPercent(s); got != 50 {
		t.Errorf("got %d %%, want 50", got)
	}
}
