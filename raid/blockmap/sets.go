package blockmap

import "errors"

// HoldMaxNs is when a hold ends automatically. Hosts must not be paused for more than 200 ms, and a
// timer fires a little late.
const HoldMaxNs = 180_000_000

// Errors of snapshots that are members of sets.
var (
	ErrGrouped = errors.New("the snapshot is a member of a group snapshot")
	ErrExpired = errors.New("its writes could not be held until all other volumes had their snapshots")
)

// Sets is the map's part in snapshots of several volumes with write-order consistency. A volume
// takes its snapshot, and then holds all writes until every other volume has done the same. A write
// that the set lacks is therefore acknowledged after all snapshots were taken, and whatever depends
// on that write is missing too. Package cluster/core/groups has the rules.
type Sets struct {
	k *Keeper

	// Keeps reports whether a set pins a snapshot. The caller sets it before anything else.
	Keeps func(*Snapshot) bool

	holding bool
	sinceNs int64
}

// CheckCut returns why the volume cannot take a member of that name now. ErrBusy is temporary.
func (s *Sets) CheckCut(name string) error {
	k, h := s.k, &s.k.m.head
	ready := k.m.admits && k.table != nil
	busy := k.m.rolling > 0 || s.holding
	if !ready || busy {
		return ErrBusy
	}
	for i := range k.table {
		switch t := &k.table[i]; {
		case t.Gen == 0 || t.Flags&Deleted != 0 || t.Name != name:
		case t.Flags&Temporary != 0 && k.Pin(t) == nil: // of an earlier attempt, and about to be deleted
			return ErrBusy
		default:
			return ErrExists
		}
	}
	switch {
	case h.link.closed():
		return ErrReplica
	case h.copying.Unfinished():
		return ErrCopying
	case k.slot(0) < 0 && len(k.table) == SnapshotsMax:
		return ErrMany
	case h.gen == generationMax:
		return ErrRetired
	}
	return nil
}

// Cut takes a snapshot like Create, but immediately, and holds all writes that the owner has not
// got yet (G2). It reads and allocates nothing (G10). Unless it fails, the token gets a result when
// the snapshot is sealed.
func (s *Sets) Cut(nowNs int64, token uint64, member Snapshot) error {
	if err := s.CheckCut(member.Name); err != nil {
		return err
	}
	member.Flags |= Temporary | Grouped
	j := &job{token: token}
	if s.k.create(j, member); j.err != nil {
		return j.err
	}
	s.holding, s.sinceNs = true, nowNs
	return nil
}

// Release ends the hold, and returns how long it has lasted. It returns ErrExpired if the hold has
// ended before, because writes may have been acknowledged since (G3).
func (s *Sets) Release(nowNs int64) (heldNs int64, err error) {
	if !s.holding {
		return 0, ErrExpired
	}
	s.holding = false
	return nowNs - s.sinceNs, nil
}

// HoldEndNs returns when the hold ends automatically, in the next Take. ok is false without a hold.
func (s *Sets) HoldEndNs() (ns int64, ok bool) { return s.sinceNs + HoldMaxNs, s.holding }

func (s *Sets) expire(nowNs int64) {
	s.holding = s.holding && nowNs-s.sinceNs < HoldMaxNs
}

// holds reports whether a request has to wait for the release. Trims are writes too.
func (s *Sets) holds(o *op) bool {
	return s.holding && o.kind == Write
}
