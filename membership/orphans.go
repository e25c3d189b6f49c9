package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// A cluster that is founded anew may have made volumes, and grown others, that only missing disks know. When such a disk returns, its shards must not
// pass for those of a new volume or growth, nor for those of a volume that was deleted. So the new cluster leaves out the next ids and generations,
// and remembers them. A disk keeps what it has of them until an operator lets it go (DiskForget).

// Unknown is a range of volume ids that a cluster left out when it was founded anew. A disk that has shards of such a volume keeps them.
type Unknown struct {
	From raid.VolumeID `json:"from"`
	End  raid.VolumeID `json:"end"` // the first id after the range
}

// UnknownGrowth is a range of generations of a volume's shards that a founding left out.
type UnknownGrowth struct {
	From  uint64     `json:"from"`
	End   uint64     `json:"end"`   // the first generation after the range
	Epoch raid.Epoch `json:"epoch"` // the last one that the old state knew. A growth begins an epoch, so a disk that was started in no later one has nothing of it
}

// skippedVolumes is how many ids a founding leaves out: more volumes than a cluster makes while a copy of its state gets old.
const skippedVolumes = 1 << 20

// skipVolumes leaves out the ids of volumes that the old state does not know. Volumes that it lacks, and of which the disks of f have shards, are not
// remembered: the operator has accepted their loss.
func (s *State) skipVolumes(old *State, f *Recovery) {
	for i := range f.Disks {
		for _, x := range f.Disks[i].Volumes {
			if old.DiskUUID(f.Disks[i].UUID) != nil {
				s.NextVolume = max(s.NextVolume, x.ID+1)
			}
		}
	}
	// A cluster may have been founded from the same state before, and lost. It began after the same gap.
	s.NextVolume += skippedVolumes * raid.VolumeID(len(s.Ancestors)-len(old.Ancestors))
	s.Unknown = slices.Clone(old.Unknown)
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
		s.Unknown = append(s.Unknown, Unknown{from, end})
	}
}

// UnknownVolume reports whether a former self of the cluster may have had a volume with that id, of which nothing is known.
func (s *State) UnknownVolume(id raid.VolumeID) bool {
	return slices.ContainsFunc(s.Unknown, func(u Unknown) bool { return u.From <= id && id < u.End })
}

// skipGrowths remembers the generations between those of an old state, with what the disks that are there have, and those of the new cluster.
func (v *Volume) skipGrowths(old *raid.Volume, found raid.Found) {
	known := old.Epoch
	// A later epoch may have become active with the twins in place, and then their disks alone have its writes.
	if old.Full() && !mutated("TWINS_SERVED") {
		known = old.LastActive
	}
	if !mutated("REFOUND_GROWTH") {
		v.Unknown = append(slices.Clip(v.Unknown), UnknownGrowth{From: max(old.Ver, found.Gen) + 1, End: v.Data.Ver + 1, Epoch: known})
	}
}

// Former returns the end of the range of left-out generations in which a disk's newest shards of the volume are; 0: they are in none.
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

// Orphaned reports whether a disk has something of a volume that this cluster may have forgotten when it was founded anew. Nothing is then changed in
// what the disk has of that volume.
func (s *State) Orphaned(d raid.DiskID, h *raid.Holding) bool {
	if row := s.Disk(d); row != nil && row.Forgets != 0 && row.Forgets == row.AttachGen {
		return false
	}
	if h.Vol == 0 { // see Unread
		return len(s.Ancestors) > 0
	}
	v := s.Volume(h.Vol)
	if v == nil {
		return s.UnknownVolume(h.Vol) && h.MiB > 0
	}
	u := v.formerGrowth(h)
	return u != nil && h.Start > u.Epoch || v.Stray(d, h)
}

