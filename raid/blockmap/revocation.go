package blockmap

import "encoding/binary"

// A snapshot's id promises other clusters and repositories that their copies equal it. A salvage
// may change a recent snapshot, and nothing shows which blocks were lost. So it revokes that
// promise for all existing snapshots, and for the progress of an unfinished copy.

// revocation is the head's record of the last salvage.
type revocation struct {
	salvages uint32 // Config.Salvages at that time
	below    uint32 // snapshots with a lower generation are Salvaged
}

func (r *revocation) encode(b []byte) {
	binary.LittleEndian.PutUint32(b, r.salvages)
	binary.LittleEndian.PutUint32(b[4:], r.below)
}

// decode needs the generation and the count of mends of h. Earlier releases recorded no revocation,
// and may have built on a changed snapshot, so none of their snapshots is trusted.
func (r *revocation) decode(b []byte, h *head) {
	*r = revocation{salvages: binary.LittleEndian.Uint32(b), below: binary.LittleEndian.Uint32(b[4:])}
	if r.salvages == 0 && h.mend.salvages != 0 {
		*r = revocation{salvages: h.mend.salvages, below: h.gen}
	}
}

// revoke records a salvage, unless the head already has. An unfinished copy starts again at its
// first byte, and the new generation stops a sender that has outlived the salvage.
func (h *head) revoke(salvages uint32) {
	if h.revoked.salvages == salvages {
		return
	}
	if h.copying.Unfinished() && !h.copying.Discarded {
		h.copying.Done = 0
		h.gen++
	}
	h.revoked = revocation{salvages: salvages, below: h.gen}
}

// Salvaged reports whether the snapshot has that flag. s may be nil.
func (s *Snapshot) Salvaged() bool { return s != nil && s.Flags&Salvaged != 0 }
