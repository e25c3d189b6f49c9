package blockmap

import "encoding/binary"

// A snapshot's id promises other clusters and repositories that their copies equal it. A salvage
// may change a recent snapshot, and nothing shows which blocks were lost. So it revokes that
// promise for all existing snapshots, and for the progress of an unfinished copy. So does the
// salvage of a clone's ancestor, because the clone's origin may be such a recent snapshot.

// revocation is the head's record of the last salvage.
type revocation struct {
	salvages uint32 // Config.Salvages at that time
	origin   uint32 // Origin.Salvages at that time
	below    uint32 // snapshots with a lower generation are Salvaged
}

func (r *revocation) encode(b []byte) {
	binary.LittleEndian.PutUint32(b, r.salvages)
	binary.LittleEndian.PutUint32(b[4:], r.below)
	binary.LittleEndian.PutUint32(b[8:], r.origin)
}

// decode needs the generation and the count of mends of h. Earlier releases recorded no revocation,
// and may have built on a changed snapshot, so none of their snapshots is trusted.
func (r *revocation) decode(b []byte, h *head) {
	*r = revocation{salvages: binary.LittleEndian.Uint32(b), below: binary.LittleEndian.Uint32(b[4:])}
	if r.salvages == 0 && h.mend.salvages != 0 {
		*r = revocation{salvages: h.mend.salvages, below: h.gen}
	}
	r.origin = binary.LittleEndian.Uint32(b[8:])
}

// revoke records a salvage, unless the head already has.
func (h *head) revoke(salvages uint32) {
	if h.revoked.salvages != salvages {
		h.revoked.salvages = salvages
		h.revokeSnapshots()
	}
}

// revokeSnapshots marks all existing snapshots as Salvaged. An unfinished copy starts again at its
// first byte, and the new generation stops a sender that has outlived the salvage.
func (h *head) revokeSnapshots() {
	if h.copying.Unfinished() && !h.copying.Discarded {
		h.copying.Done = 0
		h.gen++
	}
	h.revoked.below = h.gen
}

// SetOriginSalvages updates Origin.Salvages. The map may be serving requests.
func (m *Map) SetOriginSalvages(n uint32) {
	m.cfg.Origin.Salvages = n
	m.revokeInherited()
}

// revokeInherited records the salvage of an ancestor. The next change stores that, at the latest
// the next snapshot. Until then, every owner repeats it. A mend comes first, because it needs the
// stored generation to tell which snapshots are newer than the head (MEND_FIRST).
func (m *Map) revokeInherited() {
	if h := &m.head; m.known && !m.needsMend() && h.revoked.origin != m.cfg.Origin.Salvages {
		h.revoked.origin, m.Clone.windows = m.cfg.Origin.Salvages, nil
		h.revokeSnapshots()
	}
}

// Salvaged reports whether the snapshot has that flag. s may be nil.
func (s *Snapshot) Salvaged() bool { return s != nil && s.Flags&Salvaged != 0 }
