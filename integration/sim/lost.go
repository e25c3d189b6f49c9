package sim

import (
	"iter"
	"slices"

	"clade/aoe/initiator/load/register"
	"clade/membership"
	"clade/raid"
)

// A forced volume has lost data. Each read must return the correct data or an error. Outdated data
// is allowed only if the operator has asked for it.

// lossHistory is what a volume may have lost.
type lossHistory struct {
	fresh  map[uint64]raid.Epoch // by block: the epoch of its last acknowledged write
	held   map[uint64]raid.Epoch // like fresh, but reset when a disk is replaced, which may lose the only copy
	filled bool                  // all disks are in sync, so the blocks in held must be readable
	whole  bool                  // the volume was overwritten completely, so nothing is lost
	backs  []goneBack
	rows   map[uint64][]uint64 // by block: all blocks of its row
	rowsOf uint64              // the volume size for which rows was computed
	rowsK  int                 // the number of data shards for which rows was computed

	// See salvage_model.go.
	mapped, forced, rewound bool
	unflattened             bool         // it is a clone that was rewound after its flatten
	spared                  raid.DiskSet // disks that have been in sync ever since the first force
	survey                  *survey
	initial                 map[uint64]uint64 // see volumeHistory.restart
}

// goneBack records that at time at, each sector may have reverted to any value that it had between
// since and at.
type goneBack struct{ since, at int64 }

const (
	ataStatusErr = 0x01
	ataErrorUNC  = 0x40
	offATAErr    = 25
	sectorsEach  = raid.BlockBytes / sectorBytes // of a block
)

// each calls do with the history of every volume.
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

// mayBeLost reports whether an error reply is justified: the sender knows of rows with holes, and
// the command may need a block of such a row. A row has no holes once all its blocks have been
// written since the force. A write may fail only if it covers part of a block.
func (v *volumeHistory) mayBeLost(h *history, c *dataCopy, b []byte) bool {
	lost := b[offATACmd]&ataBad == ataStatusErr && b[offATAErr] == ataErrorUNC && v.mayFail(h, c, h.sender)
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

// hole reports whether a block may be in a row that has lost more blocks than parity can restore.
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

// old extends a sector's operations with an optional write of each value that it may revert to.
func (l *lossHistory) old(ops []register.Op) []register.Op {
	for _, g := range l.backs {
		kept := int64(-1) // a value that was overwritten before this time cannot return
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

// forced resets the checks on a forced volume's batches, because some committed batches existed
// only on the lost disks.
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
	for _, m := range v.Members { // such a disk may hold anything until it is wiped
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
