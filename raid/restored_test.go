package raid

import (
	"errors"
	"slices"
	"testing"
)

// listAt returns an in-sync list that has taken some steps.
func listAt(epoch Epoch, steps uint64, in ...DiskID) *InSyncList {
	return &InSyncList{Epoch: epoch, No: 2<<32 | steps, In: in}
}

func TestWhichDisksAreBelowAFloor(t *testing.T) {
	var v *Volume
	var f Floor
	var r Report
	for name, c := range map[string]struct {
		change func()
		below  bool
	}{
		"an image":                   {func() {}, true},
		"a lost write cache":         {func() { r.InSyncList = listAt(4, 6, 1) }, false},
		"it knows the commit":        {func() { r.Commit = 20 }, false},
		"it has the batch":           {func() { r.EndSeq = 20 }, false},
		"and no list":                {func() { r.EndSeq, r.InSyncList = 20, nil }, false},
		"during its resync":          {func() { r.EndSeq, r.InSyncList.In = 20, DiskSet{2} }, true},
		"during a migration":         {func() { r.EndSeq, v.Dests = 20, []DestShard{{}} }, true},
		"of an earlier epoch":        {func() { r.EndSeq, r.Start = 20, 3 }, true},
		"a stale disk":               {func() { v.Members[0].InSync = false }, false},
		"a later Activate vouches":   {func() { v.Members[0].Since = 5 }, false},
		"a disk of another volume":   {func() { v.Members = v.Members[1:] }, false},
		"a floor without a step":     {func() { f.Steps, r.Start = 0, 3 }, false},
		"a floor of an older epoch":  {func() { f.Epoch, r.Start = 3, 2 }, false},
		"a list of a previous epoch": {func() { r.InSyncList = listAt(3, 9, 1) }, true},
	} {
		v, f, r = mirror(), Floor{Epoch: 4, Steps: 6, Seq: 20}, Report{Start: 4, InSyncList: listAt(4, 5, 1)}
		if c.change(); f.Above(v, 1, &r) != c.below {
			t.Errorf("%s: below the floor: %v", name, !c.below)
		}
	}
}

func TestAFloorOnlyRaisesTheWatermarksOfAbsentDisks(t *testing.T) {
	floor, raised := Floor{Epoch: 4, Steps: 6, AtMs: 77}, Watermark{Epoch: 4, Steps: 6}
	for had, want := range map[Watermark]Watermark{
		{Epoch: 3, Steps: 9}: raised,
		{Epoch: 4, Steps: 5}: raised,
		{Epoch: 4, Steps: 7}: {Epoch: 4, Steps: 7},
		{Epoch: 5, Steps: 1}: {Epoch: 5, Steps: 1},
	} {
		before, after := mirror(), mirror()
		after.Members[1] = Member{Disk: 2, Watermark: had}
		floor.MarkAbsent(before, after)
		before.Members[1] = Member{Disk: 2, Watermark: want, FloorMs: 77}
		if !slices.Equal(after.Members, before.Members) {
			t.Errorf("had %+v: %+v", had, after.Members)
		}
	}
}

func TestADiskRemembersALostFenceUnlessAFloorDoes(t *testing.T) {
	for epoch, want := range map[Epoch]Epoch{3: 4, 4: 0} {
		if got := (Floor{Epoch: epoch, Steps: 1}).FenceSince(mirror().Member(1)); got != want {
			t.Errorf("with a floor of epoch %d, the disk needs fence %d", epoch, got)
		}
	}
}

// cutShort returns a mirror whose epoch 2 has ended at batch 7 without disk 3, which knows of 9.
func cutShort() (*Volume, Fork) {
	v := mirror()
	v.Forced, v.Members[2].Since = false, 2
	v.Hist = []HistRange{{1, 1, 5}, {2, 3, 7}}
	return v, Fork{Disk: 3, Epoch: 2, Commit: 9}
}

