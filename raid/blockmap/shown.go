package blockmap

import (
	"slices"

	"clade/raid"
)

// Hold sets the ids of the snapshots that are exported, or about to be. They cannot be deleted. The
// list is kept only in memory, so the caller passes it to each new map before any other call.
func (k *Keeper) Hold(ids [][16]byte) { k.held = ids }

// Pin returns why a snapshot cannot be deleted, or nil. It is the only such check: operators, the
// schedule and the reclaiming of space all go through it.
func (k *Keeper) Pin(s *Snapshot) error {
	switch {
	case slices.Contains(k.held, s.ID):
		return ErrShown
	case k.m.head.copying.BuildsOn(s):
		return ErrBase
	case k.m.head.link.Pins(s.ID):
		return ErrPoint
	case k.Sets.Keeps != nil && k.Sets.Keeps(s):
		return ErrGrouped
	}
	return nil
}

// unnumbered is a number that no snapshot has.
const unnumbered = generationMax + 1

// ReadOf admits a read of the snapshot with the given id, and fails if there is none. Unlike a
// number, an id means the same to all owners, even if the snapshot had not committed when it was
// named.
func (m *Map) ReadOf(io *raid.IO, id [16]byte) {
	o := m.host(Read, io, unnumbered)
	o.of.id = id
	m.admit(o)
}

// number resolves the snapshot id of a ReadOf to a number. It returns false if the table has to be
// read first.
func (k *Keeper) number(o *op) bool {
	if o.of.id == [16]byte{} {
		return true
	}
	if !k.snapshots() {
		return false
	}
	o.of.gen = unnumbered
	if s := k.withID(o.of.id); s != nil {
		o.of.gen = s.Gen
	}
	return true
}

// withID returns the snapshot with the given id, or nil if it does not exist or is deleted. The
// table must have been read.
func (k *Keeper) withID(id [16]byte) *Snapshot {
	for i := range k.table {
		if s := &k.table[i]; s.ID == id && s.Gen != 0 && s.Flags&Deleted == 0 {
			return s
		}
	}
	return nil
}
