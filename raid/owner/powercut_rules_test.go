package owner

import (
	"fmt"
	"testing"

	"clade/raid"
)

func TestWhoseAcknowledgementsATakeoverBelieves(t *testing.T) {
	var c takeoverCase
	witness := func() { c.disk[1].PeerAcks, c.disk[3].EndSeq = []raid.PeerAck{{Disk: 3, Seq: 5}}, 4 }
	c.check(t, false, []takeoverRow{
		{"a disk lacks what it has acknowledged", wipes3, witness},
		{"it has it", keepsAll, func() { witness(); c.disk[3].EndSeq = 5 }},
		{"it has lost the epoch", wipes3, func() { witness(); c.disk[3].EndSeq = 5; c.list(1, 0, 3) }},
		{"a witness of an earlier epoch", keepsAll, func() { witness(); c.list(1, 0, 1) }},
		{"a damaged witness", "keep [2 3], wipe [1], 5 to 5", func() { witness(); c.disk[1].Damaged = true }},
	})
}

func TestWhenATakeoverWaitsForAMachineToBoot(t *testing.T) {
	var c takeoverCase
	late := func() {
		c.salvages = true
		c.disk[1].BootNow[0]++
		c.silence(3)
	}
	c.check(t, false, []takeoverRow{
		{"a disk was reopened", "wait", late},
		{"for long", leavesOut3, func() { late(); c.waitedNs = bootWaitNs }},
		{"before level 16", leavesOut3, func() { late(); c.salvages = false }},
		{"no disk was reopened", leavesOut3, func() { late(); c.disk[1].BootNow[0]-- }},
		{"it has joined since", leavesOut3, func() { late(); c.v.Member(1).Came = 3 }},
		{"the absent disk is lost", leavesOut3, func() { late(); c.v.GoneForGood = raid.DiskSet{3} }},
		{"a forced volume", leavesOut3, func() { late(); c.v.Forced = true }},
		{"a recovered volume", leavesOut3, func() { late(); c.v.Unsure = true }},
		{"a new volume", "keep [1 2], wipe [], 0 to 0", func() {
			c.disk[1], c.disk[2], c.v.LastActive, c.v.Hist = &raid.Report{}, &raid.Report{}, 0, nil
			late()
		}},
	})
}

func TestHowATakeoverContinuesASalvage(t *testing.T) {
	var c takeoverCase
	interrupted := func() { c.v.ParityFrom, c.v.Hist[0].End = 4, 9 }
	blank := func() { c.disk[3] = &raid.Report{Damaged: true} }
	c.check(t, false, []takeoverRow{
		{"damaged disks stay", "keep [1 2 3], wipe [], 9 to 9", func() { interrupted(); c.disk[3].Damaged = true }},
		{"a blank disk is wiped", "keep [1 2], wipe [3], 9 to 9", func() { interrupted(); blank() }},
		{"not after a recovery", wipes3, func() { interrupted(); c.disk[3].Damaged, c.v.Unsure = true, true }},
		{"a force keeps a blank disk", keepsAll, func() { blank(); c.v.Forced = true }},
	})
}

// oldWrites shows that the volume had data before the lost seconds.
var oldWrites = raid.Floor{Epoch: 1, Steps: 1, Seq: 3}

func TestWhenBadBlocksCallForASalvage(t *testing.T) {
	var c takeoverCase
	flawed := func() { c.salvages, c.disk[1].BadBlocks, c.disk[3].Damaged = true, true, true }
	c.check(t, false, []takeoverRow{
		{"a disk would be rebuilt from them", "[1 3] behind", flawed},
		{"before level 16", wipes3, func() { flawed(); c.salvages = false }},
		{"the volume has holes", wipes3, func() { flawed(); c.v.Holes = true }},
		{"the other disk is blank", wipes3, func() { flawed(); c.disk[3].Start, c.disk[3].InSyncList = 0, nil }},
		{"no disk is wiped", keepsAll, func() { flawed(); c.disk[3].Damaged = false }},
		{"the sources are good", wipes3, func() { flawed(); c.disk[1].BadBlocks = false }},
		{"it was requested", fmt.Sprintf("keep [1 2 3], wipe [], %d to %[1]d", 5+salvageGap), func() {
			flawed()
			c.v.RewindTo, c.v.Salvage = c.v.Disks(), true
		}},
		{"damaged disks", "[2 3] behind", func() {
			c.salvages, c.disk[2].Damaged, c.disk[3].Damaged = true, true, true
		}},
		{"beside a blank disk", "[2] behind", func() {
			c.salvages, c.disk[2].Damaged, c.disk[3] = true, true, &raid.Report{Damaged: true}
			c.floor = oldWrites
		}},
		{"too few hold data", "wait", func() {
			c.salvages, c.disk[1].Damaged, c.floor = true, true, oldWrites
			c.disk[2], c.disk[3] = &raid.Report{Damaged: true}, &raid.Report{Damaged: true}
		}},
	})
}

