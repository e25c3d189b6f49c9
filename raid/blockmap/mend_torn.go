package blockmap

import "clade/raid"

// The mend changes tree blocks in place. The owner refuses that if their row has lost a block,
// while a disk is absent or the loss is unconfirmed. Hosts could then never write below an
// unreadable child of such a block. So these entries are marked as lost after the mend, in copies
// of the blocks above them, as a host's write would make them (MEND_COPIES).

// replaceTorn works off Keeper.torn. If a block can be read again, another mend checks it.
func (m *Map) replaceTorn() {
	for len(m.Snapshots.torn) > 0 && m.admits && m.ready() {
		x := m.Snapshots.torn[0]
		place, _ := x.e.place()
		m.loader.lack = 0
		p, walked := m.walkTo(m.head.root, x.l, x.depth)
		named := walked && p[x.depth] == x.e
		readable := named && m.loader.block(place) != nil
		switch {
		case m.loader.lack != 0 && !m.loader.unreadable():
			return
		case readable:
			m.head.mend.recounts = true
		case named:
			if ok, _ := m.placer.place(&op{first: x.l, last: x.l}, nil, 0, x.depth); !ok {
				return
			}
			m.markLost(x)
		}
		m.Snapshots.torn = m.Snapshots.torn[1:]
	}
}

// markLost commits the lost entry, for whose path the placer has found blocks.
func (m *Map) markLost(x treePosition) {
	m.change.begin()
	m.setAt(&m.head.root, m.head.gen, x.l, x.depth, lostEntry(x.e))
	m.head.missed++
	o := m.ops.take(Write)
	o.then = func(kind raid.DoneKind, _ [][]byte) {
		if kind == raid.DoneDropped {
			m.Snapshots.torn = append(m.Snapshots.torn, x)
		}
	}
	m.commit(o)
}
