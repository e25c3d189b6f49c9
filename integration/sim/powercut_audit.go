package sim

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"

	"clade/aoe/initiator"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// What a lossyCut may cost. Each sector has its value from before the lost seconds, or one that was
// written during them. In a salvaged block map, the blocks that were written may hold anything,
// because an entry may name a place that its data has not reached.
//
// A block is unreadable only if a survey of the disks cannot reach it either, and only if the lost
// seconds have changed the block, or a tree block above it.

// overwriter is the load and the oracle of one volume during a lossyCut. It has one write open.
type overwriter struct {
	w       *world
	rnd     random
	s       *session
	before  []byte // the whole volume
	writes  []*ledgerEntry
	cutNs   int64 // 0 until then
	mapped  bool
	mayLose bool // its writes

	unknownNs int64 // writes of this time before the cut may be lost in any case
	hot       bool  // it writes one place without a pause

	epoch    raid.Epoch // in which the overwriter has begun
	relinked bool       // see mayHaveRelinked
}

// newOverwriter writes some older data, and reads the volume.
func newOverwriter(s *session, v *membership.Volume, mayLose bool) *overwriter {
	w := s.c.w
	o := &overwriter{w: w, rnd: newRandom(w.shape.seed, fmt.Sprint("overwriter", v.Slot)), s: s,
		before: make([]byte, v.SizeBytes()), mapped: v.Pool != nil, mayLose: mayLose, unknownNs: commitKnownNs,
		epoch: v.Data.Epoch}
	s.close() // the slot may have had another volume
	for range 4 {
		s.begin(s.writeOf(o.choosePlace(64), 64))
	}
	o.awaitAnswers()
	op := &initiator.Op{Kind: initiator.OpRead, Data: o.before}
	s.begin(op)
	if o.awaitAnswers(); op.Err != nil {
		w.fail("slot %d cannot be read: %v", v.Slot, op.Err)
	}
	o.hot = !mayLose && o.rnd.chance(0.3)
	return o
}

// awaitAnswers ignores other sessions, whose volume may have been deleted.
func (o *overwriter) awaitAnswers() { o.w.idleExcept(func(s *session) bool { return s != o.s }) }

// firstSector is the first that the overwriter may write. The application of a group keeps its
// blocks, so that every set still shows one of its steps.
func (o *overwriter) firstSector() uint64 {
	if o.w.shape.features.has(featGroup) {
		return copyLBA + sectorsEach
	}
	return 0
}

// choosePlace returns a sector near one of a few places, or any.
func (o *overwriter) choosePlace(sectors uint64) uint64 {
	last := uint64(len(o.before))/sectorBytes - sectors
	if o.rnd.chance(0.5) {
		return max(o.rnd.Uint64N(last), o.firstSector())
	}
	return max(last/4*o.rnd.Uint64N(4), o.firstSector()) + o.rnd.Uint64N(64)
}

func (o *overwriter) write() {
	if o.cutNs != 0 {
		return
	}
	e := &ledgerEntry{sectors: pick[uint64](o.rnd, 1, 8, 8, 16), sentNs: o.w.sched.nowNs, ackedNs: forever}
	if o.rnd.chance(0.03) {
		e.sectors = streamSectors
	}
	e.lba = o.choosePlace(e.sectors) &^ pick[uint64](o.rnd, 0, sectorsEach-1)
	pauseNs := o.rnd.delay(40 * ms)
	if o.hot {
		e.lba, e.sectors, pauseNs = o.firstSector(), sectorsEach, 8*ms
	}
	op := o.s.writeOf(e.lba, e.sectors)
	e.value = o.valueIn(op.Data, e.lba)
	o.writes = append(o.writes, e)
	o.s.then = func() {
		if op.Err == nil {
			e.ackedNs = o.w.sched.nowNs
		}
		o.w.sched.after(pauseNs, o.write)
	}
	o.s.begin(op)
}

func (o *overwriter) valueIn(sector []byte, lba uint64) uint64 {
	return readSector(sector, uint64(position(o.s.vol.slot)), lba)
}

// allowed returns the values that a sector may have.
func (o *overwriter) allowed(lba uint64) []uint64 {
	values := []uint64{o.valueIn(o.before[lba*sectorBytes:], lba)}
	for _, e := range o.writes {
		switch {
		case lba < e.lba || lba >= e.lba+e.sectors:
		case !o.mayLose && e.ackedNs < o.cutNs-o.unknownNs:
			values = []uint64{e.value}
		default:
			values = append(values, e.value)
		}
	}
	return values
}

