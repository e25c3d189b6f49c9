package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/klauspost/reedsolomon"

	"clade/aoe/initiator/load/register"
	"clade/membership"
	"clade/raid"
)

// settle looks at what is left when everything is at rest: on every disk, not through the owner's cache. All k+m blocks of every
// row must agree, and what the data blocks hold is one more read of every sector. Where nothing was damaged that must be so before
// anything is scrubbed, too: a scrub repairs what it finds.
func (w *world) settle() {
	w.rest()
	if !w.shape.damage {
		w.settleVolumes()
	}
	w.scrub()
	w.rest()
	w.checks.everything()
	w.settleVolumes()
	// A disk with orphaned data of a volume refuses its growth, which is then planned elsewhere.
	unallocated := func(v *membership.Volume) bool { return v.Growth != nil && !v.Grows() }
	if allocated := func() bool { return !slices.ContainsFunc(w.newestState().Volumes, unallocated) }; !allocated() {
		w.runUntil(w.sched.nowNs+30*second, allocated)
	}
	s := w.newestState()
	for _, h := range w.hosts {
		for _, d := range h.disks {
			if h.proc == nil {
				continue
			}
			x := h.proc.driver(d)
			if x == nil || x.failed {
				continue
			}
			orphaned := uint64(0)
			if row := s.Disk(x.id); row != nil {
				orphaned = row.OrphanedMiB
			}
			w.checkRegions(d, x.disk.Status().RegionsUsed, placedMiB(s, x.id), orphaned)
			if x.disk.Status().Moved > 0 {
				w.count.hit(regionMoved)
			}
		}
	}
}

// checkRegions checks that a disk holds the regions that are placed on it. Orphaned data from
// before a recovery may stay until an operator discards it.
func (w *world) checkRegions(d *hostDisk, held, placed, orphaned uint64) {
	if held != placed && !w.history.exempt.when(orphanedRegions, held > placed && held <= placed+orphaned) {
		w.fail("disk %d holds %d regions, %d are placed there", d.number, held, placed)
	}
}

// regionMoved counts disks on which a region has moved to where a long write was.
const regionMoved = "long write gave a region a new place"

// settleVolumes checks all volumes. A flatten that was just cancelled gets a second to free its
// copies, which no report shows.
func (w *world) settleVolumes() {
	w.settleVolumesExcept(func(*membership.Volume) bool { return false })
}

func (w *world) settleVolumesExcept(skip func(*membership.Volume) bool) {
	if w.trySettleVolumes(skip) {
		return
	}
	w.sleep(second)
	w.rest()
	if !w.trySettleVolumes(skip) {
		w.fail("a cancelled flatten keeps its base tree")
	}
}

func (w *world) trySettleVolumes(skip func(*membership.Volume) bool) bool {
	for _, mv := range w.newestState().Volumes {
		if skip(mv) {
			continue
		}
		if mv.Pool == nil {
			w.settleVolume(mv.Slot, mv.Data)
			continue
		}
		image := map[uint64][]byte{}
		w.history.volume(mv.Slot, uint64(mv.ID())).moments.image = image
		w.settleVolume(mv.Slot, mv.Data)
		if mv.Origin != nil && freesBaseTree(image[0]) {
			return false
		}
		if w.operator.grouper == nil || mv.Origin == nil { // the grouper has read its clones
			w.settleMap(mv)
		}
	}
	return true
}

// rest waits until nothing is under way.
func (w *world) rest() {
	if !w.runUntil(w.sched.nowNs+5*second, func() bool { return w.restless() == "" }) {
		w.fail("at the end, 5 s after all load was done: %s", w.restless())
	}
}

// restless returns what is still under way, for instance a handoff that spreads the owners, or "".
func (w *world) restless() string {
	for _, mv := range w.newestState().Volumes {
		v := mv.Data
		p, found := w.ownerOf(v), false
		if p == nil {
			return fmt.Sprintf("slot %d has no owner", mv.Slot)
		}
		for _, o := range p.node.Owners(p.now()) {
			found = found || o.Vol == v.ID && o.Epoch == v.Epoch && o.Status.State == raid.OwnerActive && o.Status.Next == o.Status.Commit+1
		}
		if !found {
			return fmt.Sprintf("the owner of slot %d is not at rest", mv.Slot)
		}
		for _, m := range v.Members {
			if !m.InSync { // it may have missed a write just before it came back
				return fmt.Sprintf("slot %d: disk %d is not in sync", mv.Slot, m.Disk)
			}
			if d := w.driverOf(m.Disk); d == nil || len(d.queue) > 0 || d.streams[v.ID] == nil || d.streams[v.ID].Env().Epoch != v.Epoch {
				return fmt.Sprintf("slot %d: disk %d does not hear the owner of epoch %d", mv.Slot, m.Disk, v.Epoch)
			}
		}
	}
	return ""
}

// driverOf returns what has the disk of a number open, under that number, or nil.
func (w *world) driverOf(id raid.DiskID) *driver {
	d := w.called[id]
	if d == nil || d.h.proc == nil {
		return nil
	}
	if x := d.h.proc.driver(d); x != nil && x.id == id && !x.failed {
		return x
	}
	return nil
}

// commitAtRest returns the commit point of a volume without batches in flight.
func (w *world) commitAtRest(v *raid.Volume) raid.Seq {
	owner := w.ownerOf(v)
	var commit raid.Seq
	for _, o := range owner.node.Owners(owner.now()) {
		if o.Vol == v.ID {
			commit = o.Status.Commit
			if o.Status.Next != commit+1 {
				w.fail("volume %d: at rest, but batches %d..%d are not committed", v.ID, commit+1, o.Status.Next-1)
			}
		}
	}
	return commit
}

