package raid

import "testing"

func TestWhatOperatorsRead(t *testing.T) {
	for _, c := range [][2]string{
		{DiskSet{}.Text(), "no disk"},
		{DiskSet{3}.With(3).Without(2).Text(), "disk 3"},
		{DiskSet{1, 2, 7}.Text(), "disks 1, 2 and 7"},
		{ResyncStatus{Scanning: true, ScannedPercent: 40}.Text(), "scanning for changes, 40 % done"},
		{ResyncStatus{Done: 3, Total: 8}.Text(), "3 of 8 MiB copied"},
		{new(ScrubStatus).Found(), "nothing was wrong"},
		{(&ScrubStatus{Skipped: 2}).Found(),
			"2 regions were not verified, because a disk did not answer; in the others, nothing was wrong"},
		{(&ScrubStatus{Bad: 3, Odd: 2}).Found(), "3 corrupt blocks and 2 parity blocks were rebuilt, 0 rows are lost"},
		{(&ScrubStatus{Bad: 3, Kept: 2}).Found(),
			"3 corrupt blocks and 0 parity blocks were found, 2 of them could not be rebuilt, 0 rows are lost"},
	} {
		expect(t, "text", c[0], c[1])
	}
}
