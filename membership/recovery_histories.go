package membership

import (
	"errors"
	"slices"

	"clade/raid"
)

// A cluster with two histories is recovered from the one that an operator keeps. This file sorts
// machines and disks by history, and recovery_discard.go decides about each volume.

// ErrNoSide says that a machine has neither of the two histories.
var ErrNoSide = errors.New("this machine's state is older than both histories")

// committedSources returns the sources of the newest recovery, each with its committed state in
// Copy. Uncommitted entries may differ within one history.
func committedSources(sources []Source) (out []Source) {
	for _, x := range sources {
		if x.Log != nil {
			x.Copy = x.Log.committedState()
		}
		if x.Copy != nil {
			x.history = x.Copy.State.History()
			out = append(out, x)
		}
	}
	if len(out) > 0 {
		out, _ = newestRecovery(out) // Choose reports the error
	}
	return out
}

func (l *Log) committedState() *Backup {
	return l.stateAt(max(l.Commit, l.Snapshot.GetMetadata().GetIndex()))
}

// stateAt returns the state after the entry at index, or nil if the log cannot tell.
func (l *Log) stateAt(index uint64) *Backup {
	first := l.Snapshot.GetMetadata().GetIndex()
	if index < first || index-first > uint64(len(l.Entries)) {
		return nil
	}
	prefix := &Log{Snapshot: l.Snapshot, Entries: l.Entries[:index-first]}
	state, _ := prefix.finalState(index)
	return state
}

// newestSource returns the matching source with the most commands, or nil.
func newestSource(sources []Source, matches func(*Source) bool) (newest *Source) {
	for i := range sources {
		if x := &sources[i]; matches(x) && (newest == nil || x.Copy.Index > newest.Copy.Index) {
			newest = x
		}
	}
	return newest
}

// FindDivergence returns the evidence that the sources have or know of two histories, or nil.
func FindDivergence(sources []Source, f *Recovery) (d *Divergence) {
	found := committedSources(sources)
	newest := newestSource(found, func(*Source) bool { return true })
	for _, x := range found {
		if x.Divergence != nil {
			d = x.Divergence
			break
		}
		if x.history.Diverges(newest.history) {
			d = NewDivergence(Side{History: x.history}, Side{History: newest.history})
		}
	}
	for _, x := range found {
		// A machine goes by its log, because a reinstalled one may have disks of the other side.
		contradicts := func(y Source) bool {
			return y.Log != nil && y.Machine == x.Machine && y.history.Diverges(x.history)
		}
		if d != nil && !slices.ContainsFunc(found, contradicts) {
			d = d.With(x.history, f.Nodes[x.Machine].Name)
		}
	}
	return d
}

// KeepHistory is Choose for a cluster with two histories. It keeps that of the first source on the
// first machine of f that belongs to either history. Disks take precedence: a reinstalled machine
// may have joined the other history.
func KeepHistory(sources []Source, f *Recovery, d *Divergence) (*Chosen, error) {
	found := committedSources(sources)
	for i := range found {
		found[i].history = d.judged(found[i].history)
	}
	decides := func(x Source) bool {
		return x.Machine == 0 && (x.history.Diverges(d.Original.History) || x.history.Diverges(d.Restored.History))
	}
	first := slices.IndexFunc(found, func(x Source) bool { return x.Disk != UUID{} && decides(x) })
	if first < 0 {
		first = slices.IndexFunc(found, decides)
	}
	if first < 0 {
		return nil, ErrNoSide
	}
	own := found[first].history
	restored := own.Diverges(d.Original.History)
	kept := newestSource(found, func(x *Source) bool { return !x.history.Diverges(own) })
	other := newestSource(found, func(x *Source) bool { return x.history.Diverges(kept.history) })

	fork := d.Fork().After
	r := &reunion{keepsRestored: restored, kept: branchOf(kept, found, f, fork), other: branchOf(other, found, f, fork)}
	for _, x := range found {
		// Nodes that were restored with their memory apply a few commands before their first mark.
		// The original side's commands at those indexes may have raised floors.
		restoredLog := x.Log != nil && !x.history.Diverges(d.Restored.History)
		if restoredLog && r.atFork == nil {
			r.atFork = x.Log.stateAt(fork)
		}
	}
	c := &Chosen{Copy: new(*kept.Copy), Where: kept.Where, Why: "the newest of this machine's history"}
	c.Copy.State, c.Outcomes = r.decide()
	r.compare(c.Outcomes)
	c.Restored = restored
	return c, nil
}

// branch is what was found of one history.
type branch struct {
	state *State // empty if none of its machines takes part
	found map[raid.DiskID]map[raid.VolumeID]*FoundVolume
	own   raid.DiskSet // the disks that were found, and that no other history has used
}

func branchOf(head *Source, sources []Source, f *Recovery, fork uint64) *branch {
	b := &branch{state: &State{}, found: map[raid.DiskID]map[raid.VolumeID]*FoundVolume{}}
	if head != nil {
		b.state = head.Copy.State
	}
	for _, disk := range f.withoutDiscarded(b.state).Disks {
		row := b.state.DiskUUID(disk.UUID)
		if row == nil {
			continue
		}
		b.found[row.ID] = map[raid.VolumeID]*FoundVolume{}
		for _, v := range disk.Volumes {
			b.found[row.ID][v.ID] = &v
		}
		user := newestSource(sources, func(x *Source) bool {
			return x.Disk == disk.UUID && x.Copy.State.Applied > fork
		})
		if user == nil { // a metadata backup lags behind the data
			user = newestSource(sources, func(x *Source) bool { return x.Machine == disk.Node })
		}
		if user == nil || !user.history.Diverges(head.history) {
			b.own = b.own.With(row.ID)
		}
	}
	return b
}

