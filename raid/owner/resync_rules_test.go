package owner

import (
	"slices"
	"testing"

	"clade/raid"
)

// rejoining returns an active owner whose disk 3 is stale, and has just returned.
func rejoining() (*Owner, *disk) {
	v, _, _ := threeDisks(2)
	v.Epoch, v.Active = 1, true
	v.Members[2] = raid.Member{Disk: 3, Stale: 5}
	o := New(Config{}, v, second)
	o.KeepInSyncLists(second)
	o.state, o.commit, o.next = raid.OwnerActive, 9, 10
	o.fence.choice = &choice{}
	o.lists.first(v, v.InSync())
	for _, x := range o.disks {
		x.link = diskLink{up: true, started: true}
		x.inW, x.chain.known = x.inSync, true
		x.list = listDelivery{named: x.inSync, sentNo: 1, storedNo: 1}
	}
	return o, o.disks[2]
}

func (o *Owner) storeLists() {
	o.sendInSyncList()
	for _, x := range o.disks {
		x.list.stored()
	}
}

func TestWhenAResyncBegins(t *testing.T) {
	for name, prevent := range map[string]func(*Owner, *disk){
		"":                   func(*Owner, *disk) {},
		"during a handoff":   func(o *Owner, _ *disk) { o.release.on = true },
		"after two stops":    func(o *Owner, _ *disk) { o.guard.Earlier = append(o.guard.Earlier, nil, nil) },
		"before its Start":   func(_ *Owner, x *disk) { x.link.started = false },
		"during a backoff":   func(o *Owner, x *disk) { x.away.rejoinNs = o.now + 1 },
		"without sources":    func(o *Owner, _ *disk) { o.suspendedNs = 1 },
		"before Raft drops":  func(_ *Owner, x *disk) { x.inSync = true },
		"while it commits":   func(_ *Owner, x *disk) { x.inW = true },
		"while it is joined": func(_ *Owner, x *disk) { x.inJ = true },
	} {
		o, x := rejoining()
		prevent(o, x)
		if o.resyncStep(); (len(o.joins) == 1) != (name == "") {
			t.Errorf("%q: %d resyncs", name, len(o.joins))
		}
	}
}

func TestWhenAResyncedDiskIsProposedAsInSync(t *testing.T) {
	unacknowledged := func(seq raid.Seq) func(*Owner, *disk) {
		p := &prepare{rec: raid.Record{Seq: seq}}
		return func(_ *Owner, x *disk) { x.chain.sent = []sentRecord{{prepare: p}} }
	}
	for name, prevent := range map[string]func(*Owner, *disk){
		"":                          unacknowledged(10),
		"lacks a committed batch":   unacknowledged(9),
		"is being dropped":          func(_ *Owner, x *disk) { x.away.drop = dropDamaged },
		"has lost its stream":       func(_ *Owner, x *disk) { x.link.started, x.list.storedNo = false, 2 },
		"another has not started":   func(o *Owner, _ *disk) { o.disks[0].chain.known = false },
		"a migration copies again":  func(o *Owner, _ *disk) { o.migration, o.v.Copied = &migrator{}, 1 },
		"another lacks the list":    func(o *Owner, _ *disk) { o.disks[0].link.started = false },
		"a predecessor looks alike": func(o *Owner, _ *disk) { o.lists.outdate() },
	} {
		o, x := rejoining()
		x.inW = true
		prevent(o, x)
		o.proposeInSync(x)
		o.storeLists()
		if o.proposeInSync(x); o.proposal.pending != (name == "") {
			t.Errorf("%q: proposed: %v", name, o.proposal.pending)
		}
	}
}

