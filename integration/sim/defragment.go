package sim

import (
	"encoding/binary"
	"slices"

	"clade/cluster/core/wire"
)

// defragments reports whether the keepers have their volumes defragmented.
func (s *shape) defragments() bool { return generation(s.seed) >= genSalvage }

// defragment starts to defragment the keeper's volume, or sometimes cancels that.
func (k *keeper) defragment(h *volumeHistory) {
	q := wire.SnapshotRequest{Op: wire.SnapshotDefragment, Cancel: k.rnd.chance(0.1)}
	k.ask(h, q, func(wire.AdminReply) { k.later() })
}

// watchSweeps counts the blocks that the running nodes have moved since the last call. It also
// lowers the limits of their sweeps, because the volumes are too small to count as fragmented or to
// need move records.
func (w *world) watchSweeps(counted map[*process]uint64) {
	for _, h := range w.hosts {
		p := h.proc
		if p == nil {
			continue
		}
		for ; counted[p] < p.node.Stats().MovedBlocks; counted[p]++ {
			w.count.hit("block moved")
		}
		if w.shape.defragments() {
			p.input(p.stressSweeps)
		}
	}
}

func (p *process) stressSweeps(nowNs int64) {
	for _, o := range p.node.Owners(nowNs) {
		if o.Map != nil {
			o.Map.Blocks.Snapshots.Sweep.Stress()
		}
	}
}

// readMoveRecord decodes an unfinished move from a map's head. Until the move ends, its old blocks
// must stay allocated, and entries that refer to them stand for the new blocks.
func (f *foundMap) readMoveRecord(head []byte) {
	const atRecord, headerBytes, relocationBytes, placeMask = 1024, 16, 15, 1<<40 - 1
	le := binary.LittleEndian
	count := le.Uint32(head[atRecord+4:])
	f.moved = map[uint64]uint64{}
	for x := range slices.Chunk(head[atRecord+headerBytes:][:count*relocationBytes], relocationBytes) {
		old := le.Uint64(x[2:])
		place := uint64(le.Uint32(x[10:])) | uint64(x[14])<<32
		f.moved[old] = old&^placeMask | (place + 1)
		f.named[old&placeMask-1] = true
		f.w.count.hit("block still moving at the end")
	}
}