// Stray reports whether a disk that is not the volume's was written to as one of its disks, before the cluster was founded anew. The state may have
// known that growth as planned, so that its generation is none of those that were left out. This cluster's own disks begin in an epoch that makes
// them members. A disk that was replaced has nothing but what the volume has, and generation 0 is that of no growth, even if all those
// shards have moved since.
func (v *Volume) Stray(d raid.DiskID, h *raid.Holding) bool {
	n := len(v.Unknown)
	if n == 0 || v.Data.Member(d) != nil || h.Start == 0 || h.Gen == 0 || h.Start > v.Data.Epoch || h.Gen >= v.Unknown[n-1].End ||
		mutated("STRAY_GROWTH") {
		return false
	}
	first := slices.IndexFunc(v.Unknown, func(u UnknownGrowth) bool { return h.Gen < u.End })
	if v.Data.Moved != 0 && h.Start <= v.Unknown[first].Epoch { // the old state knew all that the disk has, and it has moved away since
		return false
	}
	return !slices.ContainsFunc(v.Data.Extents, func(x raid.Extent) bool {
		return slices.ContainsFunc(x.Shards, func(p raid.Placement) bool { return p.Gen == h.Gen })
	})
}

// strayed reports whether a disk keeps a growth of a volume that this cluster does not know. Its epochs are those of a former self, so its roster
// tells nothing of this one.
func (s *State) strayed(d raid.DiskID, v *FoundVolume) bool {
	return v.Roster != nil && s.Volume(v.ID) != nil && s.Orphaned(d, &raid.Holding{Vol: v.ID, Gen: v.Gen, Start: v.Roster.Epoch})
}

// OrphanedMiB returns how much room of a disk is taken by something that it keeps, beyond what the state places there: 1 at least.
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

// DiskOrphans says how much room a disk has lost to what it keeps of former volumes and growths. Its node proposes it.
type DiskOrphans struct {
	Disk raid.DiskID `json:"disk"`
	Gen  uint64      `json:"gen"` // its attach generation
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

// DiskForget lets a disk delete what it keeps of former volumes and growths. An operator asks for it.
type DiskForget struct {
	Disk raid.DiskID `json:"disk"`
	Gen  uint64      `json:"gen"` // its attach generation: if it leaves and returns, it may have something else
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
	case s.FeatureLevel < LevelOf(b): // as binaries that do not know the command say
		return nil, fmt.Errorf("%s: %w", b.CommandType(), ErrNotRelease)
	case d == nil:
		return nil, fmt.Errorf("disk %d: %w", id, ErrNotFound)
	case d.AttachGen != gen:
		return nil, fmt.Errorf("disk %d is at attach generation %d, not %d: %w", d.ID, d.AttachGen, gen, ErrTerm)
	}
	return d, nil
}

// Holdings is what a disk has of volumes.
type Holdings []raid.Holding

// Unreadable is what a disk has that cannot be read. No volume has the id 0.
func Unreadable() Holdings { return Holdings{{}} }

// AnyOrphaned reports whether disk d, or one that the cluster does not know (0), has something that Keeps protects.
func (s *State) AnyOrphaned(d raid.DiskID, has Holdings) bool {
	return slices.ContainsFunc(has, func(h raid.Holding) bool { return s.Orphaned(d, &h) })
}

// Somebody may take a disk to another machine, found the cluster anew there with clade recover, and write: for a drill, or because this cluster
// seemed lost. Then the disk comes back. What was written elsewhere must not take the place of what is here. A volume that has been served here
// without the disk is safe: its history says that the other cluster's epochs are void, so the disk is filled anew. One that has not would take the
// disk's roster for the newest one, and go on with the other cluster's writes. So would one that grows onto the disk later, if the other cluster has
// grown it onto that, and has come to later epochs.

// Elsewhere returns the names of the volumes that would go on with what another cluster has written to disk d, which has this of volumes. The disk
// must not be used before they have gone on without it.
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
			return h.Vol == 0 || h.Vol == v.ID() && h.Start > v.Data.LastActive // a disk is started when its epoch is active
		}) {
			names = append(names, v.Name)
		}
	}
	return names
}
