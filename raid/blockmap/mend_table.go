package blockmap

import "slices"

// The first block of the snapshot table usually holds all snapshots, including the origins of
// clones, and every schedule rewrites it. So a map with seals writes that block twice
// (SPARE_TABLE). Like the spare head, the copy borrows a block of the table until that is needed
// (SPARE_TABLE_REPLACED).
const spareTable = tableBlocks - 2

func (m *Map) hasSpareTable() bool { return m.head.mend.sealedFrom != 0 && m.head.tables <= spareTable }

// mendTable loads the snapshot table, and reports whether the mend's walk can begin.
//
// After a salvage, an unreadable block counts as empty (MEND_TORN_TABLE). All blocks of the table
// then join the change, also the unused ones. They share their rows with the head, which cannot be
// written beside a lost block while a disk is absent (MEND_ROWS).
func (k *Keeper) mendTable() bool {
	m := k.m
	if !m.salvaged() {
		return k.loadTable() || m.loader.unreadable()
	}
	used := int(m.head.tables)
	table, loaded, lost := make([]Snapshot, max(used, 1)*perTable), true, false
	for i := range used {
		b, ok := k.loadTableBlock(i)
		if b != nil && !isHead(b.data) {
			decodeTable(table[i*perTable:], b.data)
		}
		loaded, lost = loaded && ok, lost || b == nil
	}
	if !loaded {
		return false
	}
	dropSpareEntries(table)
	k.table, k.index = table, nil
	m.head.mend.lostSnapshots = m.head.mend.lostSnapshots || lost
	for i := range tableBlocks {
		if i < used {
			k.tabled(i * perTable)
		} else {
			m.writeZeros(m.cfg.Home + 1 + uint64(i))
		}
	}
	return true
}

// loadTableBlock is like mender.load, but replaces an unreadable first block by its spare.
func (k *Keeper) loadTableBlock(i int) (b *block, ok bool) {
	m := k.m
	if b, ok = k.mender.load(&m.loader, m.cfg.Home+1+uint64(i)); b != nil || !ok || i > 0 || !m.hasSpareTable() {
		return b, ok
	}
	if b, ok = k.mender.load(&m.loader, m.cfg.Home+1+spareTable); b != nil && isZero(b.data) { // never written
		return nil, true
	}
	return b, ok
}

// dropSpareEntries is for a table that has grown into the place of the spare. If that write is
// lost, the block repeats the snapshots of the first one.
func dropSpareEntries(table []Snapshot) {
	for i := spareTable * perTable; i < min(len(table), (spareTable+1)*perTable); i++ {
		if slices.ContainsFunc(table[:perTable], func(s Snapshot) bool { return s.Gen == table[i].Gen }) {
			table[i] = Snapshot{}
		}
	}
}

// AcknowledgeLoss clears Space.LostSnapshots.
func (k *Keeper) AcknowledgeLoss(token uint64) {
	k.do(token, func(*job) bool {
		if !k.m.ready() {
			return false
		}
		k.m.change.begin()
		k.m.head.mend.lostSnapshots = false
		k.settle(Result{Token: token}, nil)
		return true
	})
}
