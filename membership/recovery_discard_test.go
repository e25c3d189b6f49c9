package membership

import (
	"fmt"
	"slices"
	"testing"

	"clade/raid"
)

// newReunion keeps the original history of a forkedCluster's volume db. Disks 1 and 2 are on its
// side. The histories differ in the volume's version: 100 in the kept one, and 200 in the other.
func newReunion(t *testing.T) *reunion {
	c := newForkedCluster(t)
	side := func(ver uint64, own ...raid.DiskID) *branch {
		b := &branch{state: c.original.stateAt(c.original.Commit - 1).State, own: own,
			found: map[raid.DiskID]map[raid.VolumeID]*FoundVolume{}}
		b.state.Volume(1).Data.Ver = ver
		for i, found := range c.volumes {
			b.found[raid.DiskID(i+1)] = map[raid.VolumeID]*FoundVolume{1: &found}
		}
		return b
	}
	return &reunion{kept: side(100, 1, 2), other: side(200, 3), atFork: &Backup{State: side(0).state}}
}

func TestWhichHistoryAVolumeContinuesWith(t *testing.T) {
	var r *reunion
	var own, theirs *Volume
	written := func() { r.other.found[3][1].LastSeq++ }
	outnumbered := func() { r.kept.own, r.other.own = raid.DiskSet{1}, raid.DiskSet{2, 3} }
	split := func() { r.kept.own = raid.DiskSet{1} }
	unadoptable := func() { theirs.Origin = &Origin{State: Flattening} }
	below := func() { r.kept.found[2][1].LastSeq-- }
	damagedImage := func() { *r.other.found[2][1] = FoundVolume{ID: 1, Damaged: true} }
	laterImage := func(d raid.DiskID, epoch raid.Epoch) {
		r.kept.found[d][1].InSyncList = &raid.InSyncList{Epoch: epoch, No: 1<<32 | 9, In: own.Whole()}
	}
	const (
		keeps    = `100, erases [3], loses ""`
		discards = `100, erases [3], loses "other_writes"`
		adopts   = `200, erases [1], loses ""`
		shares   = `100, erases [], loses ""`
		tooFew   = `100, erases [], loses "data"`
		lost     = `100, erases [2 3], loses "data"`
	)
	for name, c := range map[string]struct {
		want   string
		change func()
	}{
		"nothing was written":      {keeps, func() {}},
		"the other side wrote":     {discards, written},
		"as its floor shows":       {discards, func() { r.other.state.Recoveries.Floors[0].Seq++ }},
		"the fork is not logged":   {discards, func() { r.atFork = nil }},
		"it has no disk":           {discards, func() { r.other.own = nil }},
		"a disk is missing":        {discards, func() { delete(r.other.found, 1) }},
		"a disk is damaged":        {discards, func() { r.other.found[3][1].Damaged = true }},
		"its machines are missing": {discards, func() { r.other.state = &State{} }},
		"it was rewound":           {discards, func() { theirs.Data.ProtectedFrom = 2 }},
		"ours was rewound":         {discards, func() { own.Data.ProtectedFrom = 2 }},
		"both before the fork": {keeps, func() {
			own.Data.ProtectedFrom, theirs.Data.ProtectedFrom = 2, 2
			r.atFork.State.Volume(1).Data.ProtectedFrom = 2
			r.atFork.State.Recoveries.Floors[0].Epoch = 2
		}},
		"just before the fork": {discards, func() { r.atFork.State.Volume(1).Data.ProtectedFrom = 2 }},
		"one of ours is ahead": {`100, erases [1], loses "newer"`, func() {
			r.kept.own, r.other.own = own.Whole(), nil
			laterImage(1, 2)
		}},
		"or used by both sides": {`100, erases [1], loses "other_writes"`, func() {
			r.kept.own, r.other.own = own.Whole(), raid.DiskSet{1}
			laterImage(1, 2)
			r.other.found[1][1].LastSeq++
		}},
		"another serial number": {keeps, func() { written(); theirs.Identity.Serial = "x" }},
		"created later":         {keeps, func() { written(); theirs.CreatedMs++ }},

		"a disk has a later list":  {keeps, func() { below(); r.kept.found[2][1].InSyncList.No = 1<<32 | 1 }},
		"a later Activate vouches": {keeps, func() { below(); r.kept.state.Recoveries.Floors[0].Epoch++ }},
		"a disk without a list":    {shares, func() { r.kept.found[2][1].InSyncList = nil }},
		"a disk that is not used":  {keeps, func() { delete(r.kept.found[2], 1); own.Data.Member(2).Since = 0 }},
		"a disk lacks its epoch":   {shares, func() { own.Data.Member(2).Since = 2 }},
		"a disk has lost it":       {shares, func() { delete(r.kept.found[2], 1) }},

		"images of different times": {tooFew, func() { laterImage(1, 1) }},
		"the other side's is later": {keeps, func() { laterImage(3, 1) }},
		"ours has an unknown epoch": {shares, func() { laterImage(1, 2) }},

		"too few disks":          {adopts, outnumbered},
		"and theirs has changed": {`200, erases [1], loses "replaced"`, func() { outnumbered(); written() }},
		"and ours was rewound": {`200, erases [1], loses "own_writes"`, func() {
			outnumbered()
			own.Data.ProtectedFrom = 2
		}},
		"a clone of theirs": {lost, func() { outnumbered(); unadoptable() }},
		"a clone in both":   {adopts, func() { outnumbered(); unadoptable(); own.Origin = theirs.Origin }},
		"an unknown disk":   {`100, erases [2], loses "data"`, func() { outnumbered(); r.kept.state.Disks[2].ID++ }},
		"an unused one": {adopts, func() {
			outnumbered()
			r.other.state.Disks = append(r.other.state.Disks, Disk{ID: 9})
		}},
		"a replaced disk": {lost, func() { outnumbered(); r.other.state.Disk(3).UUID[5]++ }},
		"that is stale": {adopts, func() {
			outnumbered()
			r.other.state.Disk(1).UUID[5]++
			theirs.Data.Member(1).InSync = false
		}},
		"that has a spare": {`200, erases [1], loses "own_writes"`, func() {
			r.kept.own, r.other.own = nil, theirs.Whole()
			r.other.state.Disk(1).UUID[5]++
			theirs.Data.Member(1).InSync = false
		}},

		"no side has enough":    {shares, split},
		"and a clone of theirs": {shares, func() { split(); unadoptable() }},
		"we were restored":      {`200, erases [], loses ""`, func() { split(); r.keepsRestored = true }},
		"and lack their writes": {`200, erases [], loses "replaced"`, func() {
			split()
			written()
			r.keepsRestored = true
		}},
		"and cannot adopt it":     {lost, func() { split(); unadoptable(); r.keepsRestored = true }},
		"they may have served it": {lost, func() { split(); r.other.found[2][1].Damaged = true }},
		"they have deleted it":    {lost, func() { split(); r.other.state.Volumes = nil }},
		"ours is damaged":         {shares, func() { split(); r.kept.found[2][1].Damaged = true }},
		"two of ours are damaged": {tooFew, func() {
			r.kept.found[1][1].Damaged, r.kept.found[2][1].Damaged = true, true
		}},
		"an image of theirs is damaged":      {shares, func() { split(); damagedImage() }},
		"after an epoch of their own":        {lost, func() { split(); damagedImage(); theirs.Data.LastActive++ }},
		"they served it, and went back":      {lost, func() { split(); theirs.Data.LastActive++ }},
		"or continued the shared epoch":      {lost, func() { split(); theirs.Data.Member(1).InSync = false }},
		"an unlogged fork, our disk in sync": {shares, func() { split(); r.atFork = nil }},
		"an unlogged fork, our disk dropped": {lost, func() {
			split()
			r.atFork, r.other.own = nil, raid.DiskSet{2, 3}
			damagedImage()
			theirs.Data.Member(1).InSync = false
		}},
		"only they have fenced one": {`100, erases [3], loses ""`, func() {
			split()
			r.kept.found[3][1].InSyncList = nil
		}},
		"only they have fenced two": {lost, func() {
			split()
			r.kept.found[2][1].InSyncList, r.kept.found[3][1].InSyncList = nil, nil
		}},
		"ours are outdated": {tooFew, func() {
			r.kept.found[1][1].Fence, r.kept.found[2][1].Fence = 0, 0
		}},
	} {
		r = newReunion(t)
		own, theirs = r.kept.state.Volume(1), r.other.state.Volume(1)
		c.change()
		s, outcomes := r.decide()
		ver := s.Volume(1).Data.Ver
		if got := fmt.Sprintf("%d, erases %d, loses %q", ver, outcomes[0].Erased, outcomes[0].Loss); got != c.want {
			t.Errorf("%s: version %s, want %s", name, got, c.want)
		}
		if (s.Floor(1) == raid.Floor{}) != (ver == 200) {
			t.Errorf("%s: the floor is %+v", name, s.Floor(1))
		}
		if v := s.Volume(1); len(v.GivenUp) > 0 && outcomes[0].Loss != LossData {
			t.Errorf("%s: the disks %v are abandoned", name, v.GivenUp)
		}
		if s.Discarded(3, 2, 1) || s.Discarded(3, 1, 0) {
			t.Errorf("%s: disk 3 deletes another volume, or an empty one", name)
		}
	}
}