func (w *world) settleVolume(slot membership.Slot, v *raid.Volume) {
	commit := w.commitAtRest(v)
	geo, code := raid.NewGeometry(v), w.referenceCode(v.Layout)
	for x := range v.Extents {
		for region := range v.Extents[x].Regions {
			w.settleRegion(slot, v, geo, code, uint32(x), region, commit)
		}
	}
}

// readRegion returns the blocks of a region from all its disks, by role.
func (w *world) readRegion(v *raid.Volume, geo *raid.Geometry, k raid.RegionKey, commit raid.Seq) [][][]byte {
	byRole := make([][][]byte, v.Layout.Width())
	for _, pl := range v.Extents[k.Extent].Shards {
		blocks, err := w.rawRead(v, pl, k.Extent, k.Region*raid.BlocksPerRegion, commit)
		if err != nil {
			w.fail("volume %d extent %d region %d: disk %d: %v", v.ID, k.Extent, k.Region, pl.Disk, err)
		}
		byRole[geo.RoleOn(pl.Disk, k.Extent, k.Region)] = blocks
	}
	return byRole
}

// referenceCode returns the library's erasure code, without the shortcuts of raid.Coder.
func (w *world) referenceCode(l raid.Layout) reedsolomon.Encoder {
	code, err := reedsolomon.New(l.K, l.M, reedsolomon.WithMaxGoroutines(1))
	if err != nil {
		w.fail("layout %v: %v", l, err)
	}
	return code
}

// settleRegion compares the parities of one region of all shards and reads its data.
func (w *world) settleRegion(slot membership.Slot, v *raid.Volume, geo *raid.Geometry, code reedsolomon.Encoder, x,
	region uint32, commit raid.Seq) {
	k, width := v.Layout.K, v.Layout.Width()
	byRole := w.readRegion(v, geo, raid.RegionKey{Extent: x, Region: region}, commit)
	shards := make([][]byte, width)
	for i := range raid.BlocksPerRegion {
		row := region*raid.BlocksPerRegion + uint32(i)
		bad := -1
		for role := range width {
			if byRole[role][i] == nil {
				bad = role
			}
		}
		if bad >= 0 {
			w.fail("slot %d extent %d block %d: the block of role %d is bad", slot, x, row, bad)
		}
		for role := range width {
			shards[role] = byRole[role][i]
			if role >= k {
				shards[role] = make([]byte, raid.BlockBytes)
			}
		}
		if err := code.Encode(shards); err != nil {
			w.fail("slot %d: %v", slot, err)
		}
		for role := k; role < width; role++ {
			if !bytes.Equal(shards[role], byRole[role][i]) {
				w.fail("slot %d extent %d block %d: parity %d does not fit the data (4: never reconstruct from a mix)", slot, x, row, role-k)
			}
		}
		for role := range k {
			if geo.Holds(x, row, role) {
				w.settleBlock(slot, v, geo.Address(raid.RowKey{Extent: x, Block: row}, role), byRole[role][i])
			}
		}
	}
}

// settleBlock makes a block found on disk one more read of its sectors.
func (w *world) settleBlock(slot membership.Slot, v *raid.Volume, at uint64, b []byte) {
	if at >= v.Size {
		return
	}
	h := w.history.volume(slot, uint64(v.ID))
	if h.moments.image != nil { // the map says what it is
		h.moments.image[at/raid.BlockBytes] = bytes.Clone(b)
		return
	}
	for i := 0; i < len(b); i += sectorBytes {
		lba := (at + uint64(i)) / sectorBytes
		value := readSector(b[i:i+sectorBytes], uint64(position(slot)), lba)
		if value != 0 || len(h.ops[lba]) > 0 {
			h.add(lba, register.Op{Start: w.sched.nowNs, End: w.sched.nowNs, Value: value, Label: fmt.Sprintf("slot %d lba %d on disk at the end", slot, lba)})
		}
	}
}

// rawRead asks a disk itself for the 256 blocks of a region, on the owner's stream; nil blocks are bad.
func (w *world) rawRead(v *raid.Volume, pl raid.Placement, x, first uint32, commit raid.Seq) ([][]byte, error) {
	d := w.driverOf(pl.Disk)
	if d == nil {
		return nil, fmt.Errorf("no process has it open")
	}
	start := d.streams[v.ID]
	return d.rawRead(&raid.ReqRead{
		Envelope: raid.Envelope{Vol: v.ID, Disk: pl.Disk, Epoch: v.Epoch, Stream: start.Stream, ID: 1 << 60},
		S:        commit, Extent: x, Gen: pl.Gen, First: first, Count: raid.BlocksPerRegion})
}

// rawRead executes a Read immediately. That also ends the reads that owners have in flight, whose
// replies are delivered as usual: a stream loses no reply, so owners rely on getting each one.
func (d *driver) rawRead(q *raid.ReqRead) ([][]byte, error) {
	out := cloneReplies(d.disk.Step(d.p.now(), []raid.DiskRequest{q}))
	for range 100 { // the device may read by itself
		out = append(out, d.disk.EndReads()...)
	}
	i := slices.IndexFunc(out, func(r raid.DiskReply) bool { return r.ID == q.ID })
	if i < 0 {
		return nil, fmt.Errorf("it does not answer")
	}
	r := out[i]
	if others := slices.Delete(out, i, i+1); len(others) > 0 {
		d.deliver(others)
	}
	if r.Kind != raid.RepRead || len(r.Blocks) != int(q.Count) {
		return nil, fmt.Errorf("it answers kind %d, nack %d, %s", r.Kind, r.Nack, r.Err)
	}
	return r.Blocks, nil
}
