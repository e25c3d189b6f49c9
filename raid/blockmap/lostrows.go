package blockmap

import (
	"slices"

	"clade/raid"
)

// zeroedBlocksMax ends a change of ZeroUnused after the row that reaches it.
const zeroedBlocksMax = 32

// LostRows is the work list of ZeroUnused.
type LostRows struct {
	Rows   [][]uint64 // the lost data blocks of each row
	Zeroed bool       // set when a row is overwritten
}

// ZeroUnused takes some rows off the list, and overwrites those that have lost only unused blocks,
// which gives them parities again. Hosts cannot address such blocks. The volume would otherwise
// stay damaged after a complete restore, and store new data there without redundancy.
//
// The zeros are part of a map change, so they commit only if the change that freed a block does.
func (k *Keeper) ZeroUnused(token uint64, list *LostRows) {
	m := k.m
	k.do(token, func(*job) bool {
		if !m.ready() {
			return false
		}
		var blocks []uint64
		rows := list.Rows
		for ; len(rows) > 0 && len(blocks) < zeroedBlocksMax; rows = rows[1:] {
			m.loader.lack = 0
			if !slices.ContainsFunc(rows[0], m.mayBeInUse) {
				blocks = append(blocks, rows[0]...)
			} else if m.loader.lack != 0 {
				return false
			}
		}
		list.Rows = rows
		if len(blocks) == 0 {
			k.result(Result{Token: token})
			return true
		}
		list.Zeroed = true
		m.change.begin()
		for _, place := range blocks {
			m.writeZeros(place)
		}
		k.settle(Result{Token: token}, nil)
		return true
	})
}

// writeZeros adds an unused block to the change. If the map has a spare head or a spare of the
// table there, the commit puts that back in its place.
func (m *Map) writeZeros(place uint64) {
	switch {
	case place == m.cfg.Home+1+spareTable && m.hasSpareTable() && m.head.tables > 0 && m.Snapshots.table != nil:
		m.Snapshots.tabled(0)
	case place == m.cfg.sparePlace(), place == m.cfg.Home+1+spareTable:
		m.change.touch(m.cache.put(place, nil))
	default:
		m.change.write(place*raid.BlockBytes, zeroBlock[:])
	}
}

// mayBeInUse reports whether a block's contents may matter. It sets m.loader.lack if a bitmap block
// has to be read first.
func (m *Map) mayBeInUse(place uint64) bool {
	r := &m.space
	if !r.allocatable(place) {
		unused := place > m.cfg.Home+uint64(m.head.tables) && place <= m.cfg.Home+tableBlocks
		return !unused
	}
	page, bitmap, _ := r.page(place)
	if r.held[place] || r.avoided.contains(page) { // the bitmap does not show what moves need
		return true
	}
	b := m.loader.block(bitmap)
	if b == nil || r.rest.blocks[place] != 0 {
		return true
	}
	p := r.bitmap(page, b.data)
	return !p.isFree(place)
}
