package membership

import (
	"slices"

	"clade/raid"
)

// Discard says that some disks hold another history of some volumes. Epochs and seqs repeat between
// histories, so the data path could not tell. Each disk deletes that data when it is opened.
type Discard struct {
	Disks   raid.DiskSet    `json:"disks"`
	Volumes []raid.VolumeID `json:"volumes"` // sorted
	Below   raid.Epoch      `json:"below"`   // the recovered cluster uses only later epochs

	// Absent lists the Disks that the recovery has not found. The operator has not seen which
	// history they hold, so their data is orphaned: it stays until a DiskForget.
	Absent raid.DiskSet `json:"absent,omitempty"`
}

// unseenEpochs is more than a history can have used on disks that were not found.
const unseenEpochs = 1 << 20

// Discarded reports whether a disk that last knew a volume in the given epoch must not use it.
func (s *State) Discarded(d raid.DiskID, vol raid.VolumeID, epoch raid.Epoch) bool {
	return slices.ContainsFunc(s.Recoveries.Discards, func(x Discard) bool { return x.covers(d, vol, epoch) })
}

// discardedUnseen reports whether a disk's data was discarded while the disk was absent.
func (s *State) discardedUnseen(d raid.DiskID, h *raid.Holding) bool {
	return slices.ContainsFunc(s.Recoveries.Discards, func(x Discard) bool {
		return x.Absent.Has(d) && x.covers(d, h.Vol, h.Start)
	})
}

func (x *Discard) covers(d raid.DiskID, vol raid.VolumeID, epoch raid.Epoch) bool {
	_, listed := slices.BinarySearch(x.Volumes, vol)
	return listed && x.Disks.Has(d) && epoch != 0 && epoch < x.Below
}

// withoutDiscarded returns f as it will be when the disks have deleted their discarded data.
func (f *Recovery) withoutDiscarded(s *State) *Recovery {
	out := *f
	out.Disks = slices.Clone(f.Disks)
	for i := range out.Disks {
		disk := &out.Disks[i]
		if row := s.DiskUUID(disk.UUID); row != nil {
			disk.Volumes = slices.DeleteFunc(slices.Clone(disk.Volumes), func(v FoundVolume) bool {
				return s.Discarded(row.ID, v.ID, v.Fence)
			})
		}
	}
	return &out
}

// Outcome says what a volume loses when one of two histories is kept.
type Outcome struct {
	Volume *Volume
	Loss   Loss
	Erased raid.DiskSet // its disks whose data is not used
	Absent raid.DiskSet // those of them that were not found, and keep the data as orphaned data

	Kept, Other SideWrites
	OtherLoss   Loss // what it would lose if the other history were kept instead

	Adopted bool // it continues with the other history's data

	GrownBytes uint64 // its size in the discarded history, if that is larger; otherwise 0
	SizeBytes  uint64 // its size afterwards
}

// The losses that only an Outcome has. Besides, it may have LossNone, LossNewer or LossData.
const (
	LossOtherWrites Loss = "other_writes" // what the other history has written since the fork
	LossOwnWrites   Loss = "own_writes"   // too few disks have the kept history, so it uses the other
	LossReplaced    Loss = "replaced"     // likewise, but only the other history has changed it
	LossOtherVolume Loss = "other_volume" // only the other history has the volume
	LossUnknown     Loss = "unknown"      // only as OtherLoss: no machine of that history takes part
)

// reunion makes one cluster of the machines of two histories.
type reunion struct {
	kept, other   *branch
	keepsRestored bool
	atFork        *Backup // nil: no log reaches back that far
}