// Otherwise a lost disk with the same number could pass for the empty one.
func TestAnEmptyDiskIsNamedOnlyAfterTwoStoredSteps(t *testing.T) {
	o, x := rejoining()
	o.v.Member(3).Stale = 0
	o.resyncStep()
	for step := range 2 {
		if !o.lists.stepIfDue(o.disks, &o.progress) || o.lists.stepIfDue(o.disks, &o.progress) {
			t.Fatalf("step %d is missing, or the next does not wait for the disks", step)
		}
		if o.lists.mayName(x, o.disks) {
			t.Fatalf("the disk is named before step %d is stored", step)
		}
		o.storeLists()
	}
	if o.KeepInSyncLists(second); !o.lists.mayName(x, o.disks) {
		t.Error("the disk is never named")
	}
}

func TestOnlyTheAnswerToTheLastFillEndsAResync(t *testing.T) {
	o, x := rejoining()
	o.resyncStep()
	j := o.joins[0]
	j.step, j.id = joinWiping, o.newID()
	earlier := &raid.DiskReply{ID: j.id}
	o.filledReply(x, earlier)
	o.lastFill(j)
	if o.filledReply(x, earlier); x.inW {
		t.Fatal("an earlier answer has ended the resync")
	}
	if o.filledReply(x, &raid.DiskReply{ID: j.id}); !x.inW {
		t.Error("the resync does not end")
	}
}