func TestAnAdoptedVolumeKeepsTheMembersOfUnknownGroupSnapshots(t *testing.T) {
	take := func(b *branch, nonce byte) SetID {
		id := b.state.Groups.nextSetID(Nonce{nonce}, 0)
		b.state.Groups.putSet(&Set{ID: id, Members: []SetMember{{Vol: 1}}})
		return id
	}
	for _, adopts := range []bool{false, true} {
		r := newReunion(t)
		take(r.kept, 1)
		shared, own, theirs := take(r.other, 1), take(r.kept, 2), take(r.other, 3)
		if adopts {
			r.kept.own, r.other.own = raid.DiskSet{1}, raid.DiskSet{2, 3}
		}
		s, outcomes := r.decide()
		if s.Groups.Orphaned(1, theirs) != adopts || outcomes[0].Adopted != adopts {
			t.Errorf("adopts: %t, detached: %v", adopts, s.Groups.Detached)
		}
		if s.Groups.Orphaned(1, shared) || s.Groups.Orphaned(1, own) {
			t.Errorf("the members of a known set would outlast its deletion: %v", s.Groups.Detached)
		}
	}
}

func TestUnfinishedGroupSnapshotsOfTheOtherHistoryAreKeptToo(t *testing.T) {
	r := newReunion(t)
	r.kept.state.Groups.LastSet = 9
	theirs := &r.other.state.Groups
	next := func() SetID { return theirs.nextSetID(Nonce{1}, 0) }
	taking, detached, undo := next(), next(), next()
	theirs.Taking = []*Set{{ID: taking, Members: []SetMember{{Vol: 1}}}, {ID: next(), Members: []SetMember{{Vol: 2}}}}
	theirs.Detached = []DetachedMember{{detached, 1}, {next(), 2}}
	theirs.put(&Group{ID: 1, Volumes: []raid.VolumeID{1}, Rollback: &Restoration{Undo: &Set{ID: undo}}})
	want := []DetachedMember{{taking, 1}, {detached, 1}, {undo, 1}}
	if got := r.foreignMembers(1); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestAnOutcomeNamesADiscardedGrowth(t *testing.T) {
	for _, c := range []struct {
		own, theirs, after, grown uint64
		adopts                    bool
	}{{1, 1, 1, 0, false}, {2, 1, 2, 0, false}, {1, 2, 1, 2, false}, {2, 1, 1, 2, true}, {1, 2, 2, 0, true}} {
		r := newReunion(t)
		r.kept.state.Volume(1).Data.Size, r.other.state.Volume(1).Data.Size = c.own, c.theirs
		if c.adopts {
			r.kept.own, r.other.own = raid.DiskSet{1}, raid.DiskSet{2, 3}
		}
		if _, outcomes := r.decide(); outcomes[0].SizeBytes != c.after || outcomes[0].GrownBytes != c.grown {
			t.Errorf("%+v: %+v", c, outcomes[0])
		}
	}
}

func TestAnAdoptedVolumeKeepsItsSettingsAndCommonExports(t *testing.T) {
	for _, same := range []bool{false, true} {
		r := newReunion(t)
		own, theirs := r.kept.state.Volume(1), r.other.state.Volume(1)
		theirs.Name, theirs.Access.Restricted, theirs.Exports = "renamed", true, make([]Export, 1)
		if same {
			own.Exports = theirs.Exports
		}
		if w := r.adopted(own); w.Name != "db" || w.Access.Restricted || len(w.Exports) != len(own.Exports) {
			t.Errorf("%+v", w)
		}
	}
}

// A forced volume must not start from such a disk, as it could from a stale one.
func TestALostVolumeForgetsItsStaleDisksOfTheOtherHistory(t *testing.T) {
	r := newReunion(t)
	r.kept.own, r.other.state.Volumes = raid.DiskSet{1}, nil
	*r.kept.state.Volume(1).Data.Member(3) = raid.Member{Disk: 3, Stale: 4}
	s, _ := r.decide()
	if v := s.Volume(1); v.Data.Member(3).Stale != 0 || !slices.Equal(v.GivenUp, raid.DiskSet{2}) {
		t.Errorf("%+v, abandoned: %v", v.Data.Members, v.GivenUp)
	}
}

// Disk 1 is in the original machine, and disk 3 in a restored one.
func TestADiskIsOnTheSideOfItsBackupOrElseItsMachine(t *testing.T) {
	for name, x := range map[string]struct {
		index  uint64 // of the backup, after the fork
		on     byte
		erased raid.DiskSet
	}{
		"the original history": {1, 3, raid.DiskSet{2}},
		"before the fork":      {0, 3, raid.DiskSet{1}},
		"on another disk":      {1, 1, raid.DiskSet{1}},
	} {
		c := newForkedCluster(t)
		sources, f := c.found(0)
		backup := c.original.stateAt(c.original.Commit - 1 + x.index)
		sources = append(sources, Source{Copy: backup, Disk: UUID{0xD, x.on}, Machine: int(x.on - 1)})
		f.Disks = append(f.Disks, FoundDisk{UUID: UUID{0xF}, Volumes: c.volumes[:1]}) // of no history
		chosen, err := KeepHistory(sources, f, FindDivergence(sources, f))
		if err != nil || !slices.Equal(chosen.Outcomes[0].Erased, x.erased) {
			t.Errorf("%s: %+v, %v", name, chosen, err)
		}
	}
}

func TestAHistoryIsKeptWithoutTheOtherOnesMachines(t *testing.T) {
	c := newForkedCluster(t)
	c.logs[0] = nil
	d := FindDivergence(newForkedCluster(t).found(0))
	sources, f := c.found(1)
	sources[0].Divergence = d
	chosen, err := KeepHistory(sources, f, FindDivergence(sources, f))
	if err != nil || chosen.Outcomes[0].Loss != LossOtherWrites {
		t.Errorf("%+v, %v", chosen, err)
	}
	sources[0].Log = nil
	for _, without := range [][]Source{nil, sources} {
		if _, err := KeepHistory(without, f, d); err == nil {
			t.Error("a machine without a state chooses a history")
		}
	}
}

func TestWhatARecoveryLosesWithImages(t *testing.T) {
	var c *forkedCluster
	var s *State
	var db *raid.Volume
	steps := func(n uint64, disks ...int) {
		for _, i := range disks {
			c.volumes[i].InSyncList.No = 1<<32 | n
		}
	}
	discard := func() { s.Recoveries.Discards = withDiscard(nil, db.Disks(), 1, 2) }
	for name, x := range map[string]struct {
		change func()
		want   Loss
	}{
		"no image":          {func() {}, LossNone},
		"one image":         {func() { steps(3, 0, 1) }, LossNone},
		"two images":        {func() { steps(3, 0) }, LossData},
		"of an older epoch": {func() { db.Member(1).Since, db.Member(2).Since = 2, 2 }, LossData},
		"all of one time":   {func() { steps(0, 0, 1, 2) }, LossNewer},
		"discarded":         {discard, LossData},
		"a fork":            {func() { db.Fork.Disk = 1 }, LossNewer},
	} {
		c = newForkedCluster(t)
		s = c.original.committedState().State
		db = s.Volume(1).Data
		steps(1, 0, 1, 2)
		x.change()
		_, f := c.found(0)
		f.Disks = append(f.Disks, FoundDisk{UUID: UUID{0xF}, Volumes: c.volumes[:1]}, FoundDisk{UUID: UUID{0xD, 1}})
		if fate := s.Fates(f)[0]; fate.Loss != x.want {
			t.Errorf("%s: %+v", name, fate)
		}
	}
}

// The first machine has a backup that lags behind the logs, and the last one has lost its log.
func TestTheNewestStateOfAHistoryIsKept(t *testing.T) {
	c := newForkedCluster(t)
	longer := logOf(t, c.original.stateAt(c.original.Commit-1).State, 1, 2, &Barrier{}, &Barrier{})
	c.logs = []*Log{longer, c.restored, longer}
	sources, f := c.found(0)
	sources[0], sources[2] = Source{Copy: longer.stateAt(longer.Commit - 1)}, sources[0]
	chosen, err := KeepHistory(sources, f, FindDivergence(sources, f))
	if err != nil || chosen.Copy.Index != longer.Commit || !slices.Equal(chosen.Outcomes[0].Erased, raid.DiskSet{2}) {
		t.Errorf("%+v, %v", chosen, err)
	}
	if longer.stateAt(1) != nil || longer.stateAt(longer.Commit+1) != nil {
		t.Error("the log has a state beyond its ends")
	}
}

func TestARecoveredClusterDoesNotDivergeFromItsAncestor(t *testing.T) {
	sources, f := newForkedCluster(t).found(0)
	recovered := mustRecover(t, sources[0].Log.committedState().State, f)
	if d := FindDivergence(append(sources, Source{Copy: &Backup{State: recovered}}), f); d != nil {
		t.Errorf("%+v", d)
	}
}

// Both histories may have given the same number to different disks.
func TestADiskWithAnotherUUIDIsForeign(t *testing.T) {
	r := newReunion(t)
	r.other.state.Disk(3).UUID[5]++
	if got := r.other.foreignDisks(r.kept.state); !got.Has(3) {
		t.Errorf("only %v are foreign", got)
	}
}
