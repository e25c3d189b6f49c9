package sim

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/klauspost/reedsolomon"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// What a volume with a block map may lose.
//
// A force never changes what a read returns, whether from the volume, a snapshot or a clone: the
// read is right, or it fails. While disks are missing, any request to the volume or its clones may
// fail, as the command's preview says. Once all disks are in sync, a survey reads them, and walks
// the map itself. From then on, a read fails only if the disks lack its data or a map block above
// it, and a write of whole blocks only in the latter case. A disk that stayed in sync has lost no
// data block.
//
// A rewind causes no errors, but may undo whatever happened since all disks were last in sync:
// writes, snapshots and their deletion. A clone of a discarded snapshot loses what it inherited.
// So may a clone that returns to before its flatten, whose origin was free to be deleted since.

// loss is the state of a logical block.
type loss int

const (
	intact   loss = iota
	dataLost      // until it is overwritten
	mapLost       // permanently
)

// survey is what the disks hold of a volume.
type survey struct {
	live      map[uint64]loss
	marked    map[uint64]bool // of live: see foundTree
	snapshots map[[16]byte]*foundTree
	headLost  bool // so nothing can be read or written
	tableLost bool // the list of snapshots is unreadable
	damaged   bool // some lost block is in use, or may be
}

// foundTree is the contents of a volume or snapshot.
type foundTree struct {
	values map[uint64]uint64 // by sector, except zeros
	lost   map[uint64]loss   // by block
	marked map[uint64]bool   // the lost blocks whose entry says so, and names no place
}

// salvaged reports whether a volume or one of its ancestors was forced or rewound.
func (v *volumeHistory) salvaged() bool {
	return v.losses.forced || v.losses.rewound || (v.origin != nil && v.origin.parent.salvaged())
}

// mayFail reports whether a command may end with a medium error. now is the sender's state.
func (v *volumeHistory) mayFail(h *history, c *dataCopy, now *raid.Volume) bool {
	l := &v.losses
	switch {
	case !l.mapped:
		return l.affects(c, now)
	case l.survey == nil:
		return l.forced || (v.origin != nil && v.origin.parent.salvaged()) ||
			h.exempt.when(rewoundClone, l.unflattened && v.origin.doomed())
	}
	for block, needsOld := range c.blocks() {
		if x := l.survey.live[block]; x == mapLost || (x == dataLost && needsOld) {
			return true
		}
	}
	return false
}

// doomed reports whether the deletion of an origin's snapshot, or of its volume, was allowed.
func (o *origin) doomed() bool {
	x := o.parent.moments.byID[o.snapshot]
	return o.parent.moments.deleted || (x != nil && x.doomed)
}

// survey finds out what each volume has lost. Parents come before their clones.
func (w *world) survey() {
	w.rest()
	for _, mv := range w.newestState().Volumes {
		h := w.history.volume(mv.Slot, uint64(mv.ID()))
		f := &foundMap{w: w, mv: mv, image: w.readableBlocks(mv.Data, h.losses.spared), named: map[uint64]bool{}}
		h.losses.survey = f.survey(h)
	}
}

// surveyOf returns what the last survey has found of a volume, or nil.
func (w *world) surveyOf(v *membership.Volume) *survey {
	return w.history.volume(v.Slot, uint64(v.ID())).losses.survey
}

// readableBlocks returns the blocks that a volume's disks hold or can rebuild, by address.
func (w *world) readableBlocks(v *raid.Volume, spared raid.DiskSet) map[uint64][]byte {
	geo, code, image := raid.NewGeometry(v), w.referenceCode(v.Layout), map[uint64][]byte{}
	commit := w.commitAtRest(v)
	for i := range geo.Regions() {
		region := geo.RegionAt(i)
		byRole := w.readRegion(v, geo, region, commit)
		for no := range uint32(raid.BlocksPerRegion) {
			key := raid.RowKey{Extent: region.Extent, Block: region.Region*raid.BlocksPerRegion + no}
			for role, block := range decodeRow(code, byRole, no)[:v.Layout.K] {
				if d := geo.Placement(key, role).Disk; block == nil && (!v.Holes || spared.Has(d)) &&
					!w.history.cut {
					w.fail("volume %d has needlessly lost %s on disk %d", v.ID, geo.RowText(key), d)
				}
				if block != nil && geo.Holds(key.Extent, key.Block, role) {
					image[geo.Address(key, role)/raid.BlockBytes] = bytes.Clone(block)
				}
			}
		}
	}
	return image
}

// decodeRow returns the blocks of a row, with nil for the data blocks that are lost.
func decodeRow(code reedsolomon.Encoder, byRole [][][]byte, no uint32) [][]byte {
	row := make([][]byte, len(byRole))
	for role := range row {
		row[role] = byRole[role][no]
	}
	_ = code.ReconstructData(row) // with too few blocks, it leaves the row as it is
	return row
}

