package sim

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"clade/aoe/initiator/load/register"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// The history treats a snapshot as a read of all sectors, at some time between its request and its
// first sighting. A rollback is a write of all sectors. At the end, this file decodes the block
// maps from the disks, independently of the product's code.

// moment is a snapshot that the run has observed.
type moment struct {
	id, name     string
	fromNs, toNs int64
	values       map[uint64]uint64 // the nonzero sectors; nil until the snapshot is read
	doomed       bool              // it may be deleted
	gone         bool              // it has been deleted

	recheck    bool            // it has to be read again
	unreadable bool            // a read has failed after a salvage
	lost       map[uint64]loss // blocks about which values says nothing
}

// rollback is a requested rollback, which may take effect at any time after the request.
type rollback struct {
	to           *moment
	askedNs      int64
	fromNs, toNs int64
}

// listing is a request for the list of snapshots that was answered.
type listing struct{ askedNs, answeredNs int64 }

// moments are the snapshots of a volume.
type moments struct {
	all       []*moment
	remains   []*moment // what a survey has found of snapshots that were never read
	byID      map[string]*moment
	askedNs   map[string]int64 // by name
	listings  []listing
	rewinds   []goneBack
	rolling   *rollback // requested, but not known to have taken effect
	rollbacks []*rollback
	deleted   bool              // the volume was deleted, and its slot may have stayed empty
	image     map[uint64][]byte // at the end: the blocks of a mapped volume as the disks have them
}

func (m *moments) asked(name string, nowNs int64) {
	if m.askedNs == nil {
		m.askedNs = map[string]int64{}
	}
	m.askedNs[name] = nowNs
}

// createdAfter returns the earliest creation time of a snapshot that no list has contained yet.
// That is normally when the last list was requested. But an expiring snapshot can be created and
// deleted between two lists, and a rewind can undo the deletion. So a list from a period that was
// rewound says nothing about such a snapshot.
func (m *moments) createdAfter(exempt *exemptions, expires bool) int64 {
	for _, l := range slices.Backward(m.listings) {
		rewound := slices.ContainsFunc(m.rewinds, func(g goneBack) bool {
			return l.answeredNs >= g.since && l.askedNs <= g.at
		})
		if !exempt.when(rewoundListing, expires && rewound) {
			return l.askedNs
		}
	}
	return 0
}

// seen notes that a snapshot exists now.
func (m *moments) seen(w *world, s *wire.Snapshot) {
	if m.byID[s.ID] != nil {
		return
	}
	temporary := strings.HasPrefix(s.Name, "clone-") || strings.HasPrefix(s.Name, "point-") // until unpinned
	expires := s.Scheduled || temporary
	x := &moment{id: s.ID, name: s.Name, toNs: w.sched.nowNs, doomed: expires,
		fromNs: max(m.createdAfter(&w.history.exempt, expires), m.askedNs[s.Name])}
	switch {
	case s.Scheduled:
		w.count.hit("scheduled snapshot")
	case temporary:
	case !strings.HasPrefix(s.Name, "before-rollback-"):
		w.count.hit("snapshot taken")
	case m.rolling == nil:
		w.fail("a rollback was done twice: %s", s.Name)
	default:
		w.count.hit("rolled back")
		x.fromNs = max(x.fromNs, m.rolling.fromNs)
		m.rolling.fromNs, m.rolling.toNs = x.fromNs, x.toNs
		m.rollbacks, m.rolling = append(m.rollbacks, m.rolling), nil
	}
	if m.byID == nil {
		m.byID = map[string]*moment{}
	}
	m.all, m.byID[s.ID] = append(m.all, x), x
}

// listed checks a list of snapshots: none may vanish unexpectedly, and no deleted one may return.
func (m *moments) listed(w *world, list []wire.Snapshot, askedNs int64) {
	for i := range list {
		m.seen(w, &list[i])
	}
	m.listings = append(m.listings, listing{askedNs, w.sched.nowNs})
	for _, x := range m.all {
		there := slices.ContainsFunc(list, func(s wire.Snapshot) bool { return s.ID == x.id })
		if (there && x.gone) || (!there && !x.doomed) {
			w.fail("snapshot %s: deleted %t, listed %t", x.name, x.gone, there)
		}
		x.gone = !there
	}
}

