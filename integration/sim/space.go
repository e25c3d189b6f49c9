package sim

import (
	"fmt"
	"slices"

	"clade/cluster/core"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// demandSpace ends a run with block maps. Whatever their history was, the pools must return the
// space that they do not need, and each volume can be defragmented without keeping more.
func (w *world) demandSpace() {
	if !w.shape.defragments() || len(w.intactPools()) == 0 {
		return
	}
	w.operator.paused = true
	w.awaitReturnedSpace()
	pools := w.intactPools()
	before := pools[w.rnd.IntN(len(pools))]
	first := w.poolOwner(before)
	had := *first.Space
	had.FreeBytes = first.Map.Blocks.Space().Free * raid.BlockBytes // the report may predate the last writes
	w.demandDefragmented(before.ID())
	w.awaitReturnedSpace()
	after := w.newestState().Volume(before.ID())
	o := w.poolOwner(after)
	grown := after.Pool.MiB() > before.Pool.MiB()
	if grown && o.Space.Snapshots <= had.Snapshots && !keepsWorkspace(o) &&
		!w.wasDueToGrow(before, &had, after.Pool.MiB()) {
		w.fail("slot %d had %d MiB before it was defragmented, and keeps %d MiB",
			after.Slot, before.Pool.MiB(), after.Pool.MiB())
	}
}

// wasDueToGrow reports whether a pool's free space was below its growth threshold, or less than one
// move above it. Below, the pool may get space that another pool has just returned. Just above, a
// move can start an ordinary growth, and a borrowed part stays because its bitmap counts as data.
// That excuses one step of growth, which at most doubles the pool, in whole rows.
func (w *world) wasDueToGrow(mv *membership.Volume, had *wire.PoolReport, grownToMiB uint64) bool {
	const moveBlocks = 4 // see Sweep.Stress
	ends := append([]uint64{0}, mv.Pool.Parts...)
	blocks := ends[len(ends)-1]
	lastPart := blocks - ends[len(ends)-2]
	low := had.FreeBytes/raid.BlockBytes < max(lastPart, blocks/10)/2+moveBlocks
	holdsAll := had.Snapshots == 0 && blocks >= mv.SizeBytes()/raid.BlockBytes+mapBlocks
	oneStep := grownToMiB < 2*mv.Pool.MiB()+uint64(mv.Data.Layout.K)
	return w.history.exempt.when(dueToGrow, low && !holdsAll && oneStep)
}

// mapBlocks is more than the block map of a simulated volume takes.
const mapBlocks = 3 << 20 / raid.BlockBytes

// intactPools returns the volumes that have a block map, and no lost blocks.
func (w *world) intactPools() []*membership.Volume {
	return slices.DeleteFunc(slices.Clone(w.newestState().Volumes), func(v *membership.Volume) bool {
		return v.Pool == nil || v.Data.Holes
	})
}

// poolOwner returns the owner of a volume once it has reported on the current pool, or nil.
func (w *world) poolOwner(mv *membership.Volume) *core.OwnerView {
	p := w.ownerOf(mv.Data)
	if p == nil {
		return nil
	}
	for _, o := range p.node.Owners(p.now()) {
		if o.Vol == mv.ID() && o.Serving && o.Space != nil && o.Space.Parts == len(mv.Pool.Parts) &&
			o.Map.Blocks.Space().Known {
			return &o
		}
	}
	return nil
}

// keepsWorkspace reports whether a volume keeps space for its next automatic defragmenting.
func keepsWorkspace(o *core.OwnerView) bool {
	state := o.Map.Blocks.Snapshots.Sweep.Defragmentation()
	return state.Automatic && state.Lacked && o.Space.Snapshots > 0
}

// poll runs the cluster until pending returns "".
func (w *world) poll(pending func() string) {
	untilNs := w.sched.nowNs + 120*second
	for why := pending(); why != ""; why = pending() {
		if w.sched.nowNs > untilNs {
			w.fail("liveness: after 120 s at rest, %s", why)
		}
		w.sleep(50 * ms)
	}
}

// awaitReturnedSpace advances the wall clocks, by which pools wait before they shrink.
func (w *world) awaitReturnedSpace() {
	w.poll(func() string {
		for _, h := range w.hosts {
			if h.proc != nil {
				m := h.proc.node.Machine()
				m.WallNs = max(m.WallNs, 1e18) + 10*second
			}
		}
		for _, mv := range w.intactPools() {
			if why := w.unreturned(mv); why != "" {
				return fmt.Sprintf("slot %d %s: %+v", mv.Slot, why, *mv.Pool)
			}
		}
		return ""
	})
}

// unreturned says why a pool does not have its final size yet, or returns "". Its bounds are
// independent of the rule by which owners decide.
func (w *world) unreturned(mv *membership.Volume) string {
	o := w.poolOwner(mv)
	if o == nil || mv.Growth != nil || mv.ShrinkStage() != membership.ShrinkNone {
		return "is being resized, or has no owner"
	}
	blocks, parts := o.Map.Blocks, mv.Pool.Parts
	switch {
	case o.Space.Deleting:
		return "is still freeing blocks"
	case blocks.Snapshots.Sweep.Defragmentation().Running || o.Space.Sweep.Defragment.Running:
		return fmt.Sprintf("is still being defragmented (%+v)", o.Space.Sweep)
	case w.history.exempt.when(leakedBlock, w.leakLimit(mv, blocks.Space().Lost) > 0):
		return ""
	case o.Space.Sweep.Shrink.Bytes > 0:
		return fmt.Sprintf("has not returned its unused space (%+v)", o.Space.Sweep)
	case len(parts) == 1 || keepsWorkspace(o):
		return ""
	}
	rest, used := parts[len(parts)-2], parts[len(parts)-1]-blocks.Space().Free
	holdsAll := rest >= max(mv.SizeBytes()/raid.BlockBytes, used)+mapBlocks
	if (holdsAll && o.Space.Snapshots == 0) || (mv.Thin() && used < rest/5) {
		return fmt.Sprintf("uses %d blocks, and keeps its last part", used)
	}
	return ""
}

// demandDefragmented requests a run. Only disks that are too full to lend space may prevent it.
func (w *world) demandDefragmented(id raid.VolumeID) {
	var request uint32
	var askedNs int64
	w.poll(func() string {
		s := w.newestState()
		mv := s.Volume(id)
		o := w.poolOwner(mv)
		if o == nil {
			return fmt.Sprintf("slot %d has no owner", mv.Slot)
		}
		if request == 0 && (askedNs == 0 || w.sched.nowNs-askedNs > operatorAgainNs) {
			askedNs = w.sched.nowNs
			q := &wire.SnapshotRequest{Op: wire.SnapshotDefragment}
			w.ownerOf(mv.Data).ask(wire.AdminRequest{Kind: "snapshot", Vol: id, Snapshot: q}, func(r wire.AdminReply) {
				if r.Err == "" {
					request = r.Snapshots.Defragment
				}
			})
		}
		switch r := o.Space.Sweep.Defragment; {
		case request == 0 || r.Requests < request || r.Requested:
			return fmt.Sprintf("slot %d is not defragmented: %+v", mv.Slot, r)
		case r.Outcome == "":
			w.count.hit("volume defragmented at rest")
		case !w.lacksWorkspace(r.Outcome, fullestDiskPercent(s, mv.Data)):
			w.fail("slot %d: defragmenting at rest ends as %s", mv.Slot, r.Outcome)
		}
		return ""
	})
}

// placedMiB counts the shards on a disk, without the totals by which the product decides.
func placedMiB(s *membership.State, d raid.DiskID) (mib uint64) {
	for _, v := range s.Volumes {
		shards := v.Data.ShardsOn(d)
		if v.Growth != nil {
			shards = append(shards, v.Growth.ShardsOn(v.Data, d)...)
		}
		if v.Planned != nil {
			shards = append(shards, v.Planned.ShardsOn(v.Data, d)...)
		}
		for _, shard := range shards {
			mib += uint64(shard.Regions)
		}
	}
	return mib
}

func freeMiB(s *membership.State, d *membership.Disk) int64 {
	return int64(d.CapacityMiB) - int64(placedMiB(s, d.ID)+d.OrphanedMiB)
}

func fullestDiskPercent(s *membership.State, v *raid.Volume) (percent int) {
	for _, m := range v.Members {
		d := s.Disk(m.Disk)
		percent = max(percent, int(100-100*freeMiB(s, d)/int64(d.CapacityMiB)))
	}
	return percent
}

// lacksWorkspace reports whether defragmenting has ended because the disks lend it no space.
func (w *world) lacksWorkspace(outcome string, fullestDiskPercent int) bool {
	return w.history.exempt.when(noWorkspace, outcome == wire.DefragmentOutOfSpace && fullestDiskPercent >= 70)
}

// leakLimit returns how many blocks a map may have leaked. missed is its own count of the subtrees
// that it could not read, which is no excuse unless the volume has really lost blocks. A subtree
// holds at most one version of each written block, and of the map blocks above it.
func (w *world) leakLimit(mv *membership.Volume, missed uint64) uint64 {
	h := w.history.volume(mv.Slot, uint64(mv.ID()))
	if missed == 0 || !h.losses.forced {
		return 0
	}
	const innerLevels, leafBytes = 3, 512 * raid.BlockBytes
	leaves := (mv.SizeBytes() + leafBytes - 1) / leafBytes
	return missed * (uint64(len(h.sentBlocks())) + leaves + innerLevels)
}
