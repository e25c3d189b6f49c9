package blockmap

import (
	"clade/raid"
	"clade/raid/rule"
)

// leavesAhead covers more than a host has in flight. Otherwise a stream would stop at each leaf of
// the map until the disks had read it.
const leavesAhead = 4

// readAhead starts to load the next leaves when sequential reads reach a new one.
func (m *Map) readAhead(root entry, o *op) {
	offset := o.first*raid.BlockBytes + uint64(o.off)
	sequential := offset == m.ops.readTo
	m.ops.readTo = offset + uint64(o.bytes)
	next := m.shape.end(m.shape.levels-1, o.first)
	if !sequential || m.ops.readTo < next*raid.BlockBytes || rule.Off("LEAVES_AHEAD") {
		return
	}
	for i := 0; i < leavesAhead && next < m.shape.end(0, 0); i++ {
		m.walk(root, next)
		next = m.shape.end(m.shape.levels-1, next)
	}
	m.lack = 0 // the read does not wait for them
}
