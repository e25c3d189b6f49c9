package blockmap

import "slices"

// Overwriting a block in place, freeing it or moving it relies on the snapshot table to say which
// trees share the block. After a salvage, the table and the trees may be from different moments.
// So all blocks that existed then are frozen: none of that happens to them (MEND_FREEZE), as if a
// snapshot held them that cannot be deleted.
//
// The mend has checked the live tree on its own, and later trees derive from it as usual. The
// blocks therefore thaw when the last snapshot from before the salvage is gone. Those that no
// remaining tree names are leaked.

// frozen reports whether an entry names a frozen block. The base tree is the live volume's alone.
func (h *head) frozen(e entry) bool { return h.mend.frozen != 0 && e.gen() <= h.mend.frozen }

// freeze ends the mend after a salvage. Deleted snapshots are removed immediately, because some of
// their blocks may have been freed, and hold other data by now.
func (k *Keeper) freeze() {
	h := &k.m.head
	if !h.copying.Pending(h.gen) {
		h.gen = min(h.gen+lostGenerationsMax, generationMax)
		h.mend.frozen = h.gen - 1
	}
	deleting := h.deleting
	h.deleting, h.below, h.cursor = 0, 0, 0
	for i := range k.table {
		if s := &k.table[i]; s.Gen != 0 && (s.Flags&Deleted != 0 || s.Gen == deleting) {
			k.remove(s)
		}
	}
	h.missed++
	k.thaw()
}

// thaw ends the freeze if no frozen snapshot is left, and all trees descend from one (MEND_THAW).
// After a rollback, two branches may share frozen blocks without having a common ancestor.
func (k *Keeper) thaw() {
	h := &k.m.head
	frozen := h.mend.frozen
	isFrozen := func(s Snapshot) bool { return s.Gen != 0 && s.Gen <= frozen }
	if frozen == 0 || k.table == nil || slices.ContainsFunc(k.table, isFrozen) {
		return
	}
	var oldest []int // slots; -1 is the live volume
	if h.parent <= frozen {
		oldest = append(oldest, -1)
	}
	for i := range k.table {
		if s := &k.table[i]; s.Gen != 0 && s.Parent <= frozen {
			oldest = append(oldest, i)
		}
	}
	if len(oldest) != 1 {
		return
	}
	if slot := oldest[0]; slot < 0 {
		h.parent = 0
	} else {
		k.table[slot].Parent = 0
		k.tabled(slot)
	}
	h.mend.frozen, h.mend.forgotten = 0, max(h.mend.forgotten, frozen)
}