// saw records a snapshot's contents, and checks that they never change.
func (x *moment) saw(w *world, values map[uint64]uint64, how string) {
	x.recheck = false
	if x.values == nil {
		x.values = values
	}
	for _, lba := range slices.Sorted(maps.Keys(joined(x.values, values))) {
		if x.values[lba] != values[lba] {
			w.fail("snapshot %s has changed: sector %d had %s, and has %s (%s)", x.name, lba, valueName(x.values[lba]), valueName(values[lba]), how)
		}
	}
}

func joined(a, b map[uint64]uint64) map[uint64]uint64 {
	out := maps.Clone(a)
	maps.Copy(out, b)
	return out
}

// noteSectors adds the sectors of some data that are not zeros.
func noteSectors(values map[uint64]uint64, data []byte, slot membership.Slot, lba uint64) {
	for b := range slices.Chunk(data, sectorBytes) {
		if value := readSector(b, uint64(position(slot)), lba); value != 0 {
			values[lba] = value
		}
		lba++
	}
}

// sentBlocks returns the blocks for which a write has reached any node, or those of an ancestor.
func (v *volumeHistory) sentBlocks() map[uint64]bool {
	out := map[uint64]bool{}
	if v.origin != nil {
		out = v.origin.parent.sentBlocks()
	}
	for _, c := range v.copies {
		for b := c.lba / sectorsEach; b*sectorsEach < c.lba+uint64(c.sectors); b++ {
			out[b] = true
		}
	}
	return out
}

// addMoments adds snapshots and rollbacks to the operations of all sectors. A snapshot captures a
// single instant, which cannot precede any write that it contains.
func (v *volumeHistory) addMoments(h *history) {
	type written struct{ lba, value uint64 }
	firstNs := map[written]int64{}
	for lba, ops := range v.ops {
		for _, op := range ops {
			if op.Label == inheritedLabel {
				firstNs[written{lba, op.Value}] = 1
			}
		}
	}
	for _, c := range v.copies {
		for i, value := range c.values {
			if k := (written{c.lba + uint64(i), value}); len(v.moments.all) > 0 && firstNs[k] == 0 {
				firstNs[k] = c.at
			}
		}
	}
	for _, x := range slices.Concat(v.moments.all, v.moments.remains) {
		from := x.fromNs
		for _, lba := range slices.Sorted(maps.Keys(x.values)) {
			at := firstNs[written{lba, x.values[lba]}]
			from = max(from, at)
			if at == 0 || at > x.toNs {
				h.fail("slot %d: sector %d of snapshot %s has %s, which was not written before", v.slot, lba, x.name, valueName(x.values[lba]))
			}
		}
		for _, lba := range v.touched {
			if x.values != nil && x.lost[lba/sectorsEach] == intact {
				v.add(lba, register.Op{Start: from, End: x.toNs, Value: x.values[lba], Label: "snapshot " + x.name})
			}
		}
	}
	for _, r := range v.moments.rollbacks {
		for _, lba := range v.touched {
			v.add(lba, register.Op{Start: r.fromNs, End: r.toNs, Write: true, Value: r.to.values[lba], Label: "rollback to " + r.to.name})
		}
	}
	// If the volume was deleted before the keeper looked again, a rollback without an answer may have taken effect.
	// The same holds if a salvage has cost the list of snapshots.
	all := h.slots[position(v.slot)]
	if r := v.moments.rolling; r != nil && (all[len(all)-1] != v || v.moments.deleted || v.salvaged()) {
		h.exempt[unansweredRollback]++
		for _, lba := range v.touched {
			v.add(lba, register.Op{Start: r.fromNs, End: forever, Optional: true, Write: true, Value: r.to.values[lba], Label: "rollback to " + r.to.name})
		}
	}
}

// foundMap is a block map as it is stored on the disks.
type foundMap struct {
	w     *world
	mv    *membership.Volume
	image map[uint64][]byte
	named map[uint64]bool // blocks that some tree refers to

	moved map[uint64]uint64 // the new entry for each old one, during a recorded move
}

