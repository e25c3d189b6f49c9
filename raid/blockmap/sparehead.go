package blockmap

import (
	"bytes"

	"clade/raid"
)

// Every change rewrites the head, so a power cut on drives that ignore flushes often tears both the
// head and its parity. The head stands for the whole volume. So a map with seals keeps a spare head
// without the counters that change all the time. Only a change of another field rewrites the spare,
// in the same commit (SPARE_CURRENT), so the spare is seldom in the lost seconds.
//
// A mend needs no counter, so it can start from the spare. Nothing else may (SPARE_SALVAGED): a
// deletion without its cursor would free blocks twice.
//
// The spare borrows the last block of the snapshot table, until the table needs that block
// (SPARE_REPLACED).

// sparePlace returns where the spare head is stored.
func (c *Config) sparePlace() uint64 { return c.Home + tableBlocks }

// isHead tells a head from a block of the table, which cannot begin with the same bytes.
func isHead(data []byte) bool { return bytes.HasPrefix(data, magic[:]) }

// withoutCounters returns the head without the fields that a mend resets, recounts or ignores.
func (h head) withoutCounters() head {
	h.changes, h.next, h.hints, h.taken, h.written, h.missed, h.trend = 0, 0, hints{}, 0, 0, 0, trend{}
	h.cursor, h.copying.Done, h.sweep, h.mend.lost, h.mend.retired = 0, 0, sweepHead{}, 0, retiredHead{}
	if h.clone.dependent() {
		h.clone.cursor = 0
	}
	return h
}

// updateSpare adds the spare head to the change, unless the cache shows that it is current.
func (m *Map) updateSpare() {
	if m.head.mend.sealedFrom == 0 || m.head.tables == tableBlocks {
		return
	}
	var data [raid.BlockBytes]byte
	spare, place := m.head.withoutCounters(), m.cfg.sparePlace()
	spare.encode(data[:], &m.cfg)
	if b := m.cache.get(place); b == nil || !bytes.Equal(b.data[:atChecksum], data[:atChecksum]) {
		m.change.touch(m.cache.put(place, data[:]))
	}
}

// loadSpare returns the spare, if a mend may use it instead of an unreadable head. Otherwise
// m.loader.lack says which block the caller lacks.
func (m *Map) loadSpare() *block {
	if !m.loader.headLost || m.cfg.Salvages == 0 {
		return nil
	}
	b := m.loader.block(m.cfg.sparePlace())
	var spare head
	if b == nil || !isHead(b.data) || spare.decode(b.data, &m.cfg) != nil || spare.mend.salvages == m.cfg.Salvages {
		return nil
	}
	return b
}
