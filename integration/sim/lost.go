package sim

import (
	"iter"
	"slices"

	"clade/aoe/initiator/load/register"
	"clade/membership"
	"clade/raid"
)

// Volumes that were forced have lost data. What is read of them is right, or an error; or old, if the operator would rather have that.

// lossHistory is what a volume may have lost.
type lossHistory struct {
	fresh  map[uint64]raid.Epoch // by block of the volume: epoch of its last answered write
	held   map[uint64]raid.Epoch // the same, but for what was written before a disk was replaced: beside a hole a block is on one disk alone
	filled bool                  // all disks are in sync, so what is held can be read
	whole  bool                  // everything was written anew, so nothing is lost any more
	backs  []goneBack
	rows   map[uint64][]uint64 // by block: those of its row
	rowsOf uint64              // the size that rows is for
	rowsK  int                 // and its data shards

	// See salvage_model.go.
	mapped, forced, rewound bool
	spared                  raid.DiskSet // disks that have been in sync ever since the first force
	survey                  *survey
}

// goneBack is a time at which every sector may have got an older value: one that it had at some time since.
type goneBack struct{ since, at int64 }

const (
	ataStatusErr = 0x01
	ataErrorUNC  = 0x40
	offATAErr    = 25
	sectorsEach  = raid.BlockBytes / sectorBytes // of a block
)

// each does something with the history of every volume.
func (h *history) each(do func(*volumeHistory)) {
	for _, list := range h.slots {
		for _, v := range list {
			do(v)
		}
	}
}

// any reports whether the history of some volume matches.
func (h *history) any(matches func(*volumeHistory) bool) bool {
	return slices.ContainsFunc(slices.Concat(h.slots...), matches)
}

func (l *lossHistory) wrote(lba uint64, v *raid.Volume) {
	if v == nil || !v.Holes {
		return
	}
	if l.fresh == nil {
		l.fresh, l.held = map[uint64]raid.Epoch{}, map[uint64]raid.Epoch{}
	}
	l.fresh[lba/sectorsEach], l.held[lba/sectorsEach] = v.Epoch, v.Epoch
}

// mayBeLost reports whether an error is right: the sender knows of rows with holes, and one of the blocks may be in such a row. A row has no holes once all its
// blocks were written since the volume was forced. A write fails only if it needs the rest of a block.
func (v *volumeHistory) mayBeLost(h *history, c *dataCopy, b []byte) bool {
	lost := b[offATACmd]&ataBad == ataStatusErr && b[offATAErr] == ataErrorUNC && v.mayFail(c, h.sender)
	if lost && c.write() { // it may have been executed before, and may be again
		c.answered, c.closedNs = false, h.lastNs
	}
	return lost
}

// affects reports whether a command needs a block that may be lost.
func (l *lossHistory) affects(c *dataCopy, now *raid.Volume) bool {
	if now == nil || !now.Holes || l.whole {
		return false
	}
	for block, needsOld := range c.blocks() {
		if needsOld && l.hole(block, now) {
			return true
		}
	}
	return false
}

// blocks yields the blocks of a command, and whether the command needs their previous contents.
func (c *dataCopy) blocks() iter.Seq2[uint64, bool] {
	return func(yield func(uint64, bool) bool) {
		end := c.lba + uint64(c.sectors)
		for x := c.lba / sectorsEach; x*sectorsEach < end; x++ {
			partial := x*sectorsEach < c.lba || (x+1)*sectorsEach > end
			if !yield(x, !c.write() || partial) {
				return
			}
		}
	}
}

// hole reports whether a block may be in a row that has lost more than its parities bear.
func (l *lossHistory) hole(block uint64, v *raid.Volume) bool {
	if l.filled && l.held[block] >= v.ForcedIn {
		return false
	}
	if l.rowsOf != v.Size || l.rowsK != v.Layout.K {
		l.rowsOf, l.rowsK, l.rows = v.Size, v.Layout.K, map[uint64][]uint64{}
		geo := raid.NewGeometry(v)
		for x := range v.Extents {
			for no := range v.Extents[x].Regions * raid.BlocksPerRegion {
				var row []uint64
				for role := range v.Layout.K {
					if geo.Holds(uint32(x), no, role) {
						row = append(row, geo.Address(raid.RowKey{Extent: uint32(x), Block: no}, role)/raid.BlockBytes)
					}
				}
				for _, at := range row {
					l.rows[at] = row
				}
			}
		}
	}
	for _, at := range l.rows[block] {
		if at*raid.BlockBytes < v.Size && l.fresh[at] < v.ForcedIn {
			return true
		}
	}
	return false
}

// old adds, to what happened to a sector, that it may have gone back to an older value.
func (l *lossHistory) old(ops []register.Op) []register.Op {
	for _, g := range l.backs {
		kept := int64(-1) // no value that was overwritten before can return
		for _, o := range ops {
			if o.Write && !o.Optional && o.End < g.since {
				kept = max(kept, o.Start)
			}
		}
		var back []register.Op
		if kept < 0 {
			back = append(back, register.Op{Start: g.at, End: g.at, Write: true, Optional: true, Label: "never written, as it was"})
		}
		for _, o := range ops {
			if o.Write && o.Start <= g.at && o.End >= kept {
				back = append(back, register.Op{Start: g.at, End: g.at, Write: true, Optional: true, Value: o.Value, Label: "old data of " + o.Label})
			}
		}
		ops = append(ops, back...)
	}
	return ops
}

// forced begins anew with what speaks of a volume's batches when it has been forced: some that were committed are on lost disks alone.
func (c *invariants) forced(v *raid.Volume, in raid.Epoch, oldData bool) {
	c.forcedIn[v.ID] = in
	for k := range c.commits {
		if k.vol == v.ID && k.epoch < in {
			delete(c.commits, k)
		}
	}
	for k := range c.appliedTo {
		if k.vol == v.ID && k.epoch < in {
			delete(c.appliedTo, k)
		}
	}
	delete(c.committed, v.ID)
	if c.begun == nil {
		c.begun = map[raid.VolumeID]raid.Epoch{}
	}
	c.begun[v.ID] = in - 1
	for k, s := range c.shadows {
		if k.vol == v.ID {
			s.held, s.verified = nil, 0
		}
	}
	for _, m := range v.Members { // what it holds may be anything, until it is wiped
		if s := c.shadowOf(m.Disk, v.ID); s != nil && !m.InSync && m.Stale == 0 {
			s.rolled = true
		}
	}
	if oldData {
		h := c.w.history.volume(slotOf(c.latest, v.ID), uint64(v.ID))
		h.losses.backs = append(h.losses.backs, goneBack{c.wholeNs[v.ID], c.w.sched.nowNs})
	}
}

func slotOf(list []*membership.Volume, id raid.VolumeID) membership.Slot {
	for _, v := range list {
		if v.ID() == id {
			return v.Slot
		}
	}
	return 0
}