// rewrite replaces the last blocks that were written before the cut, as a file system's repair
// would. They are read back only after all writes, which shows if two of them share a place.
func (o *overwriter) rewrite() {
	const blocks = 8
	var written []*initiator.Op
	for _, e := range o.writes[max(0, len(o.writes)-blocks):] {
		op := o.s.writeOf(e.lba-e.lba%sectorsEach, sectorsEach)
		o.run(op)
		if op.Err != nil && !o.survey().headLost {
			o.w.fail("slot %d: after the power cut, sector %d cannot be written: %v", o.s.vol.slot, op.LBA, op.Err)
		}
		written = slices.DeleteFunc(written, func(x *initiator.Op) bool { return x.LBA == op.LBA })
		if op.Err == nil {
			written = append(written, op)
		}
	}
	for _, write := range written {
		read := o.s.readOf(write.LBA, sectorsEach)
		if o.run(read); read.Err != nil || !bytes.Equal(read.Data, write.Data) {
			o.w.fail("slot %d: sector %d lacks a write from after the power cut: %v", o.s.vol.slot, read.LBA, read.Err)
		}
	}
}

// run completes a request that may fail.
func (o *overwriter) run(op *initiator.Op) {
	o.s.audited = true
	o.s.begin(op)
	o.awaitAnswers()
	o.s.audited = false
}

// wrote reports whether the block of a sector was written during the lost seconds.
func (o *overwriter) wrote(lba uint64) bool {
	lba -= lba % sectorsEach
	return slices.ContainsFunc(o.writes, func(e *ledgerEntry) bool {
		return e.lba < lba+sectorsEach && lba < e.lba+e.sectors
	})
}

func (o *overwriter) survey() *survey { return o.w.surveyOf(o.volume()) }

// mayHaveRelinked reports whether background work may have changed tree blocks in place, which
// snapshots share. Moves do so, and so do the deletions and the flatten of a clone.
func (o *overwriter) mayHaveRelinked() bool {
	v := o.volume()
	if v.Pool == nil {
		return false
	}
	view := o.w.poolOwner(v)
	return view == nil || v.Data.Epoch != o.epoch || v.Origin != nil ||
		view.Map.Blocks.Snapshots.Sweep.Status().Moved > 0
}

// audit judges what the volumes and their older snapshots hold, and begins their new histories.
func (c *lossyCut) audit() {
	contents := map[*overwriter][][]byte{}
	for _, o := range c.volumes {
		o.s.close() // a rewind fences the hosts
		o.awaitAnswers()
		contents[o] = o.blocks()
	}
	for _, x := range c.copiers {
		x.list(x.replica) // a map is mended on its first use
	}
	c.w.survey()
	for _, o := range c.volumes {
		values := map[uint64]uint64{}
		for i, data := range contents[o] {
			o.checkBlock(uint64(i), data)
			noteSectors(values, data, o.s.vol.slot, uint64(i)*sectorsEach)
		}
		o.checkSnapshots()
		o.checkCounted(contents[o])
		o.history().restart(values)
	}
}

// checkBlock judges a block of the volume. data is nil if it is unreadable.
func (o *overwriter) checkBlock(block uint64, data []byte) {
	first, v := block*sectorsEach, o.volume()
	if loss := o.survey().live[block]; data == nil && (!o.mayLose || !o.explains(block, loss)) {
		o.w.fail("slot %d: the power cut has made block %d unreadable; loss on the disks: %d", v.Slot, block, loss)
	}
	if data == nil || (o.mapped && v.Data.Salvages > 0 && o.wrote(first)) {
		return
	}
	for lba := first; lba < first+sectorsEach; lba++ {
		value, allowed := o.valueIn(data[(lba-first)*sectorBytes:], lba), o.allowed(lba)
		if !slices.Contains(allowed, value) {
			o.w.fail("slot %d: after the power cut, sector %d has %s, but must have one of: %s",
				v.Slot, lba, valueName(value), valueNames(allowed))
		}
	}
}

// leafBlocks is how many blocks a leaf of a block map covers.
const leafBlocks = 512