// A resync keeps these blocks if their sources are unreadable, so each of them must be current.
func TestWhichBlocksAWriteBringsToAJoiningDisk(t *testing.T) {
	data := make([]byte, raid.BlockBytes)
	for name, c := range map[string]struct {
		parity        []byte
		joined, wants bool
	}{
		"its own block":    {data, true, true},
		"before it joined": {data, false, false},
		"another's block":  {nil, true, false},
		"a lost parity":    {noParity, true, false},
	} {
		o, x := rejoining()
		x.inJ = c.joined
		j := newJoin(x, 5)
		joins{j}.touched(&batchRow{row: &row{}, fresh: [][]byte{data, nil, c.parity}}, 10, &o.shards)
		if got := j.touched[raid.RegionKey{}]; got.written.has(0) != c.wants || got.last != 10 {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAResyncCopiesWhatItCannotProveUnchanged(t *testing.T) {
	for name, c := range map[string]struct {
		sources, doubted raid.DiskSet
		copies           int
	}{
		"all sources":      {sources: raid.DiskSet{1, 2}},
		"one data disk":    {sources: raid.DiskSet{2}, copies: 1},
		"a doubted source": {raid.DiskSet{1, 2}, raid.DiskSet{1}, 1},
	} {
		_, l, at := threeDisks(1)
		j := newJoin(l[2], 5)
		j.asked = map[uint64]regionsAsk{1: j.askHeld(0)[0]}
		j.answered(&raid.DiskReply{ID: 1, Regions: []raid.Seq{8, 8}}, 0) // of another shard
		j.enter(10)
		for _, x := range l {
			x.inSync = c.sources.Has(x.id)
		}
		asks, _ := j.askChanged(9, 0, &at)
		for _, a := range asks {
			j.plan(at.geo, c.doubted, 9) // too early
			j.asked[1] = a
			j.answered(&raid.DiskReply{ID: 1, Regions: []raid.Seq{5}}, 0)
		}
		if j.plan(at.geo, c.doubted, 9); j.total != c.copies {
			t.Errorf("%s: %d regions are copied", name, j.total)
		}
	}
}

func TestWhichSourcesAreDoubtedAfterAForce(t *testing.T) {
	v, _, _ := threeDisks(1)
	v.Epoch = 3
	v.Member(3).Since = 1
	for forcedIn, want := range map[raid.Epoch]raid.DiskSet{1: nil, 2: {1, 2, 3}, 3: {2, 3}} {
		v.ForcedIn = forcedIn
		if got := doubted(v, 3, raid.DiskSet{1}); !slices.Equal(got, want) {
			t.Errorf("forced in epoch %d: %v, want %v", forcedIn, got, want)
		}
	}
}

func TestAResyncEndsOnlyWhenWrongParitiesAreMarked(t *testing.T) {
	for _, fails := range []bool{false, true} {
		o, x := rejoining()
		o.resyncStep()
		j := o.joins.of(x)
		j.step, j.againNs, j.parities.marking = joinCopying, 0, 1
		if o.resyncStep(); j.step != joinCopying {
			t.Fatal("the resync ends before the answer")
		}
		j.parities.marking, j.inFlight = 0, 1
		if o.resyncStep(); j.step != joinCopying {
			t.Fatal("the resync ends before its last copy")
		}
		j.inFlight, j.parities.markFailed = 0, fails
		if o.resyncStep(); (j.step == joinClosing) == fails {
			t.Errorf("marking fails: %v, step %d", fails, j.step)
		}
	}
}

func TestARefusedCopyIsRepeatedOnlyIfItWasPartial(t *testing.T) {
	j := newJoin(&disk{}, 5)
	if j.refused(&fillJob{}, second) || j.todo.len > 0 {
		t.Error("the copy of a whole region is repeated")
	}
}

func TestListsRecordThePlacementAndStepOnlyAfterWrites(t *testing.T) {
	o, _ := rejoining()
	o.lists = inSyncLists{}
	o.KeepInSyncLists(second)
	if l := o.lists.current; l.Places != o.v.Places() || !slices.Equal(l.In, raid.DiskSet{1, 2}) {
		t.Errorf("the first list is %+v", l)
	}
	for _, want := range []bool{false, true, false} { // the step waits for the next beat
		o.storeLists()
		o.now += stepEveryNs
		if o.lists.stepIfDue(o.disks, &o.progress) != want {
			t.Errorf("the list takes a step: %v", !want)
		}
	}
}

// A disk that was dropped may still receive the batch, which must then have its original contents.
func TestACommitReusesOnlyMemoryThatNoDiskNeeds(t *testing.T) {
	for _, late := range []raid.DiskID{0, 1, 3} {
		o, dest := rejoining()
		o.shards.destinations = []*destination{{x: dest}, nil, nil}
		for _, x := range o.disks {
			if x.id != late {
				x.chain.acked = 10
			}
		}
		r := o.cache.get(raid.RowKey{})
		r.pendSeq, r.pend[0] = 10, make([]byte, raid.BlockBytes)
		o.locks.prepared(r.key.Region())
		b := &batch{seq: 10, disks: o.disks, headers: make([]raid.ReqHeader, 1),
			rows: []batchRow{{row: r, fresh: slices.Clone(r.pend)}}}
		o.committed(b)
		if free := late == 0; r.ours.Has(0) != free || (b.headers != nil) != free || r.pend[0] != nil {
			t.Errorf("disk %d is late: reuses blocks %b and headers %v", late, r.ours, b.headers)
		}
	}
}

// A disk accepts a commit point only if it holds this batch.
func TestACommitIsTiedToTheLastBatchThatADiskWasSent(t *testing.T) {
	o, joining := rejoining()
	o.disks[1].inW = false
	joining.inJ, joining.chain.from = true, 11
	for _, want := range [][]raid.Seq{{10, 0, 0}, {11, 0, 11}} {
		o.committed(&batch{seq: o.commit + 1, disks: o.disks})
		for i, x := range o.disks {
			if x.chain.touch != want[i] {
				t.Errorf("after batch %d, disk %d must hold batch %d", o.commit, x.id, x.chain.touch)
			}
		}
	}
}

func TestAResyncIsAbortedIfASourceOmitsRegions(t *testing.T) {
	for name, c := range map[string]struct {
		extent  uint32
		regions int
	}{"": {0, 2}, "too few": {0, 1}, "another extent": {1, 2}} {
		o, x := rejoining()
		o.resyncStep()
		j := o.joins[0]
		o.regionsReply(x, &raid.DiskReply{ID: o.lastID}) // an old release knows of no earlier resync
		o.resyncStep()
		o.regionsReply(j.asked[o.lastID].x,
			&raid.DiskReply{ID: o.lastID, Extent: c.extent, Regions: make([]raid.Seq, c.regions)})
		if (o.joins.of(x) == j) != (name == "") {
			t.Errorf("%q: %d resyncs", name, len(o.joins))
		}
	}
}

func TestUnansweredQuestionsOfAResyncAreRepeated(t *testing.T) {
	o, x := rejoining()
	o.resyncStep()
	for _, questions := range []int{1, 2} { // to the disk itself, and to its sources
		for _, ns := range []int64{heldAgainNs - 1, 1} {
			o.fx.Requests = nil
			o.now += ns
			if o.resyncStep(); (len(o.fx.Requests) >= questions) != (ns == 1) {
				t.Fatalf("%d questions: it sends %+v", questions, o.fx.Requests)
			}
		}
		if questions == 1 {
			o.regionsReply(x, &raid.DiskReply{ID: o.lastID})
			o.resyncStep()
		}
	}
}

func TestADiskIsWipedOnlyIfNothingOnItCounts(t *testing.T) {
	for _, c := range []struct {
		stale, held    raid.Seq
		damaged, wiped bool
	}{{0, 0, false, true}, {0, 7, true, true}, {0, 7, false, false}, {5, 0, false, false}} {
		o, x := rejoining()
		o.v.Member(3).Stale, x.damaged = c.stale, c.damaged
		o.resyncStep()
		o.regionsReply(x, &raid.DiskReply{ID: o.lastID, Regions: []raid.Seq{c.held, 0}})
		if (o.joins[0].step == joinWiping) != c.wiped {
			t.Errorf("%+v: step %d", c, o.joins[0].step)
		}
	}
}

func TestAResyncAsksAboutEveryShardUnlessTheMissedBlocksAreKnown(t *testing.T) {
	for _, known := range []bool{false, true} {
		x := &disk{resyncShards: []raid.ShardRef{{Extent: 0}, {Extent: 1}, {Extent: 2}}}
		if known {
			x.away.missed = &missed{from: 6}
			x.away.missed.rows.add(raid.RowKey{Extent: 2})
		}
		if asks := newJoin(x, 5).askHeld(0); (len(asks) == 2) != known || asks[len(asks)-1].shard.Extent != 2 {
			t.Errorf("known: %v: %+v", known, asks)
		}
	}
}

// Taken for the regions that a resync has filled, its last changes would prevent their copies.
func TestAJoiningDiskIsAskedWhatItHolds(t *testing.T) {
	o, _ := rejoining()
	o.resyncStep()
	if held, ok := o.fx.Requests[0].(*raid.ReqHeld); !ok || held.Stale != 5 {
		t.Errorf("it is sent %#v", o.fx.Requests[0])
	}
}

func TestAResyncAsksWithinTheNodesBudget(t *testing.T) {
	o, _ := rejoining()
	for want, used := range []int{tableBytesMax + tableReserveBytes, 0} {
		o.cfg.Scheduler.budgets.tables.bytes = used
		o.resyncStep()
		if len(o.fx.Requests) != want {
			t.Errorf("%d bytes are in flight: %d questions", used, len(o.fx.Requests))
		}
	}
}

func TestWhenAResyncStartsACopy(t *testing.T) {
	for name, prevent := range map[string]func(*Owner, *join){
		"":                 func(*Owner, *join) {},
		"after a failure":  func(o *Owner, j *join) { j.againNs = o.now + 1 },
		"it has ended":     func(o *Owner, j *join) { o.endJoin(j.x) },
		"without a budget": func(o *Owner, _ *join) { o.cfg.Scheduler.budgets.copies.bytes = 1 << 30 },
	} {
		o, _ := rejoining()
		o.resyncStep()
		j := o.joins[0]
		j.step, j.againNs = joinCopying, 0
		j.todo.push(raid.RegionKey{})
		prevent(o, j)
		o.startCopies(j)
		if (len(o.copies) == 1) != (name == "") {
			t.Errorf("%q: %d copies", name, len(o.copies))
		}
	}
}

// A resync eventually discards the blocks that all sources have lacked for long.
func TestASilentSourceRestartsTheWaitForLostBlocks(t *testing.T) {
	j := newJoin(&disk{}, 5)
	var region raid.RegionKey
	j.failed(region, true, second)
	j.failed(region, false, 2*second)
	j.failed(region, true, 3*second)
	if got := j.lacking[region]; got != 3*second {
		t.Errorf("the sources have lacked the blocks since %d ms", got/ms)
	}
}

func TestTheWholeRegionIsCopiedAfterARefusedPart(t *testing.T) {
	j := newJoin(&disk{}, 5)
	j.missed = &missed{from: 6}
	j.missed.rows.add(raid.RowKey{})
	j.todo.push(raid.RegionKey{})
	for _, partial := range []bool{true, false} {
		c := j.next()
		if (c.ranges != nil) != partial || j.refused(c, second) != partial {
			t.Fatalf("partial: %v, ranges %v, %d regions remain", partial, c.ranges, j.todo.len)
		}
	}
}

func TestAResyncPlansEachExtentWhenItsRepliesHaveArrived(t *testing.T) {
	o, x := rejoining()
	j := newJoin(x, 5)
	j.enter(10)
	asks, _ := j.askChanged(9, 0, &o.shards)
	j.planning.shards = append(j.planning.shards, raid.ShardRef{Extent: 1})
	j.planning.total++
	j.planning.awaited[1] = 2
	for i, want := range []int{0, 50} {
		j.asked = map[uint64]regionsAsk{1: asks[i]}
		j.answered(&raid.DiskReply{ID: 1, Regions: []raid.Seq{5, 6}}, 0)
		o.continueJoin(j)
		if got := j.status().ScannedPercent; got != want || j.plannable() {
			t.Errorf("%d replies: %d%% are scanned, plannable: %v", i+1, got, j.plannable())
		}
	}
}

func TestWritesStepTheListOnlyAtIntervals(t *testing.T) {
	o, _ := rejoining()
	for i, want := range []bool{false, false, true, false, true} {
		o.commit++
		if o.lists.stepIfDue(o.disks, &o.progress) != want {
			t.Errorf("write %d causes a step: %v", i, !want)
		}
		o.storeLists()
		if got := o.Floor().Seq; (got == o.commit) != want {
			t.Errorf("write %d: the floor is %d, the commit point %d", i, got, o.commit)
		}
		o.now += stepEveryNs / 2
	}
}

// fourDisks is threeDisks for a 2+2 volume of one region, whose parities are on disks 3 and 4.
func fourDisks() (disks, shardMap) {
	v, l, _ := threeDisks(1)
	v.Layout.M = 2
	v.Extents[0].Shards = append(v.Extents[0].Shards, raid.Placement{Disk: 4, Gen: 40})
	v.Members = append(v.Members, raid.Member{Disk: 4, InSync: true})
	l = append(l, &disk{id: 4})
	return l, newShardMap(v, raid.NewGeometry(v), l)
}

// A doubted disk may hold old data, which a parity that missed no write does not match.
func TestWhenAParityBesideDoubtedDataIsRebuilt(t *testing.T) {
	for name, c := range map[string]struct {
		stale, changed, commit raid.Seq
		doubted                raid.DiskSet
		want                   raid.Seq // the last change; 0: the region is not copied
	}{
		"an unchanged region":    {5, 0, 9, raid.DiskSet{1}, unknownChange},
		"changed before it left": {5, 3, 9, raid.DiskSet{1}, unknownChange},
		"no disk is doubted":     {5, 3, 9, nil, 0},
		"on an empty disk":       {0, 3, 9, raid.DiskSet{1}, unknownChange},
		"and none is doubted":    {0, 3, 9, nil, 3},
		"never written":          {0, 0, 9, raid.DiskSet{1}, 0},
		"an unwritten volume":    {5, 0, 0, raid.DiskSet{1}, 0},
	} {
		l, at := fourDisks()
		j := newJoin(l[3], c.stale)
		j.planning.shards, j.changed = []raid.ShardRef{{Regions: 1}}, newLastChanges()
		j.replies = map[uint32]regionReplies{0: {{1, 9, []raid.Seq{c.changed}}, {2, 9, []raid.Seq{0}}}}
		j.plan(at.geo, c.doubted, c.commit)
		if got := j.changed.get(raid.RegionKey{}).any; got != c.want || (j.total == 1) != (c.want != 0) {
			t.Errorf("%s: %d copies, last changed by batch %d", name, j.total, got)
		}
	}
}

// A disk with a damaged page replies with the seq of the question, here 9.
func TestAnIntactParityOutweighsADamagedRegionTable(t *testing.T) {
	_, at := fourDisks()
	replies := regionReplies{{3, 9, []raid.Seq{9}}, {4, 9, []raid.Seq{4}}}
	if got := replies.last(at.geo, raid.RegionKey{}, 5, nil); got != (lastChange{any: 9, sure: 4}) {
		t.Errorf("%+v", got)
	}
}

func TestOnlyAnOwnerAfterOldDataDistrustsTheLastParities(t *testing.T) {
	var c takeoverCase
	for _, x := range []struct{ oldData, short bool }{{true, true}, {true, false}, {false, true}} {
		c.reset()
		if c.v.OldData = x.oldData; x.short {
			c.stale(2, 4)
			c.stale(3, 4)
		}
		if c.decision(); c.choice.mayBeOld != (x.oldData && x.short) {
			t.Errorf("%+v: %+v", x, c.choice)
		}
	}
}

// The disk that has missed the least has data that the other resync would replace with older data.
func TestInAShortVolumeTheNewerDiskPreemptsAResync(t *testing.T) {
	o, older := rejoining()
	o.forcedResync.short = true
	o.resyncStep()
	newer := o.disks[1]
	newer.inSync, newer.inW = false, false
	*o.v.Member(newer.id) = raid.Member{Disk: newer.id, Stale: 7}
	o.resyncStep()
	o.resyncStep()
	if o.joins.of(older) != nil || o.joins.of(newer) == nil {
		t.Errorf("%d resyncs, the first of disk %d", len(o.joins), o.joins[0].x.id)
	}
}

// A suspended volume has no sources, but may be waiting for exactly this disk.
func TestADiskThatMissedNothingRejoinsWithoutSources(t *testing.T) {
	o, x := rejoining()
	o.suspendedNs, o.disks[0].link.up = 1, false
	for _, in := range []*bool{&x.inSync, &x.inW, &x.inJ} {
		if *in = true; o.cannotResync(x) {
			t.Error("a disk that takes part waits for a resync")
		}
		*in = false
	}
	x.away.missed = &missed{from: 6}
	if o.resyncStep(); len(o.joins) != 1 {
		t.Fatal("the disk does not rejoin")
	}
	if asks, ready := o.joins[0].askChanged(9, o.now, &o.shards); !ready || len(asks) > 0 {
		t.Errorf("ready: %v, it asks %+v", ready, asks)
	}
}

func TestAResyncAsksAboutAndCopiesOnlyTheMissedRegions(t *testing.T) {
	o, x := rejoining()
	x.away.missed = &missed{from: 6}
	x.away.missed.rows.add(raid.RowKey{Block: raid.BlocksPerRegion})
	j := newJoin(x, 5)
	j.enter(10)
	asks, _ := j.askChanged(9, 0, &o.shards)
	for _, a := range asks {
		if !slices.Equal(a.only, []uint32{1}) {
			t.Errorf("disk %d is asked about the regions %v", a.x.id, a.only)
		}
		j.asked = map[uint64]regionsAsk{1: a}
		j.answered(&raid.DiskReply{ID: 1, Regions: []raid.Seq{8, 8}}, 0)
	}
	if j.plan(o.geo, nil, 9); j.total != 1 || j.todo.pop().Region != 1 {
		t.Errorf("%d regions are copied", j.total)
	}
}

// An image from the middle of a resync lacks copies, although no batch has committed since.
func TestWhenTheEndOfAResyncOutdatesImages(t *testing.T) {
	for name, prevent := range map[string]func(*Owner, *join){
		"":                 func(*Owner, *join) {},
		"nothing copied":   func(_ *Owner, j *join) { j.total = 0 },
		"suspended":        func(o *Owner, _ *join) { o.suspendedNs = 1 },
		"without any list": func(o *Owner, _ *join) { o.lists.enabled = false },
	} {
		o, x := rejoining()
		o.resyncStep()
		j := o.joins[0]
		j.total = 1
		prevent(o, j)
		o.lastFill(j)
		if o.filledReply(x, &raid.DiskReply{ID: j.id}); (o.lists.stepsOwed > 0) != (name == "") {
			t.Errorf("%q: %d steps are owed", name, o.lists.stepsOwed)
		}
	}
}

func TestOnlyAMigrationsProgressStepsTheList(t *testing.T) {
	var lists inSyncLists
	for _, regions := range []uint32{0, 1} {
		if lists.noteCopied(regions); lists.needsStep(0) != (regions > 0) {
			t.Errorf("%d regions are copied: %+v", regions, lists)
		}
	}
}

func TestBeforeLevel7NothingWaitsForAList(t *testing.T) {
	o, x := rejoining()
	o.lists.enabled, o.disks[0].chain.known = false, false
	first := o.lists.current.No
	o.lists.change(raid.DiskSet{1})
	o.lists.stepIfDue(o.disks, &o.progress)
	if !o.lists.mayAnswer(o.disks) || !o.lists.mayName(x, o.disks) || o.lists.current.No != first {
		t.Errorf("%+v", o.lists)
	}
}

// Waiting for the node's budget is not a disk's silence, and a reply shows that the disk works.
func TestOnlySilenceRepeatsTheQuestionsOfAResync(t *testing.T) {
	o, x := rejoining()
	j := newJoin(x, 5)
	j.asks, j.asked = append(j.askHeld(0), regionsAsk{x: x, held: true}), map[uint64]regionsAsk{}
	j.ask(1, 60*second)
	j.ask(2, 61*second)
	if want := 60*second + changedAgainNs; j.againNs != want {
		t.Errorf("it asks again after %d s, want %d", j.againNs/second, want/second)
	}
	j.answered(&raid.DiskReply{ID: 1}, 65*second)
	if want := 65*second + heldAgainNs; j.againNs != want {
		t.Errorf("after a reply, it asks again after %d s, want %d", j.againNs/second, want/second)
	}

	o.cfg.Scheduler.budgets.tables.bytes = tableBytesMax + tableReserveBytes
	o.resyncStep()
	j = o.joins[0]
	j.step, o.now = joinAsking, o.now+2*changedAgainNs
	if o.continueJoin(j); j.repeats > 0 {
		t.Error("a question that was never sent is repeated")
	}
}

func TestAResyncKeepsTheRepliesOfAtMostAsksMaxExtents(t *testing.T) {
	j := &join{asks: make([]regionsAsk, 1), replies: map[uint32]regionReplies{}}
	for extent := range uint32(asksMax) {
		if !j.wantsToAsk() {
			t.Fatalf("it stops asking at %d extents", extent)
		}
		j.replies[extent] = nil
	}
	if j.wantsToAsk() {
		t.Error("it asks about further extents")
	}
}

// A disk that returns to a volume may still hold what it had before it left.
func TestOnlyADiskThatWasInSyncIsBlamedForLostWrites(t *testing.T) {
	for since, want := range map[raid.Epoch]bool{0: false, 1: true} {
		o, x := rejoining()
		o.v.Member(x.id).Since, o.v.Member(x.id).Stale, x.damaged = since, 1, true
		o.noteLostWrites(x, &raid.DiskReply{EndSeq: 1})
		blames := func(e raid.OwnerEvent) bool { return e.Kind == raid.EventLostWrites }
		if got := slices.ContainsFunc(o.fx.Events, blames); got != want {
			t.Errorf("in sync since epoch %d: blamed is %t", since, got)
		}
	}
}