func TestWhichCommitsAreProtected(t *testing.T) {
	var v *Volume
	var f Fork
	var list *InSyncList
	recorded := func(change func()) func() { return func() { v.ProtectedFrom = 2; change() } }
	emptied := func() { v.Members[2].Stale = 0 }
	for name, c := range map[string]struct {
		change    func()
		protected bool
	}{
		"beyond the end":          {recorded(emptied), true},
		"up to the end":           {recorded(func() { f.Commit = 7 }), false},
		"in the present epoch":    {recorded(func() { f.Epoch, v.Members[2].Since = 4, 4 }), false},
		"before an accepted loss": {recorded(func() { f.Epoch = 1 }), false},
		"in a void epoch":         {recorded(func() { v.Hist[1].End = 0 }), true},
		"in a drill's epoch":      {recorded(func() { v.Hist[1].End, f.Epoch = 0, 3 }), false},
		"started while stale":     {recorded(func() { f.Epoch = 3 }), true},
		"in a forgotten epoch":    {recorded(func() { list = &InSyncList{Epoch: 3, In: DiskSet{3}, No: 1} }), false},
		"of a previous member": {recorded(func() {
			v.Members, list = v.Members[:2], &InSyncList{Epoch: 2, In: DiskSet{3}, No: 1}
		}), true},
		"of a previous member, while unsure": {recorded(func() {
			v.Members, v.Unsure = v.Members[:2], true
		}), true},
		"during a recovery":  {recorded(func() { v.Unsure = true }), false},
		"a forced recovery":  {recorded(func() { v.Forced = true }), false},
		"during a force":     {recorded(func() { v.GoneForGood = DiskSet{3} }), false},
		"during a rewind":    {recorded(func() { v.RewindTo = DiskSet{1} }), false},
		"that ends the fork": {recorded(func() { v.RewindTo, v.Fork = DiskSet{3}, f }), true},

		"below level 15":   {func() {}, true},
		"an in-sync disk":  {func() { v.Members[2].InSync = true }, false},
		"after a force":    {func() { v.ForcedIn = 3 }, false},
		"after a recovery": {func() { v.LastActive += skippedEpochs }, false},
		"an emptied disk":  {emptied, false},
		"a void epoch":     {func() { v.Hist[1].End = 0 }, false},
		"an empty image":   {func() { emptied(); v.Hist = []HistRange{{1, 3, 0}} }, true},
		"a written image":  {func() { emptied(); v.Hist = []HistRange{{1, 3, 7}} }, false},
		"written later":    {func() { emptied(); v.Hist[0].End = 0 }, false},
	} {
		v, f = cutShort()
		list = nil
		if c.change(); v.Protection(3).Covers(f, list) != c.protected {
			t.Errorf("%s: protected: %v", name, !c.protected)
		}
	}
}

func TestWhereProtectionBeginsAfterAnActivate(t *testing.T) {
	for _, c := range []struct {
		was, skipped, want Epoch
		unsure             bool
	}{
		{was: 0, want: 2},
		{was: 1, want: 1},
		{was: 1, want: 1, unsure: true}, // an image contradicts Raft
		{was: 1, want: 1, skipped: skippedEpochs},
		{was: 1, want: 4 + skippedEpochs, skipped: skippedEpochs, unsure: true}, // a recovery
	} {
		before, _ := cutShort()
		before.ProtectedFrom, before.LastActive = c.was, 3
		before.Epoch += c.skipped
		v := before.Clone()
		before.Unsure = c.unsure
		if v.Protect(before); v.ProtectedFrom != c.want {
			t.Errorf("%+v: from epoch %d", c, v.ProtectedFrom)
		}
	}
}

// A cancelled rewind skips as many epochs as a recovery.
func TestOnlyARecoveryAcceptsALossAfterACancelledRewind(t *testing.T) {
	v, _ := cutShort()
	v.ProtectedFrom, v.Active, v.Epoch = 1, false, v.RewindEpoch()
	v, err := v.Apply(VolumeCommand{Kind: CmdUnsure, Epoch: v.Epoch, Ver: v.Ver, Contradicted: true})
	if err != nil {
		t.Fatal(err)
	}
	if v.acceptsLoss() || !v.Refound(Found{}).acceptsLoss() {
		t.Errorf("a disk's contradiction accepts a loss: %t, or a recovery does not", v.acceptsLoss())
	}
}

func TestOnlyADamagedDiskThatIsNotInSyncAwaitsItsWipe(t *testing.T) {
	for list, want := range map[*InSyncList]bool{
		nil: false, listAt(4, 0, 1): false, listAt(3, 0, 1): true, listAt(4, 0, 2): true,
	} {
		if AwaitsWipe(1, 4, true, list) != want || AwaitsWipe(1, 4, false, list) {
			t.Errorf("with the list %+v", list)
		}
	}
}

