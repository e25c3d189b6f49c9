package blockmap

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
		b, ok := k.mender.load(&m.loader, m.cfg.Home+1+uint64(i))
		if b != nil && !isHead(b.data) {
			decodeTable(table[i*perTable:], b.data)
		}
		loaded, lost = loaded && ok, lost || b == nil
	}
	if !loaded {
		return false
	}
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
