package sim

import (
	"encoding/binary"
	"maps"
	"slices"

	"clade/aoe/initiator/load/register"
	"clade/membership"
	"clade/raid"
)

// To the history, a clone begins with a write of everything that its origin snapshot holds. The
// keeper of the parent reads that snapshot, and the parent's history judges it. Every read of the
// clone, of its snapshots and of its disks is then checked like those of any other volume.

// origin is what a clone was made from.
type origin struct {
	name      string // of the clone
	parent    *volumeHistory
	snapshot  string // its id
	live      bool   // the request named no snapshot
	flattened bool
	changes   uint32 // see membership.Origin

	askedNs, seenNs, flattenedNs int64
}

// values returns the sectors of the snapshot that are not zeros; nil: it was not read.
func (o *origin) values() map[uint64]uint64 {
	if x := o.parent.moments.byID[o.snapshot]; x != nil {
		return x.values
	}
	return nil
}

// withID returns the history of a volume in any slot.
func (h *history) withID(vol uint64) *volumeHistory {
	for _, v := range slices.Concat(h.slots...) {
		if v.vol == vol {
			return v
		}
	}
	h.fail("volume %d has no history", vol)
	return nil
}

// unused reports whether a volume is a clone that has not answered any host. A recovery may
// report such a clone as lost: its disks may not have created it yet, or no metadata backup has it.
func (h *history) unused(id raid.VolumeID) bool {
	used := slices.ContainsFunc(slices.Concat(h.slots...), func(v *volumeHistory) bool {
		return v.vol == uint64(id) && (v.origin == nil || len(v.answers) > 0)
	})
	return h.exempt.when(unusedClone, !used)
}

// addOrigins puts the inherited data at the start of each clone's history. A clone of a live volume
// is also a read of its parent between the request and the clone's creation.
func (h *history) addOrigins() {
	for _, v := range slices.Concat(h.slots...) {
		o := v.origin
		if o == nil {
			continue
		}
		values := o.values()
		if values == nil && h.exempt.when(unreadOrigin, o.parent.salvaged()) {
			v.inheritAnything()
		} else if values == nil && len(v.touched) > 0 {
			h.fail("slot %d: the origin of volume %d was gone before it could be read", v.slot, v.vol)
		}
		for _, lba := range slices.Sorted(maps.Keys(values)) {
			v.add(lba, register.Op{Write: true, Value: values[lba], Label: inheritedLabel})
		}
		if o.live && values != nil {
			o.parent.moments.all = append(o.parent.moments.all,
				&moment{name: "for " + o.name, fromNs: o.askedNs, toNs: o.seenNs, values: values})
		}
	}
}

// inheritAnything is for a clone whose origin was lost before the keeper could read it. Each sector
// may begin with any value that was sent to an ancestor before the clone existed.
func (v *volumeHistory) inheritAnything() {
	for o := v.origin; o != nil; o = o.parent.origin {
		for _, c := range o.parent.copies {
			for i := 0; i < len(c.values) && c.at <= o.seenNs; i++ {
				v.add(c.lba+uint64(i),
					register.Op{Write: true, Optional: true, Value: c.values[i], Label: inheritedLabel})
			}
		}
	}
}

const inheritedLabel = "inherited"

// inherited adds the sectors of a block whose entry is 0 in a clone's tree.
func (f *foundMap) inherited(out *foundTree, l uint64) {
	head, le := f.image[0], binary.LittleEndian
	if l < le.Uint64(head[264:]) {
		if e, ok := f.entry(le.Uint64(head[272:]), l); !ok {
			out.lost[l] = mapLost
		} else if e != 0 {
			f.data(out, l, e&(1<<40-1)-1)
		}
		return
	}
	origin := f.origin()
	if origin == nil || origin.lost[l] != intact {
		out.lost[l] = dataLost
		return
	}
	for lba := l * sectorsEach; lba < (l+1)*sectorsEach; lba++ {
		if origin.values[lba] != 0 {
			out.values[lba] = origin.values[lba]
		}
	}
}

// origin returns what a clone inherits, or nil if a salvage has cost the whole snapshot.
func (f *foundMap) origin() *foundTree {
	if found := f.w.history.withID(uint64(f.mv.Origin.Parent)).losses.survey; found != nil {
		return found.snapshots[f.mv.Origin.Snapshot]
	}
	return &foundTree{values: f.w.history.volume(f.mv.Slot, uint64(f.mv.ID())).origin.values()}
}

// checkOrigin compares a clone's head with the replicated state, once nothing is under way.
func (f *foundMap) checkOrigin() {
	o, le := f.mv.Origin, binary.LittleEndian
	cursor, base := le.Uint64(f.image[0][264:]), le.Uint64(f.image[0][272:])
	for l := range cursor { // the base tree keeps map blocks that no other tree leads to
		f.entry(base, l)
	}
	x := f.w.history.volume(f.mv.Slot, uint64(f.mv.ID())).origin
	switch complete := cursor >= o.SizeBytes/raid.BlockBytes; {
	case o.State == membership.Independent && !complete:
		f.w.fail("slot %d is independent, and its flatten cursor is at block %d", f.mv.Slot, cursor)
	case !complete && x.parent.moments.byID[x.snapshot].gone:
		f.w.fail("slot %d depends on a snapshot that was deleted", f.mv.Slot)
	}
}

// freesBaseTree reports whether a clone's head has a base tree, although its flatten was cancelled.
func freesBaseTree(head []byte) bool {
	cursor, base := binary.LittleEndian.Uint64(head[264:]), binary.LittleEndian.Uint64(head[272:])
	return cursor == 0 && base != 0
}