// explains reports whether the lost seconds have changed what a block of the volume lacks. The
// tree blocks above the leaves cover all of a simulated volume.
func (o *overwriter) explains(block uint64, loss loss) bool {
	if loss != mapLost && !o.leafWasLost(block) {
		return loss == dataLost && (o.wrote(block*sectorsEach) || o.inheritsLoss(block))
	}
	wroteInLeaf := slices.ContainsFunc(o.writes, func(e *ledgerEntry) bool {
		first, last := e.lba/sectorsEach, (e.lba+e.sectors-1)/sectorsEach
		return first/leafBlocks <= block/leafBlocks && block/leafBlocks <= last/leafBlocks
	})
	return wroteInLeaf || o.relinked || len(o.survey().live) >= len(o.before)/raid.BlockBytes
}

// leafWasLost reports whether a block's leaf marks all blocks as lost that the overwriter has not
// written. The write that was open at the cut makes such a leaf if the previous one was lost.
func (o *overwriter) leafWasLost(block uint64) bool {
	first, marked := block-block%leafBlocks, o.survey().marked
	for b := first; b < min(first+leafBlocks, uint64(len(o.before))/raid.BlockBytes); b++ {
		if !marked[b] && !o.wrote(b*sectorsEach) {
			return false
		}
	}
	return marked[block]
}

// inheritsLoss reports whether the volume is a clone whose origin lacks a block. The parent's
// overwriter judges that loss.
func (o *overwriter) inheritsLoss(block uint64) bool {
	v := o.volume()
	if v.Origin == nil || !v.Origin.Pins() {
		return false
	}
	origin := (&foundMap{w: o.w, mv: v}).origin()
	return origin == nil || origin.lost[block] != intact
}

// checkSnapshots judges the losses of the snapshots from before the lost seconds. Hosts never write
// their data or their trees. The survey has compared all that is left with what they held.
func (o *overwriter) checkSnapshots() {
	found := o.survey()
	if found.tableLost && !o.mayLose {
		o.w.fail("slot %d has lost its snapshots", o.s.vol.slot)
	}
	for id, tree := range found.snapshots {
		x := o.moments().byID[hex.EncodeToString(id[:])]
		for block, loss := range tree.lost {
			explained := o.mayLose && ((loss == mapLost && o.relinked) || o.inheritsLoss(block))
			if x != nil && !x.doomed && !explained {
				o.w.fail("slot %d: snapshot %s has lost block %d; loss: %d", o.s.vol.slot, x.name, block, loss)
			}
		}
	}
}

// whole reports whether the survey has found all of a snapshot.
func (s *survey) whole(id [16]byte) bool {
	return s.snapshots[id] != nil && len(s.snapshots[id].lost) == 0
}

// rereadSnapshots has the keepers and the grouper check everything again that they have read, and
// that the disks still hold.
func (c *lossyCut) rereadSnapshots() {
	w, s := c.w, c.w.newestState()
	var pending []*moment
	for _, k := range w.operator.keepers {
		if v := s.Slot(k.slot); v != nil && !w.surveyOf(v).tableLost {
			for _, x := range w.history.volume(k.slot, uint64(v.ID())).moments.all {
				x.gone, x.recheck = x.gone && !x.doomed, true // a deleted one may have returned
				if x.unreadable = !w.surveyOf(v).whole((&wire.Snapshot{ID: x.id}).RawID()); !x.unreadable {
					pending = append(pending, x)
				}
			}
		}
	}
	g := w.operator.grouper
	if g != nil {
		g.checkSalvagedSets()
	}
	for _, set := range s.Groups.Sets {
		damaged := slices.ContainsFunc(g.volumes, func(id raid.VolumeID) bool {
			return !w.surveyOf(s.Volume(id)).whole(set.SnapshotID(id))
		})
		if x := g.captures[set.ID]; x != nil && x.sound && !damaged {
			x.read, x.sound = [membersMax]bool{}, false
			g.unread = append(g.unread, x)
		}
	}
	done := func() bool {
		return (g == nil || len(g.unread) == 0) &&
			!slices.ContainsFunc(pending, func(x *moment) bool { return x.recheck && !x.doomed })
	}
	w.operator.paused = false
	if !w.runUntil(w.sched.nowNs+5*second, done) {
		w.fail("snapshots cannot be read after the power cut")
	}
	w.operator.paused = true
}
