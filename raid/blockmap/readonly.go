package blockmap

// After a violated invariant, the volume is loaded again so that its data can be copied. That map
// changes nothing, and distrusts what is stored: it follows an entry only to a block that is
// allocated. It cannot detect a block that was wrongly freed and has been allocated again.

func (m *Map) readOnly() bool { return len(m.cfg.Guard.Earlier) > 0 }

// trusts reports whether a block that an entry names may be read. If not, m.loader.lack says why:
// either the block's bitmap is missing, or the block counts as lost.
func (m *Map) trusts(place uint64) bool {
	if !m.readOnly() {
		return true
	}
	if m.space.allocatable(place) {
		_, bitmap, bit := m.space.page(place)
		b := m.loader.block(bitmap)
		if b == nil || b.bit(bit) == (place >= m.cfg.Home) {
			return b != nil
		}
	}
	m.loader.lost[distrusted], m.loader.lack = true, distrusted+1
	return false
}

// distrusted is beyond any volume. It is marked as lost instead of the block that a damaged entry
// names, which may be the head or a bitmap that other requests need.
const distrusted = 1 << 40

// treeBlock is loader.block for a block that an entry names.
func (m *Map) treeBlock(place uint64) *block {
	if !m.trusts(place) {
		return nil
	}
	return m.loader.block(place)
}