// decide returns the state to recover from, and the outcomes of both histories' volumes.
func (r *reunion) decide() (s *State, outcomes []Outcome) {
	s = r.kept.state.Clone()
	s.FeatureLevel = max(s.FeatureLevel, int(CapHistories)) // older binaries would discard nothing
	below := max(r.kept.lastEpoch(), r.other.lastEpoch()) + unseenEpochs
	var discards []Discard
	for i, v := range s.Volumes {
		from, shared, loss := r.choose(v)
		w := *v
		if from == r.other {
			w = *r.adopted(v)
			s.Recoveries.Floors = s.Recoveries.Floors.without(v.ID())
			s.Groups.Detached = slices.Concat(s.Groups.Detached, r.foreignMembers(v.ID()))
		}
		w.Data = w.Data.Clone()
		w.Data.Epoch = below
		disks := from.foreignDisks(s)
		if shared {
			disks = from.disguisedImages(&w)
		} else if loss != LossData { // the volume may be forced, and must not start from an outdated disk
			disks = disks.Union(w.Data.Disks().Minus(from.current(&w)))
		}
		if len(disks) > 0 {
			discards = withDiscard(discards, disks, v.ID(), below)
		}
		if loss != LossData && r.erasesNewer(from, &w, disks) {
			loss = LossNewer
		}
		outcome := Outcome{Volume: v, Loss: loss, Erased: w.Data.Disks().And(disks), SizeBytes: w.SizeBytes()}
		outcome.Adopted, outcome.Absent = from == r.other, r.absent(outcome.Erased)
		if largest := r.largestSize(v); largest > w.SizeBytes() {
			outcome.GrownBytes = largest
		}
		forgetContents(&w, outcome.Erased, loss == LossData)
		s.Volumes[i] = &w
		outcomes = append(outcomes, outcome)
	}
	for i := range discards {
		discards[i].Absent = r.absent(discards[i].Disks)
	}
	s.Recoveries.Discards = slices.Concat(s.Recoveries.Discards, discards)
	for i := range s.Disks { // all of them confirm their pending shards again
		s.ungrow(s.Disks[i].ID)
	}
	for _, v := range r.other.state.Volumes {
		if r.kept.volume(v) == nil {
			outcomes = append(outcomes, Outcome{Volume: v, Loss: LossOtherVolume})
		}
	}
	s.NextVolume = max(s.NextVolume, r.other.state.NextVolume) // so that disks delete those volumes
	return s, outcomes
}

// absent returns those of the disks that the recovery has not found.
func (r *reunion) absent(disks raid.DiskSet) (out raid.DiskSet) {
	for _, d := range disks {
		if r.kept.found[d] == nil {
			out = append(out, d)
		}
	}
	return out
}

// compare adds to the outcomes what an operator needs in order to choose between the histories.
func (r *reunion) compare(outcomes []Outcome) {
	var instead []Outcome
	if r.other.state.Initialised() {
		reversed := &reunion{kept: r.other, other: r.kept, keepsRestored: !r.keepsRestored, atFork: r.atFork}
		_, instead = reversed.decide()
	}
	for i := range outcomes {
		x := &outcomes[i]
		x.Kept, x.Other = r.compareWrites(x.Volume)
		x.OtherLoss = LossUnknown
		if j := slices.IndexFunc(instead, func(y Outcome) bool { return y.Volume.sameAs(x.Volume) }); j >= 0 {
			x.OtherLoss = instead[j].Loss
		}
	}
}

// choose returns the history whose data a volume continues with. shared says that the restored side
// has never served the volume, so that all its disks have the same history, though not all of it.
func (r *reunion) choose(v *Volume) (from *branch, shared bool, loss Loss) {
	w := r.other.volume(v)
	restored, original := r.other, r.kept
	if r.keepsRestored {
		restored, original = original, restored
	}
	old := restored.volume(v)
	neverServed := w != nil && restored.neverServed(old, r.atFork)
	adoptable := r.adopted(v) != nil
	seqsCompare := w != nil && !lostWrites(v, r.atFork) && !lostWrites(w, r.atFork)
	otherUnchanged := seqsCompare && r.other.unchanged(w, r.atFork)
	switch {
	case r.kept.holds(v, r.kept.own):
		onlyHere := w == nil && r.other.state.Initialised()
		return r.kept, false, lossUnless(onlyHere || otherUnchanged, LossOtherWrites)
	case adoptable && r.other.holds(w, r.other.own):
		if !seqsCompare || !r.kept.unchanged(v, r.atFork) {
			return r.other, false, LossOwnWrites
		}
		return r.other, false, lossUnless(otherUnchanged, LossReplaced)
	case neverServed && (adoptable || original == r.kept):
		if row := original.volume(v); !original.holds(row, row.Whole()) {
			return original, true, LossData
		}
		return original, true, lossUnless(original == r.kept || otherUnchanged, LossReplaced)
	}
	return r.kept, false, LossData
}

