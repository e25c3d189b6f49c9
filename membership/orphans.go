package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// Before a recovery, the cluster may have created or grown volumes that only missing disks know
// about. When such a disk returns, its shards must not be mistaken for those of a new volume or
// growth, or of a deleted volume. So the recovered cluster skips the next ids and generations, and
// remembers the gaps. A disk preserves this orphaned data until an operator discards it
// (DiskForget).

// Unknown is a range of volume ids that a recovery skipped. A disk that has shards of such a volume
// preserves them.
type Unknown struct {
	From raid.VolumeID `json:"from"`
	End  raid.VolumeID `json:"end"` // the first id after the range
}

// UnknownGrowth is a range of shard generations of a volume that a recovery skipped.
type UnknownGrowth struct {
	From uint64 `json:"from"`
	End  uint64 `json:"end"` // the first generation after the range
	// Epoch is the last epoch that the old state knew. A growth begins an epoch, so a disk that was
	// not started in a later one has none of its data.
	Epoch raid.Epoch `json:"epoch"`
}

// skippedVolumes is the number of ids that a recovery skips: more volumes than a cluster creates
// while a metadata backup ages.
const skippedVolumes = 1 << 20

// skipVolumes skips the ids of volumes that the old state does not know. Those of which the disks
// in f have shards are not remembered, because the operator has accepted their loss.
func (s *State) skipVolumes(old *State, f *Recovery) {
	for i := range f.Disks {
		for _, x := range f.Disks[i].Volumes {
			if old.DiskUUID(f.Disks[i].UUID) != nil {
				s.NextVolume = max(s.NextVolume, x.ID+1)
			}
		}
	}
	// An earlier recovery from the same state may have been lost. It began after the same gap.
	s.NextVolume += skippedVolumes * raid.VolumeID(len(s.Recoveries.Ancestors)-len(old.Recoveries.Ancestors))
	s.Recoveries.Unknown = slices.Clone(old.Recoveries.Unknown)
	from := old.NextVolume
	for _, x := range old.Fates(f) { // sorted by id
		if x.Loss == LossVolume {
			s.addUnknown(from, x.ID)
			from = x.ID + 1
		}
	}
	s.addUnknown(from, s.NextVolume)
}

func (s *State) addUnknown(from, end raid.VolumeID) {
	if from < end {
		s.Recoveries.Unknown = append(s.Recoveries.Unknown, Unknown{from, end})
	}
}

// UnknownVolume reports whether the cluster may have had a volume with this id before a recovery.
func (s *State) UnknownVolume(id raid.VolumeID) bool {
	return slices.ContainsFunc(s.Recoveries.Unknown, func(u Unknown) bool { return u.From <= id && id < u.End })
}

// skipGrowths records the generations between the newest one that the old state or the found disks
// know, and the first one of the recovered cluster.
func (v *Volume) skipGrowths(old *raid.Volume, found raid.Found) {
	known := old.Epoch
	// A later epoch may have become active after a cutover. Then only the destination disks have
	// its writes.
	if old.Full() {
		known = old.LastActive
	}
	v.Unknown = append(slices.Clip(v.Unknown),
		UnknownGrowth{From: max(old.Ver, found.Gen) + 1, End: v.Data.Ver + 1, Epoch: known})
}

// Former returns the end of the skipped range that contains the generation of a disk's newest
// shards of the volume, or 0 if no range does.
func (v *Volume) Former(h *raid.Holding) uint64 {
	if u := v.formerGrowth(h); u != nil {
		return u.End
	}
	return 0
}

func (v *Volume) formerGrowth(h *raid.Holding) *UnknownGrowth {
	i := slices.IndexFunc(v.Unknown, func(u UnknownGrowth) bool { return u.From <= h.Gen && h.Gen < u.End })
	if i < 0 {
		return nil
	}
	return &v.Unknown[i]
}

// Orphaned reports whether a disk holds data of a volume that this cluster may have forgotten in a
// recovery. None of the disk's data of that volume may then be changed.
func (s *State) Orphaned(d raid.DiskID, h *raid.Holding) bool {
	if row := s.Disk(d); row != nil && row.Forgets != 0 && row.Forgets == row.AttachGen {
		return false
	}
	if h.Vol == 0 { // see Unreadable
		return len(s.Recoveries.Ancestors) > 0
	}
	if s.discardedUnseen(d, h) {
		return true
	}
	v := s.Volume(h.Vol)
	if v == nil {
		return s.UnknownVolume(h.Vol) && h.MiB > 0
	}
	u := v.formerGrowth(h)
	return (u != nil && h.Start > u.Epoch) || v.Stray(d, h)
}

// Stray reports whether a disk that is not a member of the volume was written to as a member before
// a recovery. The state may have known that growth as planned, so its generation need not be a
// skipped one. This cluster's own disks are started in an epoch that makes them members. A replaced
// disk has only what the volume has, and generation 0 belongs to no growth, even if all its shards
// have migrated since.
func (v *Volume) Stray(d raid.DiskID, h *raid.Holding) bool {
	n := len(v.Unknown)
	if n == 0 || v.Data.Member(d) != nil || h.Start == 0 || h.Gen == 0 || h.Start > v.Data.Epoch ||
		h.Gen >= v.Unknown[n-1].End {
		return false
	}
	first := slices.IndexFunc(v.Unknown, func(u UnknownGrowth) bool { return h.Gen < u.End })
	if (v.Data.Moved != 0 || v.Pool != nil) && h.Start <= v.Unknown[first].Epoch {
		// The old state knew all of the disk's data. It has migrated since, or the pool has shrunk.
		return false
	}
	return !slices.ContainsFunc(v.Data.Extents, func(x raid.Extent) bool {
		return slices.ContainsFunc(x.Shards, func(p raid.Placement) bool { return p.Gen == h.Gen })
	})
}