func (f *foundMap) survey(h *volumeHistory) *survey {
	out := &survey{live: map[uint64]loss{}, snapshots: map[[16]byte]*foundTree{}}
	pool, le := f.mv.Pool, binary.LittleEndian
	if pool == nil || f.image[pool.Home] == nil {
		for block := range f.mv.SizeBytes() / raid.BlockBytes {
			if pool != nil {
				out.live[block], out.tableLost, out.headLost = mapLost, true, true
			} else if f.image[block] == nil {
				out.live[block] = dataLost
			}
		}
		out.damaged = len(out.live) > 0
		return out
	}
	head := f.image[pool.Home]
	f.readMoveRecord(head)
	live := f.tree(le.Uint64(head[40:]))
	out.live, out.marked = live.lost, live.marked
	var hiddenRoots []uint64 // of deleted snapshots, and of a clone's base tree
	if f.mv.Origin != nil {
		hiddenRoots = append(hiddenRoots, le.Uint64(head[272:]))
	}
	for b := range uint64(le.Uint32(head[160:])) {
		table := f.image[pool.Home+1+b]
		out.tableLost = out.tableLost || table == nil
		for s := range slices.Chunk(table, 128) {
			if deleted := le.Uint32(s[56:])&4 != 0; deleted {
				hiddenRoots = append(hiddenRoots, le.Uint64(s[8:]))
			} else if le.Uint32(s) != 0 {
				id := [16]byte(s[16:])
				out.snapshots[id] = f.tree(le.Uint64(s[8:]))
				f.judgeSnapshot(h, hex.EncodeToString(id[:]), out.snapshots[id])
			}
		}
	}
	if out.tableLost {
		clear(out.snapshots)
	}
	if reportsTornTable := head[3338] == 1; reportsTornTable && f.w.history.cut {
		f.w.count.hit("salvage drops a torn block of snapshots")
		for _, x := range h.moments.all {
			x.doomed = x.doomed || out.snapshots[(&wire.Snapshot{ID: x.id}).RawID()] == nil
		}
	}
	for block, a := range f.allocations {
		switch {
		case a.unknown:
			out.damaged = true
		case a.used:
			out.damaged = out.damaged || f.image[block] == nil
		case f.named[block]:
			f.w.fail("slot %d: block %d is free, but a tree refers to it", f.mv.Slot, block)
		}
	}
	out.damaged = out.damaged || out.tableLost
	if deleting, missed := le.Uint32(head[48:]), le.Uint64(head[144:]); deleting == 0 && !out.damaged {
		for _, root := range hiddenRoots {
			f.tree(root)
		}
		f.checkBitmaps(f.w.leakLimit(f.mv, missed))
	}
	if h.losses.forced {
		f.w.count.hit("block map survived a force")
	}
	return out
}

// judgeSnapshot adds what is left of a snapshot to the history.
func (f *foundMap) judgeSnapshot(h *volumeHistory, id string, found *foundTree) {
	x := h.moments.byID[id]
	if x == nil {
		return
	}
	if x.values == nil {
		h.moments.remains = append(h.moments.remains,
			&moment{name: x.name, fromNs: x.fromNs, toNs: x.toNs, values: found.values, lost: found.lost})
		return
	}
	x.saw(f.w, found.filledFrom(x.values), "after a salvage")
}

// filledFrom returns the tree's values, with those of an earlier reading in its lost blocks.
func (t *foundTree) filledFrom(earlier map[uint64]uint64) map[uint64]uint64 {
	values := maps.Clone(t.values)
	for lba, value := range earlier {
		if t.lost[lba/sectorsEach] != intact {
			values[lba] = value
		}
	}
	return values
}

// followSalvage notes what a new version of a volume's state permits the volume to lose.
func (c *invariants) followSalvage(was, now *membership.Volume) {
	h, d := c.w.history.volume(now.Slot, uint64(now.ID())), now.Data
	if d.ForcedIn > was.Data.ForcedIn && !h.losses.forced {
		h.losses.forced, h.losses.spared = true, d.InSync()
	}
	h.losses.spared = h.losses.spared.And(d.InSync())
	h.losses.mapped = now.Pool != nil
	if d.Rewinds == was.Data.Rewinds {
		return
	}
	c.w.count.hit("volume rewound")
	h.losses.rewound = true
	if o := h.origin; o != nil && o.flattened && o.flattenedNs >= c.wholeNs[d.ID] {
		h.losses.unflattened = true
	}
	for k := range c.ended {
		if k.vol == d.ID {
			delete(c.ended, k)
		}
	}
	c.forced(d, d.LastActive, true)
	h.moments.rewinds = append(h.moments.rewinds, goneBack{c.wholeNs[d.ID], c.w.sched.nowNs})
	for _, x := range h.moments.all {
		x.doomed = x.doomed || x.toNs >= c.wholeNs[d.ID]
		x.gone = false
	}
}
