package transfer

import (
	"errors"
	"fmt"
	"slices"

	"clade/raid/blockmap"
)

// Reasons why a stream does not fit, that callers tell apart.
var (
	ErrOpen     = errors.New("a host has the volume open; close it there first")
	ErrNotEmpty = errors.New("the volume has data; receive into a new one, or send an incremental stream with --from")
)

// Target is what a receiver knows of its volume.
type Target struct {
	Has  blockmap.Result // of Keeper.List
	Open bool            // a host has it open
}

// Fits returns why a stream cannot be received into a volume, or nil; sizes do not count, as volumes can grow. done is true
// if the volume has the snapshot already.
func (t *Target) Fits(h *Header) (done bool, err error) {
	with := func(id [16]byte) int {
		return slices.IndexFunc(t.Has.Snapshots, func(s blockmap.Snapshot) bool { return s.ID == id })
	}
	part := t.Has.Copying
	if part.Discarded {
		part = blockmap.Copy{}
	}
	salvaged := func(s blockmap.Snapshot) bool { return s.Salvaged() && (s.ID == h.ID || s.ID == h.Base) }
	switch i := slices.IndexFunc(t.Has.Snapshots, salvaged); {
	case i >= 0:
		return false, fmt.Errorf("the volume was salvaged, so its snapshot %s may differ from the sender's; "+
			"receive a full stream into a new volume", t.Has.Snapshots[i].Name)
	case with(h.ID) >= 0:
		return true, nil
	case t.Open:
		return false, ErrOpen
	case slices.ContainsFunc(t.Has.Snapshots, func(s blockmap.Snapshot) bool { return s.Name == h.Name }):
		return false, fmt.Errorf("the volume has another snapshot named %s; delete that first", h.Name)
	case len(t.Has.Snapshots) >= blockmap.SnapshotsMax:
		return false, blockmap.ErrMany
	case part.ID == h.ID && h.Base != part.Base:
		return false, errors.New("the first part of this copy was sent with another --from; send the rest with the same")
	case part.ID == h.ID && h.From > part.Done:
		return false, fmt.Errorf("the stream begins at byte %d, but only %d bytes were received; "+
			"send it again with --at %[2]d", h.From, part.Done)
	case part.ID == h.ID:
		return false, nil
	case h.From > 0:
		return false, errors.New("the stream resumes a transfer that this volume has not begun, or has discarded; " +
			"send it again without --at")
	case part.Unfinished():
		return false, errors.New("the volume has a part of another snapshot; finish that transfer, " +
			"or discard it with clade snapshot receive --abort")
	}
	return false, t.fitsBase(h, with(h.Base))
}

// fitsBase returns why a new copy cannot begin. i is where the older snapshot is, by which the stream goes.
func (t *Target) fitsBase(h *Header, i int) error {
	switch {
	case h.Base == [16]byte{} && (!t.Has.Empty || len(t.Has.Snapshots) > 0):
		return ErrNotEmpty
	case h.Base == [16]byte{}:
		return nil
	case i < 0 && len(t.Has.Snapshots) == 0:
		return errors.New("the volume lacks the base of this incremental stream; send a full one, without --from")
	case i < 0:
		return errors.New("the volume lacks the snapshot named with --from; choose one that both have")
	case !t.Has.Snapshots[i].Same:
		return fmt.Errorf("the volume was written to since its snapshot %s; roll it back to that first", t.Has.Snapshots[i].Name)
	}
	return nil
}