// strayed reports whether a disk holds an orphaned growth of a volume. Its epochs are from before a
// recovery, so its in-sync list says nothing about this cluster.
func (s *State) strayed(d raid.DiskID, v *FoundVolume) bool {
	return v.InSyncList != nil && s.Volume(v.ID) != nil &&
		s.Orphaned(d, &raid.Holding{Vol: v.ID, Gen: v.Gen, Start: v.InSyncList.Epoch})
}

// OrphanedMiB returns the space that orphaned data takes on a disk beyond what the state places
// there. It is at least 1.
func (s *State) OrphanedMiB(d raid.DiskID, h *raid.Holding) uint64 {
	placed := uint64(0)
	if v := s.Volume(h.Vol); v != nil {
		for _, t := range v.totals() {
			placed += t.used[d]
		}
		placed += v.DestinationMiB(d)
	}
	return max(1, h.MiB-min(h.MiB, placed))
}

// DiskOrphans records the space that orphaned data takes on a disk. The disk's node proposes it.
type DiskOrphans struct {
	Disk raid.DiskID `json:"disk"`
	Gen  uint64      `json:"gen"` // the disk's attach generation
	MiB  uint64      `json:"mib"`
}

// CommandType returns the tag on the wire.
func (*DiskOrphans) CommandType() string { return "disk_keeps" }

func (*DiskOrphans) needs() Capability { return CapRecovery }

func (c *DiskOrphans) apply(s *State, _ Header) Result {
	d, err := s.attached(c, c.Disk, c.Gen)
	if err != nil {
		return Result{Err: err}
	}
	d.OrphanedMiB = min(c.MiB, d.CapacityMiB)
	return Result{Disk: d.ID, Node: d.Node}
}

// DiskForget allows a disk to delete its orphaned data. An operator requests it.
type DiskForget struct {
	Disk raid.DiskID `json:"disk"`
	Gen  uint64      `json:"gen"` // the attach generation: a reattached disk may hold other data
}

// CommandType returns the tag on the wire.
func (*DiskForget) CommandType() string { return "disk_forget" }

func (*DiskForget) needs() Capability { return CapRecovery }

func (c *DiskForget) apply(s *State, _ Header) Result {
	d, err := s.attached(c, c.Disk, c.Gen)
	if err != nil {
		return Result{Err: err}
	}
	d.Forgets = d.AttachGen
	return Result{Disk: d.ID, Node: d.Node}
}

// attached returns the disk that command b is about, if it is still at attach generation gen.
func (s *State) attached(b Body, id raid.DiskID, gen uint64) (*Disk, error) {
	d := s.Disk(id)
	switch {
	case s.FeatureLevel < LevelOf(b): // the same error as from binaries that do not know the command
		return nil, fmt.Errorf("%s: %w", b.CommandType(), ErrNotRelease)
	case d == nil:
		return nil, fmt.Errorf("disk %d: %w", id, ErrNotFound)
	case d.AttachGen != gen:
		return nil, fmt.Errorf("disk %d is at attach generation %d, not %d: %w", d.ID, d.AttachGen, gen, ErrTerm)
	}
	return d, nil
}

// Holdings is a disk's inventory of volumes.
type Holdings []raid.Holding

// Unreadable returns the placeholder inventory of an unreadable disk. No volume has the id 0.
func Unreadable() Holdings { return Holdings{{}} }

// AnyOrphaned reports whether disk d holds any orphaned data. d is 0 for a disk that the cluster
// does not know.
func (s *State) AnyOrphaned(d raid.DiskID, has Holdings) bool {
	return slices.ContainsFunc(has, func(h raid.Holding) bool { return s.Orphaned(d, &h) })
}

// Someone may take a disk to another machine, run clade recover there, and write to it: for a
// drill, or because this cluster seemed lost. If the disk then comes back, the foreign writes must
// not replace the data here. A volume that has been served here without the disk is safe: its
// history marks the other cluster's epochs as void, so the disk is resynced from scratch. Any other
// volume would take the disk's in-sync list for the newest one, and continue with the foreign
// writes. So would a volume that later grows onto the disk, if the other cluster has grown it there
// too and has reached later epochs.

// Elsewhere returns the names of the volumes that would adopt another cluster's writes to disk d,
// whose inventory is has. The disk must not be used until they have continued without it.
func (s *State) Elsewhere(d raid.DiskID, has Holdings) (names []string) {
	for _, v := range s.Volumes {
		m := v.Data.Member(d)
		if m != nil && !m.InSync && !v.Data.Unsure {
			continue
		}
		if slices.ContainsFunc(has, func(h raid.Holding) bool {
			if m == nil {
				return h.Vol == v.ID() && h.Start > v.Data.Epoch
			}
			// a disk is started when its epoch is active
			return h.Vol == 0 || (h.Vol == v.ID() && h.Start > v.Data.LastActive)
		}) {
			names = append(names, v.Name)
		}
	}
	return names
}