func TestWhichDisksASalvageKeeps(t *testing.T) {
	var c takeoverCase
	const all, without3 = "[1 2 3] from 6", "[1 2] from 6"
	left := func() { c.stale(3, 4); c.list(2, 12, 1, 2) }
	added := func() { c.disk[3], c.v.Member(3).Came = &raid.Report{Damaged: true}, 2 }
	migratesTo3 := func() {
		c.v.Extents[0].Shards[2].Disk = 4
		c.v.Dests = []raid.DestShard{{Position: 2, Placement: raid.Placement{Disk: 3, Gen: 40}}}
	}
	missedCutover := func(filledSteps uint64) {
		c.list(2, 4, 1, 2, 3)
		c.v.Moved, c.v.FilledFrom, c.v.Member(3).Filled = 30, 1, raid.Watermark{Epoch: 2, Steps: filledSteps}
		c.disk[3].InSyncList.Places.Extents = 1
	}
	lostEpoch := func() { c.v.Member(3).Since, c.disk[3].Damaged, c.disk[3].Applied = 3, true, 2 }
	salvagedIn := func(e raid.Epoch) { c.v.Salvages, c.v.Member(1).Came, c.v.Member(2).Came = 1, e, e }
	for _, x := range []takeoverRow{
		{"all in-sync disks", all, func() {}},
		{"a disk without the volume", without3, func() { c.disk[3] = nil }},
		{"too few", "none", func() { c.silence(2, 3) }},
		{"a forked volume", "none", func() { c.v.Fork.Disk = 1 }},
		{"a damaged disk", "[1 2 3] from 3", func() { c.disk[3].Damaged, c.disk[3].Applied = true, 2 }},
		{"a disk that left just before", "[1 2 3] from 5", left},
		{"earlier", without3, func() { left(); c.list(2, 13, 1, 2) }},
		{"in an earlier epoch", without3, func() { left(); c.list(1, 0, 3) }},
		{"without a list", without3, func() { left(); c.disk[3].InSyncList = nil }},
		{"whose resync has begun", without3, func() { left(); c.disk[3].InSyncList = c.disk[1].InSyncList }},
		{"which awaits its wipe", without3, func() { c.stale(3, 0) }},
		{"an image from before a migration", without3, func() {
			c.disk[3].InSyncList.Places = raid.Places{Extents: 1, Moved: 9}
		}},
		{"lists that record no placement", all, func() { c.v.Moved = 9 }},
		{"lists that record this placement", all, func() { c.disk[3].InSyncList.Places = c.v.Places() }},
		{"a blank disk that was just added", "[1 2 3] from 1", added},
		{"in an epoch that no disk remembers", "[1 2 3] from 1", func() { added(); c.v.Member(3).Came = 3 }},
		{"with migrated data", without3, func() { added(); c.v.Moved = 30 }},
		{"long ago", without3, func() { added(); c.list(2, 13, 1, 2) }},
		{"for a migration", without3, func() { added(); migratesTo3() }},
		{"whose cutover has begun", "none", func() { added(); migratesTo3(); c.v.Exchange() }},
		{"while another shard migrates", "[1 2 3] from 1", func() { added(); c.v.Dests = make([]raid.DestShard, 1) }},
		{"or by an earlier salvage", without3, func() { added(); salvagedIn(2) }},
		{"after an earlier salvage", "[1 2 3] from 1", func() { added(); salvagedIn(1) }},
		{"before a floor", without3, func() { added(); c.floor = raid.Floor{Epoch: 2, Steps: 1, Seq: 5} }},
		{"after the last floor", "[1 2 3] from 1", func() { added(); c.floor = oldWrites }},
		{"before another shard migrated", "[1 2 3] from 1", func() { added(); c.v.Moved, c.v.FilledFrom = 30, 1 }},
		{"an image from before a migration to another disk", all, func() { missedCutover(0) }},
		{"to this disk, which had its copy", all, func() { missedCutover(4) }},
		{"which was still copying", without3, func() { missedCutover(5) }},
		{"and before an undated migration", without3, func() { missedCutover(0); c.v.FilledFrom = 10 }},
		{"a disk that has lost only an epoch", all, lostEpoch},
		{"and a batch", "[1 2 3] from 3", func() { lostEpoch(); c.batch(2, 4, 1) }},
	} {
		c.reset()
		x.prepare()
		c.decision()
		got := "none"
		if kept := salvageChoice(c.v, c.floor, c.reports, c.v.RewindCandidates()); kept != nil {
			got = fmt.Sprint(kept.f, " from ", kept.parityFrom)
		}
		expect(t, x.name, got, x.want)
	}
}