// erasesNewer reports whether one of the disks may hold writes of the history from that its
// metadata backup lacks. They may also be the other history's, so the disk cannot be used.
func (r *reunion) erasesNewer(from *branch, v *Volume, disks raid.DiskSet) bool {
	exclusive := from.own.Minus(r.kept.own.And(r.other.own))
	return slices.ContainsFunc(disks.And(exclusive), func(d raid.DiskID) bool { return from.ahead(v, d) })
}

// foreignMembers returns a volume's members of group snapshots that only the other history has. The
// kept history may have used their numbers too, and would take them for deleted.
func (r *reunion) foreignMembers(vol raid.VolumeID) (out []DetachedMember) {
	own, theirs := &r.kept.state.Groups, &r.other.state.Groups
	var ids []SetID
	for _, x := range slices.Concat(theirs.Sets, theirs.Taking) {
		if x.Member(vol) != nil {
			ids = append(ids, x.ID)
		}
	}
	for _, x := range theirs.Detached {
		if x.Vol == vol {
			ids = append(ids, x.Undo)
		}
	}
	if g := theirs.Of(vol); g != nil && g.Rollback != nil {
		ids = append(ids, g.Rollback.Undo.ID)
	}
	for _, id := range ids {
		if !own.Keeps(vol, id.SnapshotID(vol)) && !own.Orphaned(vol, id) {
			out = append(out, DetachedMember{id, vol})
		}
	}
	return out
}

// largestSize returns the size of a volume in the history in which it has grown further.
func (r *reunion) largestSize(v *Volume) uint64 {
	if w := r.other.volume(v); w != nil {
		return max(v.SizeBytes(), w.SizeBytes())
	}
	return v.SizeBytes()
}

func lossUnless(intact bool, loss Loss) Loss {
	if intact {
		return LossNone
	}
	return loss
}

// adopted returns a volume with its kept settings and the other history's data, or nil if that data
// depends on disks or a parent that the kept history lacks.
func (r *reunion) adopted(v *Volume) *Volume {
	theirs := r.other.volume(v)
	if theirs == nil || (theirs.Origin.Pins() && !v.Origin.Pins()) {
		return nil
	}
	for i := range r.other.state.Disks {
		d := &r.other.state.Disks[i]
		own := r.kept.state.Disk(d.ID)
		if theirs.Uses(d.ID) && (own == nil || (own.UUID != d.UUID && theirs.Whole().Has(d.ID))) {
			return nil
		}
	}
	w := *theirs
	w.Slot, w.Name, w.Labels, w.Limit, w.Strictness = v.Slot, v.Name, v.Labels, v.Limit, v.Strictness
	w.Access, w.Control = v.Access, v.Control
	if !slices.Equal(w.Exports, v.Exports) {
		w.Exports = nil
	}
	return &w
}

func (b *branch) lastEpoch() (last raid.Epoch) {
	for _, v := range b.state.Volumes {
		last = max(last, v.Data.Epoch)
	}
	for _, volumes := range b.found {
		for _, v := range volumes {
			last = max(last, v.Fence)
		}
	}
	return last
}

// foreignDisks returns the disks of s that are not known to have this history.
func (b *branch) foreignDisks(s *State) (out raid.DiskSet) {
	for i := range s.Disks {
		if d := &s.Disks[i]; !b.own.Has(d.ID) || b.state.Disk(d.ID).UUID != d.UUID {
			out = append(out, d.ID)
		}
	}
	return out
}

func withDiscard(list []Discard, disks raid.DiskSet, vol raid.VolumeID, below raid.Epoch) []Discard {
	i := slices.IndexFunc(list, func(x Discard) bool { return slices.Equal(x.Disks, disks) })
	if i < 0 {
		return append(list, Discard{Disks: disks, Volumes: []raid.VolumeID{vol}, Below: below})
	}
	list[i].Volumes = append(list[i].Volumes, vol)
	return list
}

// forgetContents treats disks as if they had been replaced with empty ones.
func forgetContents(v *Volume, disks raid.DiskSet, lost bool) {
	for _, d := range disks {
		m := v.Data.Member(d)
		if lost && m.InSync {
			v.GivenUp = v.GivenUp.With(d)
			continue
		}
		*m = raid.Member{Disk: d, Since: m.Since, Came: m.Came}
	}
}