// settleMap records a volume's final block map as one more read of the live volume and of each
// snapshot. It checks that exactly the blocks that these refer to are allocated.
func (w *world) settleMap(mv *membership.Volume) {
	h := w.history.volume(mv.Slot, uint64(mv.ID()))
	le := binary.LittleEndian
	f := &foundMap{w: w, mv: mv, image: h.moments.image, named: map[uint64]bool{}}
	h.moments.image = nil
	head := f.image[mv.Pool.Home]
	f.readMoveRecord(head)
	if mv.Origin != nil {
		f.checkOrigin()
	}
	present := f.tree(le.Uint64(head[40:])).values
	for lba := range mv.SizeBytes() / sectorBytes {
		if value := present[lba]; value != 0 || len(h.ops[lba]) > 0 {
			h.add(lba, register.Op{Start: w.sched.nowNs, End: w.sched.nowNs, Value: value, Label: fmt.Sprintf("lba %d on disk at the end", lba)})
		}
	}
	for b := range uint64(63) {
		table := f.image[mv.Pool.Home+1+b]
		for s := range slices.Chunk(table, 128) {
			if isSpareHead := slices.Equal(table[:8], head[:8]); isSpareHead || le.Uint32(s) == 0 {
				continue
			}
			found, deleted := f.tree(le.Uint64(s[8:])), le.Uint32(s[56:])&4 != 0
			if x := h.moments.byID[hex.EncodeToString(s[16:32])]; x != nil && !deleted {
				x.saw(w, found.filledFrom(x.values), "on disk at the end")
			}
		}
	}
	if deleting, missed := le.Uint32(head[48:]), le.Uint64(head[144:]); deleting == 0 {
		f.checkBitmaps(w.leakLimit(mv, missed))
	}
}

// entry returns the entry of a logical block below a root. ok is false if a map block is lost.
func (f *foundMap) entry(e, l uint64) (entry uint64, ok bool) {
	for shift := 27; shift >= 0 && e<<24 != 0; shift -= 9 {
		place := e&(1<<40-1) - 1
		f.named[place] = true
		if f.image[place] == nil {
			return 0, false
		}
		e = binary.LittleEndian.Uint64(f.image[place][8*(l>>shift&511):]) &^ (1 << 39) // without the seal
		e = cmp.Or(f.moved[e], e)
	}
	return e, true
}

// tree returns the contents below a root.
func (f *foundMap) tree(root uint64) *foundTree {
	out := &foundTree{values: map[uint64]uint64{}, lost: map[uint64]loss{}, marked: map[uint64]bool{}}
	for l := range max(f.mv.SizeBytes()/raid.BlockBytes, f.mv.Pool.Home) {
		switch e, ok := f.entry(root, l); {
		case !ok:
			out.lost[l] = mapLost
		case e == 0 && f.mv.Origin != nil:
			f.inherited(out, l)
		case e == 0 && l < f.mv.Pool.Home:
			f.data(out, l, l)
		case e<<24 != 0:
			f.data(out, l, e&(1<<40-1)-1)
		}
	}
	if len(out.lost) > 0 && !f.w.shape.loses && !f.w.history.cut {
		f.w.fail("slot %d: a tree refers to blocks outside of the volume", f.mv.Slot)
	}
	return out
}

// lostPlace is the place in the entry of a lost block, without the bit of the seal.
const lostPlace = 1<<39 - 2

// data adds a logical block that is stored at place.
func (f *foundMap) data(out *foundTree, l, place uint64) {
	f.named[place] = true
	if f.image[place] == nil {
		out.lost[l], out.marked[l] = dataLost, place == lostPlace
	}
	noteSectors(out.values, f.image[place], f.mv.Slot, l*sectorsEach)
}

// allocation is what a bitmap says about a block.
type allocation struct{ used, unknown bool }

// allocations yields all blocks but the map's fixed ones.
func (f *foundMap) allocations(yield func(uint64, allocation) bool) {
	p, from := f.mv.Pool, uint64(0)
	for i, end := range p.Parts {
		meta, bitmap := from, from
		if i == 0 {
			meta, bitmap = p.Home, p.Home+64
		}
		for b := from; b < end; b++ {
			if b >= meta && b <= bitmap+(end-from-1)>>15 {
				continue
			}
			bit := b - from
			page := f.image[bitmap+bit>>15]
			used := page != nil && page[bit&(1<<15-1)/8]>>(bit%8)&1 != 0 != (b < p.Home)
			if !yield(b, allocation{used, page == nil}) {
				return
			}
		}
		from = end
	}
}

// checkBitmaps compares the allocation bitmaps with the trees. Up to leaks allocated blocks may be
// unreferenced, and any number after a salvage.
func (f *foundMap) checkBitmaps(leaks uint64) {
	if f.mv.Data.Salvages > 0 {
		leaks = ^uint64(0)
	}
	for b, a := range f.allocations {
		if a.used == f.named[b] {
			continue
		}
		if !f.w.history.exempt.when(leakedBlock, a.used && leaks > 0) {
			f.w.fail("slot %d: block %d is in use: %t, and some tree has it: %t", f.mv.Slot, b, a.used, f.named[b])
		}
		leaks--
	}
}
