package store

import (
	"slices"

	"clade/raid"
	"clade/store/device"
)

const (
	// defaultReplayNs is the default of Config.ReplayNs. Verifying the last writes adds 6 s.
	defaultReplayNs = 8_000_000_000
	// One batch is released ahead of write-back, so owners get credit in such steps.
	batchesPerBudget = 8
	// A stream is written in place whenever it passes a multiple of this many blocks. So all disks
	// of a volume do that simultaneously, and the host waits only once. Larger batches would delay
	// some journal writes so much that hosts time out and shrink their windows.
	streamBatchBlocks = 4 * raid.BlocksPerRegion
)

// replayBudget estimates the disk time of a recovery.
type replayBudget struct {
	limitNs   int64     // Config.ReplayNs
	total     footprint // what a recovery would write now
	sinceCut  footprint // the part of it that the checkpoint in progress does not cover
	batch     footprint // released since the last job of write-back began
	releasing []*record // by the group in flight
	servedNs  int64     // the backlog.servedNs of the volume that was served last

	wrote   bool // something was written in place since the last checkpoint began
	stalled bool // write-back waits for checksums that cannot be read
}

// charge counts blocks that may be written in place from now on.
func (b *replayBudget) charge(v *volume, blocks []raid.Block) {
	b.total.add(v, blocks)
	b.sinceCut.add(v, blocks)
}

// covers reports whether a record fits into the budget, even if none of its runs is near another.
// A single record always fits.
func (b *replayBudget) covers(r *record) bool {
	ns := device.TransferNs(int64(len(r.Blocks)) * raid.BlockBytes)
	for i := range r.Blocks {
		if beginsRun(r.Blocks, i) {
			ns += 3 * device.SeekNs
		}
	}
	return b.total.ns == 0 || b.total.ns+ns <= b.limitNs
}

func (b *replayBudget) batchFull() bool { return b.batch.ns >= b.limitNs/batchesPerBudget }

// overBudget reports whether the next record has to wait for a checkpoint.
func (vs *volumes) overBudget() bool {
	v := vs.leastServed()
	return v != nil && !vs.budget.covers(v.nextToRelease())
}

// batchDue reports whether the released records are to be written in place now: they belong to a
// stream, or further records cannot be released before.
func (vs *volumes) batchDue() bool {
	b := &vs.budget
	return vs.hardDisk && len(b.releasing) == 0 && (b.batch.isStream() || b.batchFull() || vs.overBudget())
}

// checkpointDue reports whether the budget is running out, and a checkpoint would restore some.
func (vs *volumes) checkpointDue() bool {
	if !vs.hardDisk || (vs.budget.total.ns < vs.budget.limitNs/2 && !vs.overBudget()) {
		return false
	}
	hasReleased := func(v *volume) bool { return len(v.from(parked)) < len(v.log) && v.log[0].Seq <= v.logged }
	return vs.budget.wrote || !slices.ContainsFunc(vs.active, hasReleased)
}

// checkpointBegins notes that a checkpoint covers all records that are in place.
func (vs *volumes) checkpointBegins() {
	vs.budget.sinceCut = footprint{}
	vs.budget.wrote = false
	vs.pacing.checkpointBegins()
	if !vs.hardDisk {
		return
	}
	for _, v := range vs.active {
		for _, r := range v.log {
			if r.parking != parked && r.Seq <= v.logged {
				vs.budget.sinceCut.add(v, r.Blocks)
			}
		}
	}
}

// checkpointEnded frees the part of the budget that the checkpoint covers.
func (b *replayBudget) checkpointEnded() {
	b.total = b.sinceCut
	b.sinceCut = footprint{}
}

// footprint estimates how long a hard disk takes to write a set of blocks in order of place, and to
// read and write their checksum pages.
type footprint struct {
	ns      int64
	blocks  int
	streams int            // sequences of adjacent chunks
	batches int            // multiples of streamBatchBlocks that they have passed
	runs    map[uint64]int // by chunk
	regions map[uint64]int // by MiB of checksum pages
}

// add adds blocks, and returns the time that they add.
func (f *footprint) add(v *volume, blocks []raid.Block) int64 {
	if f.runs == nil {
		f.runs = map[uint64]int{}
		f.regions = map[uint64]int{}
	}
	ns := device.TransferNs(int64(len(blocks)) * raid.BlockBytes)
	for i := range blocks {
		if !beginsRun(blocks, i) {
			continue
		}
		chunk, _, _ := v.chunkOf(idOf(&blocks[i]))
		if idOf(&blocks[i]).no%streamBatchBlocks == 0 {
			f.batches++
		}
		f.runs[chunk]++
		ns += accessNs(f.runs[chunk])
		if f.runs[chunk] == 1 {
			f.streams += 1 - min(f.runs[chunk-1], 1) - min(f.runs[chunk+1], 1)
			f.regions[chunk/regionsPerRun]++
			ns += 2 * accessNs(f.regions[chunk/regionsPerRun])
		}
	}
	f.ns += ns
	f.blocks += len(blocks)
	return ns
}

// isStream reports whether the blocks roughly fill their chunks, and make a batch for each stream.
// Scattered or overwritten blocks gain from waiting for more.
func (f *footprint) isStream() bool {
	space := len(f.runs) * raid.BlocksPerRegion
	dense := space/2 <= f.blocks && f.blocks <= 2*space
	return dense && f.batches >= f.streams && f.blocks >= streamBatchBlocks/2
}

// accessNs returns the cost of the n-th access to a MiB. The first needs a seek, and the second
// pays for passing over the whole MiB. After that, only each set of queued accesses loses a turn.
func accessNs(n int) int64 {
	if n <= 2 {
		return device.SeekNs
	}
	return device.SeekNs / device.PlacesMax
}

// beginsRun reports whether a block does not directly follow the previous one in its region.
func beginsRun(blocks []raid.Block, i int) bool {
	id := idOf(&blocks[i])
	return i == 0 || id.no%raid.BlocksPerRegion == 0 || idOf(&blocks[i-1]) != blockID{id.gen, id.extent, id.no - 1}
}