func TestACommitIsDiscardedOnlyBeyondARecordedEnd(t *testing.T) {
	hist := []HistRange{{1, 1, 7}, {2, 2, 0}, {3, 3, 9}}
	for epoch, want := range map[Epoch]bool{1: true, 2: false, 3: false, 4: false} {
		if Discarded(hist, epoch, 9) != want {
			t.Errorf("epoch %d: discarded: %v", epoch, !want)
		}
	}
}

func TestTheOriginalSideHasNotEndedItsLastEpoch(t *testing.T) {
	for epoch, want := range map[Epoch][]HistRange{1: nil, 2: {{1, 1, 5}}, 3: {{1, 1, 5}, {2, 2, 7}}} {
		v, _ := cutShort()
		v.Fork.Epoch = epoch
		if got := v.OriginalSide().Hist; !slices.Equal(got, want) {
			t.Errorf("after a fork in epoch %d: %v", epoch, got)
		}
	}
}

func TestWhichSideAnOperatorMayKeep(t *testing.T) {
	for _, c := range []struct {
		forked, active bool
		to             DiskSet
		want           error
	}{
		{true, true, nil, nil}, {true, true, DiskSet{3}, nil}, {true, false, DiskSet{4}, ErrSet},
		{false, true, DiskSet{1}, ErrActive}, {false, false, DiskSet{1}, nil},
		{false, false, DiskSet{3}, ErrSet}, {false, false, nil, ErrTooFew},
	} {
		v, fork := cutShort()
		if v.Active, v.Members[2].Stale = c.active, 0; c.forked {
			v.Fork = fork
		}
		n, err := v.KeepSide(c.to)
		if !errors.Is(err, c.want) || (err == nil && n.Forked() != (c.forked && c.to != nil)) {
			t.Errorf("%+v: %+v, %v", c, n, err)
		}
	}
}

func TestAReleaseRequestsARewindOnlyForTheForkThatItsOwnerSaw(t *testing.T) {
	forked, fork := cutShort()
	forked.Fork, forked.RewindTo = fork, DiskSet{1}
	resolved, _ := cutShort()
	for _, c := range []struct {
		v        *Volume
		ver      uint64
		to, want DiskSet
	}{{forked, 9, DiskSet{3}, DiskSet{3}}, {forked, 8, DiskSet{3}, DiskSet{1}}, {forked, 9, nil, DiskSet{1}},
		{resolved, 9, DiskSet{3}, nil}} {
		n, err := c.v.Apply(VolumeCommand{Kind: CmdRelease, Epoch: 4, Ver: c.ver, RewindTo: c.to})
		if err != nil || !slices.Equal(n.RewindTo, c.want) {
			t.Errorf("%+v: %+v, %v", c, n, err)
		}
	}
}

func TestWhichReportsShowThatAStaleDiskWasRestored(t *testing.T) {
	mark := Watermark{Seq: 14, Epoch: 5, Steps: 6}
	dropWith := func(w Watermark) step {
		return propose(VolumeCommand{Kind: CmdStale, Disk: 3, S: 15, Watermarks: map[DiskID]Watermark{3: w}})
	}
	for name, c := range map[string]struct {
		steps    steps
		report   Report
		restored bool
	}{
		"as it was dropped":       {steps{dropWith(mark)}, Report{EndSeq: 14, InSyncList: listAt(5, 6)}, false},
		"it lacks a batch":        {steps{dropWith(mark)}, Report{EndSeq: 13, InSyncList: listAt(5, 6)}, true},
		"it lacks a step":         {steps{dropWith(mark)}, Report{EndSeq: 14, InSyncList: listAt(5, 5)}, true},
		"a later epoch's list":    {steps{dropWith(mark)}, Report{EndSeq: 14, InSyncList: listAt(6, 1)}, false},
		"it never stored a list":  {steps{dropWith(Watermark{Seq: 14})}, Report{EndSeq: 14}, false},
		"it is resynced entirely": {steps{dropWith(mark), damage(3)}, Report{}, false},
	} {
		expect(t, name, c.steps.on(t, twoPlusOne()).Member(3).Restored(&c.report), c.restored)
	}
	expect(t, "a disk of another volume", twoPlusOne().Member(9).Restored(&Report{}), false)
}