// Blocks are "x" for data or a matching parity, "y" for another parity, "!" for a bad block, and
// "-" for a disk that is not in sync.
func TestWhatASalvageDoesWithARow(t *testing.T) {
	for _, c := range []struct {
		name, row, want string
		k               int
		again           bool
	}{
		{name: "consistent", k: 2, row: "xxx", want: "xxx"},
		{name: "an old parity", k: 2, row: "xxy", want: "xxR"},
		{name: "a bad parity", k: 2, row: "xx!", want: "xxR"},
		{name: "that stays bad", k: 2, row: "xx!", want: "xx!", again: true},
		{name: "an old parity that stays", k: 2, row: "xxy", want: "xxR", again: true},
		{name: "an absent parity", k: 2, row: "xx-", want: "xx-"},
		{name: "bad data", k: 2, row: "!xx", want: "!xD lost"},
		{name: "absent data", k: 2, row: "-xx", want: "-xD lost"},
		{name: "whose parity is discarded", k: 2, row: "!x!", want: "!x! lost"},
		{name: "a mirror's bad copy", k: 1, row: "!xx", want: "Rxx"},
		{name: "a mirror's copies differ", k: 1, row: "xxy", want: "xxR"},
		{name: "a mirror without a copy", k: 1, row: "!!!", want: "!!! lost"},
	} {
		job := fillJob{count: 1, got: make([][][]byte, 3)}
		for role, state := range c.row {
			block := make([]byte, raid.BlockBytes)
			switch state {
			case 'y':
				block[0] = 1
			case '!':
				block = nil
			case '-':
				continue
			}
			job.got[role] = [][]byte{block}
		}
		rebuild, discard, lost := job.sortRows(raid.NewCoder(raid.Layout{K: c.k, M: 3 - c.k}), !c.again,
			func(uint32) raid.Roles { return 0 })
		got := []byte(c.row)
		for role := range got {
			if len(rebuild[role]) > 0 {
				got[role] = 'R'
			}
			if len(discard[role]) > 0 {
				got[role] = 'D'
			}
		}
		if lost > 0 {
			got = append(got, " lost"...)
		}
		expect(t, c.name, string(got), c.want)
	}
}

func TestARevealedFloorIsOfferedOnlyDuringASureTakeover(t *testing.T) {
	for name, prevent := range map[string]func(*raid.Volume){
		"":          func(*raid.Volume) {},
		"active":    func(v *raid.Volume) { v.Active = true },
		"recovered": func(v *raid.Volume) { v.Unsure = true },
	} {
		v, _, _ := threeDisks(1)
		o := New(Config{}, v, second)
		o.fence.revealed = raid.Floor{Epoch: 1, Steps: 1}
		prevent(v)
		expect(t, name, o.RevealedFloor() == o.fence.revealed, name == "")
	}
}

func TestOnlyAWitnessOfItsLastEpochRaisesTheWatermarkOfAnAbsentDisk(t *testing.T) {
	var c takeoverCase
	for name, x := range map[string]struct {
		prepare func()
		want    raid.Seq
	}{
		"a witness":          {func() {}, 5},
		"an earlier epoch":   {func() { c.list(1, 0, 1) }, 0},
		"a recovered volume": {func() { c.v.Unsure = true }, 0},
	} {
		c.reset()
		c.disk[1].PeerAcks = []raid.PeerAck{{Disk: 3, Seq: 5}}
		x.prepare()
		c.silence(3)
		command, _ := c.decision()
		expect(t, name, c.watermarks(c.v, command)[3].Seq, x.want)
	}
}

// Epochs 1 and 2 were trimmed from the history, and the volume is rewound to batch 5 of disk 1.
func TestOnlyTheDisksOfARewindAreToldTheEndOfTrimmedEpochs(t *testing.T) {
	for name, c := range map[string]struct {
		disk    raid.DiskID
		rewinds bool
		from    raid.Epoch
		want    string
	}{
		"a kept disk":          {1, true, 3, "[{1 2 5} {3 4 5}]"},
		"another disk":         {2, true, 3, "[{3 4 5}]"},
		"an ordinary takeover": {1, false, 3, "[{3 4 5}]"},
		"nothing was trimmed":  {1, true, 1, "[{1 4 5}]"},
	} {
		o := allInSync()
		o.v.Hist = []raid.HistRange{{From: c.from, To: 4, End: 5}}
		o.fence.choice = &choice{rewinds: c.rewinds, f: raid.DiskSet{1}, end: 5}
		expect(t, name, fmt.Sprint(o.historyFor(c.disk)), c.want)
	}
}

func TestARecoveredVolumeNamesTheDisksThatItLacks(t *testing.T) {
	var c takeoverCase
	c.reset()
	c.v.Unsure, c.v.Forced, c.disk[2].Damaged, c.disk[3].Damaged = true, true, true, true
	c.decision()
	expect(t, "why", c.why, "too few of its disks answer; missing: disks 2 and 3")
}

func TestAStaleDiskDoesNotKeepAnOverlongHistory(t *testing.T) {
	for ranges, want := range map[int]bool{histMax: false, histMax + 1: true} {
		o, _ := rejoining()
		o.v.Epoch = raid.Epoch(ranges + 1)
		for e := range raid.Epoch(ranges) {
			o.v.Hist = append(o.v.Hist, raid.HistRange{From: e + 1, To: e + 1})
		}
		_, due := histTrim(o.v, 16)
		expect(t, fmt.Sprint(ranges, " ranges"), due, want)
	}
}