// volume returns this history's row of a volume, or nil. Ids repeat after the fork.
func (b *branch) volume(v *Volume) *Volume {
	w := b.state.Volume(v.ID())
	if w == nil || !w.sameAs(v) {
		return nil
	}
	return w
}

func (v *Volume) sameAs(w *Volume) bool {
	return v.ID() == w.ID() && v.Identity.Serial == w.Identity.Serial && v.CreatedMs == w.CreatedMs
}

// holds reports whether the given disks can serve a volume as this history has left it.
func (b *branch) holds(v *Volume, disks raid.DiskSet) bool {
	return v.Data.EveryExtentKeeps(b.current(v).And(disks))
}

// current returns the in-sync disks of a volume whose contents do not contradict this history.
func (b *branch) current(v *Volume) raid.DiskSet {
	floor, newest := b.state.Floor(v.ID()), b.newestList(v)
	outdated := func(d raid.DiskID) bool {
		x, since := b.found[d][v.ID()], v.Data.Member(d).Since
		if x == nil {
			return since != 0
		}
		report := &raid.Report{Start: x.started(), EndSeq: x.LastSeq, InSyncList: x.InSyncList}
		behind := floor.Above(v.Data, d, report) || newest.RevealsImage(d, x.started(), x.InSyncList)
		return x.Damaged || x.Fence < since || behind || b.ahead(v, d)
	}
	return slices.DeleteFunc(v.Whole().Minus(b.disguisedImages(v)), outdated)
}

// ahead reports whether a disk has started an epoch of a volume that this history's state lacks.
func (b *branch) ahead(v *Volume, d raid.DiskID) bool {
	x := b.found[d][v.ID()]
	return x != nil && x.started() > v.Data.LastActive
}

// disguisedImages returns the disks of the other history that have not started their last epoch in
// this one. A takeover recognizes such an image by its fence, but the other history may have raised
// the fence, because it reuses the numbers of epochs.
func (b *branch) disguisedImages(v *Volume) (out raid.DiskSet) {
	for _, m := range v.Data.Members {
		x := b.found[m.Disk][v.ID()]
		if x != nil && !x.Damaged && !b.own.Has(m.Disk) && x.started() < m.Since {
			out = out.With(m.Disk)
		}
	}
	return out
}

// newestList returns the newest in-sync list of a volume on this history's own disks, or nil.
func (b *branch) newestList(v *Volume) (newest *raid.InSyncList) {
	for _, d := range v.Whole().And(b.own) {
		x := b.found[d][v.ID()]
		if x != nil && x.started() <= v.Data.LastActive && x.InSyncList.Compare(newest) > 0 {
			newest = x.InSyncList
		}
	}
	return newest
}

// complete reports whether all in-sync disks of a volume were found undamaged, on either side.
func (b *branch) complete(v *Volume) bool {
	return !slices.ContainsFunc(v.Whole(), func(d raid.DiskID) bool {
		x := b.found[d][v.ID()]
		return x == nil || x.Damaged
	})
}

// volumeAt returns a volume's data as of the fork, or nil if that is unknown.
func volumeAt(fork *Backup, v *Volume) *raid.Volume {
	if fork == nil || fork.State.Volume(v.ID()) == nil {
		return nil
	}
	return fork.State.Volume(v.ID()).Data
}

// neverServed reports whether this history has always had too few current disks to serve a volume.
// A missing or damaged disk may have been current. But a takeover also marks an image as damaged
// if the image predates the last epoch that both histories share.
func (b *branch) neverServed(v *Volume, atFork *Backup) bool {
	unknown := func(d raid.DiskID) bool {
		x := b.found[d][v.ID()]
		return x == nil || (x.Damaged && x.started() >= v.Data.LastActive)
	}
	return b.inactive(v, atFork) && !slices.ContainsFunc(v.Whole(), unknown) && !b.holds(v, b.own)
}

// inactive reports whether this history's metadata shows no active owner of a volume since the
// fork. The disks alone cannot prove that, because they may have been restored again.
func (b *branch) inactive(v *Volume, atFork *Backup) bool {
	shared := volumeAt(atFork, v)
	if shared == nil { // an active owner would have dropped the other history's disks
		return !v.Whole().SubsetOf(b.own)
	}
	return shared.LastActive == v.Data.LastActive && shared.InSync().SubsetOf(v.Data.InSync())
}

// unchanged reports whether this history has certainly not written to a volume since the fork.
func (b *branch) unchanged(v *Volume, atFork *Backup) bool {
	if v == nil || volumeAt(atFork, v) == nil {
		return false
	}
	floor := atFork.State.Floor(v.ID())
	if floor.Epoch < volumeAt(atFork, v).ProtectedFrom { // a rewind has made its seq available again
		floor = raid.Floor{}
	}
	shared, witnesses := floor.Seq, v.Whole().And(b.own)
	return b.complete(v) && len(witnesses) > 0 && b.state.Floor(v.ID()).Seq <= shared &&
		!slices.ContainsFunc(witnesses, func(d raid.DiskID) bool { return b.found[d][v.ID()].LastSeq > shared })
}

// lostWrites reports whether an operator has accepted a loss of a volume's writes since the fork.
// That history may then lack writes from before the fork, and have used their seqs again.
func lostWrites(v *Volume, atFork *Backup) bool {
	shared := volumeAt(atFork, v)
	return shared != nil && v.Data.ProtectedFrom > max(shared.ProtectedFrom, shared.LastActive, 1)
}
