package mapped

import (
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// newOrphan returns a clone whose parent has no owner on this node.
func newOrphan(t *testing.T) (parent, clone *served) {
	parent = newVolumeWithA(t)
	clone = parent.clone("a")
	parent.Stop()
	return parent, clone
}

// A fenced host's write must not take effect later, when the parent is back.
func TestAFenceDropsTheRequestsThatWaitForTheParent(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*membership.Volume)
		want   raid.DoneKind
	}{
		"a host is detached": {func(v *membership.Volume) { v.Access.ShutOut++ }, raid.DoneDropped},
		"a rollback":         {func(v *membership.Volume) { v.Data.Rewinds++ }, raid.DoneDropped},
		"a host is attached": {func(v *membership.Volume) { v.Access.LetIn++ }, 0},
	} {
		_, clone := newOrphan(t)
		write := &raid.IO{Token: clone.nextID(), Bytes: raid.SectorBytes, Data: make([]byte, raid.SectorBytes)}
		clone.Write(write, false)
		clone.await(write.Token)
		was := *clone.Conf
		was.Data = new(*was.Data)
		c.change(clone.Conf)
		clone.FollowFamily(&was)
		expect(t, name, clone.await(write.Token).Kind, c.want)
	}
}

func TestAFetchGoesToTheOwnerOfTheParent(t *testing.T) {
	for name, c := range map[string]struct {
		owner raid.NodeID
		sent  bool
	}{"another node": {2, true}, "none": {0, false}, "this node, soon": {1, false}} {
		parent, clone := newOrphan(t)
		parent.Conf.Data.Owner = c.owner
		clone.read(0)
		if expect(t, name, len(clone.fetches) > 0, c.sent); c.sent {
			expect(t, "background", clone.fetches[0].Msg.Fetch.Background, false)
		}
	}
}

func TestACloneWithoutItsParentFailsItsReads(t *testing.T) {
	parent, clone := newOrphan(t)
	clone.State.Volumes = slices.DeleteFunc(clone.State.Volumes,
		func(v *membership.Volume) bool { return v == parent.Conf })
	expect(t, "the read", clone.read(0).Kind, raid.DoneUnreadable)
	clone.run(lookNs)
	expect(t, "report", *clone.Space.Clone, wire.CloneReport{Missing: true})
}

func TestAReadResumesAsSoonAsTheParentIsBack(t *testing.T) {
	parent, clone := newOrphan(t)
	clone.read(0)
	read := clone.lastID
	parent.Conf.Data.Owner = 2
	for name, c := range map[string]struct {
		change  func(was, now *raid.Volume)
		resends bool
	}{
		"the same epoch":    {func(_, _ *raid.Volume) {}, false},
		"not active yet":    {func(was, now *raid.Volume) { was.Epoch--; now.Active = false }, false},
		"it becomes active": {func(was, _ *raid.Volume) { was.Active = false }, true},
		"in the next epoch": {func(was, _ *raid.Volume) { was.Epoch-- }, true},
	} {
		was := *parent.Conf
		was.Data = new(*was.Data)
		c.change(was.Data, parent.Conf.Data)
		clone.fetches = nil
		parent.FollowFamily(&was)
		parent.Conf.Data.Active = true
		clone.run(turnNs)
		expect(t, name, len(clone.fetches) > 0, c.resends)
	}
	parent.Conf.Data.Owner = 1
	parent.restart()
	parent.run(second / 2)
	expect(t, "the read", clone.done[read].Kind, raid.DoneRead)
}

func TestAnIdleCloneProbesItsParent(t *testing.T) {
	parent, clone := newOrphan(t)
	parent.Conf.Data.Owner = 2
	clone.run(3 * second)
	expect(t, "probes soon after an answer", len(clone.fetches), 0)
	clone.skip(probeNs)
	clone.fetches = nil
	clone.run(3 * second)
	expect(t, "probes of a silent parent", len(clone.fetches), 3)
	expect(t, "silent, although hosts read nothing", clone.Space.Clone.Silent, false)
}

func TestALostBlockOfTheParentIsReportedForAWhile(t *testing.T) {
	parent := newVolumeWithA(t)
	clone := parent.clone("a")
	parent.lose(1)
	expect(t, "the read", clone.read(0).Kind, raid.DoneUnreadable)
	clone.run(lookNs)
	expect(t, "report", *clone.Space.Clone, wire.CloneReport{Unreadable: true})
	clone.Map.SetSpare(volumeBytes)
	clone.growPool(volumeMiB)
	clone.flattenFully()
	expect(t, "state", clone.Conf.Origin.State, membership.Flattening)
	clone.must(request{Op: wire.SnapshotFlatten, Cancel: true})
	clone.skip(unreadableNs)
	expect(t, "report later", *clone.Space.Clone, wire.CloneReport{})
}

// The recovered metadata is from after the flatten, and the volume from before its end.
func TestAFlattenContinuesAlthoughTheMetadataCallsTheCloneIndependent(t *testing.T) {
	parent, clone := newHalfFlattened(t)
	clone.Conf.Origin.State = membership.Independent
	clone.Map.Flatten.Follow(FlattenConditions{AncestorsHealthy: true}, clone.log)
	expect(t, "its copies may give way", clone.Map.Flatten.expendable(), false)
	expect(t, "idle", clone.Map.Flatten.idle(), false)
	clone.growPool(volumeMiB)
	clone.run(2 * second)
	parent.Stop()
	clone.expectBlock(499, 1)
}

func TestAFlattenWaitsForWhatIsMoreUrgent(t *testing.T) {
	for name, hinder := range map[string]func(*served){
		"a handoff":              func(v *served) { v.handingOff = true },
		"another volume's space": func(v *served) { v.Map.Flatten.Follow(FlattenConditions{Paused: true}, v.log) },
	} {
		clone := newVolumeWithA(t).clone("a")
		clone.growPool(volumeMiB)
		hinder(clone)
		clone.flattenFully()
		expect(t, "copied despite "+name, clone.Space.Clone.CopiedBytes, 0)
		expect(t, "reported as lacking space", clone.Space.Clone.NoSpace, !clone.handingOff)
		expect(t, "unfinished", clone.Map.Flatten.Unfinished(), true)
		expect(t, "its pool wants to grow", clone.PoolWant().MostMiB, 0)
		expect(t, "idle", clone.Map.IdleUntilNs(0, second), 0)
		expect(t, "waits for input", clone.Map.Waits(), false)
	}
}

func TestTheNextOwnerReportsAFinishedFlatten(t *testing.T) {
	clone := newVolumeWithA(t).clone("a")
	expect(t, "idle before", clone.Map.IdleUntilNs(0, second) > 0, true)
	expect(t, "unfinished before", clone.Map.Flatten.Unfinished(), false)
	clone.growPool(volumeMiB)
	clone.handingOff = true
	clone.flattenFully()
	clone.handingOff, clone.raftDown = false, true
	clone.run(3 * second / 2)
	expect(t, "proposals in 1.5 s", len(proposals[*membership.Flattened](clone.rig)), 2)
	expect(t, "idle meanwhile", clone.Map.IdleUntilNs(0, second), 0)
	expect(t, "unfinished meanwhile", clone.Map.Flatten.Unfinished(), false)
	clone.raftDown, clone.handingOff = false, true
	clone.restart()
	clone.handingOff = false
	clone.Map.Flatten.Follow(FlattenConditions{Paused: true}, clone.log) // this needs no space
	clone.run(second)
	expect(t, "state", clone.Conf.Origin.State, membership.Independent)
	clone.proposed = nil
	clone.run(2 * second)
	expect(t, "later proposals", len(clone.proposed), 0)
}

func TestACloneThatIsToBeFlattenedNeedsSpaceForItsData(t *testing.T) {
	for name, c := range map[string]struct {
		flatten bool
		diskMiB uint64
		refusal string
		state   membership.OriginState
	}{
		"it fits":         {true, 100, "", membership.Flattening},
		"it does not":     {true, 7, "or clone without flattening", membership.Linked},
		"it stays linked": {false, 7, "", membership.Linked},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			v.write(0, 600, 1)
			v.snapshot("a")
			v.setDiskMiB(c.diskMiB)
			q := v.cloneRequest("a")
			q.Clone.Flatten = c.flatten
			reply, err := v.ask(q)
			if expectError(t, err, c.refusal); err == nil {
				expect(t, "state", v.State.Volume(reply.Clone).Origin.State, c.state)
			}
		})
	}
}

// setDiskMiB changes the size of the only disk.
func (r *rig) setDiskMiB(mib uint64) { r.State.Disk(1).CapacityMiB = mib }

// Replication deletes its points, and an unfinished copy has changed what a snapshot still holds.
func TestALiveCloneSharesOnlyTheSnapshotOfAnEqualClone(t *testing.T) {
	v := newVolume(t)
	v.holdPoint(0)
	v.clone("")
	expect(t, "snapshots", len(v.stored()), 2)

	v = newVolume(t)
	v.clone("")
	v.startReceive()
	_, err := v.ask(v.cloneRequest(""))
	expectError(t, err, "receiving a snapshot")
}

func TestASnapshotThatIsDeletedDuringACallGetsNoUser(t *testing.T) {
	for name, use := range map[string]func(*served) request{
		"a clone":   func(v *served) request { return v.cloneRequest("a") },
		"an export": func(*served) request { return request{Op: wire.SnapshotShow, Name: "a", Slot: new(9)} },
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			q := wire.AdminRequest{ID: v.nextID(), Snapshot: new(use(v))}
			v.Snapshot(q)
			v.Map.Ask(func(k *blockmap.Keeper, token uint64) { k.Delete(token, 1) }, func(blockmap.Result) {})
			_, err := v.send(q)
			expectError(t, err, "not found")
			expect(t, "users", len(proposals[*membership.Clone](v.rig))+len(v.Conf.Exports), 0)
		})
	}
}

func TestAParentServesFetchesWithinBounds(t *testing.T) {
	v := newVolumeWithA(t)
	loans := 0
	v.rig.node.Lend = func(bytes int) *raid.Loan { loans++; return &raid.Loan{Bytes: make([]byte, bytes)} }
	v.clone("a").expectBlock(0, 1)
	expect(t, "loans for a local clone", loans, 0)

	for from := range uint64(fetchesMax + 1) {
		v.Map.Fetches.Take(2, wire.Fetch{Clone: 9, Snapshot: v.stored()[0].ID, From: from, To: from + 1})
	}
	expect(t, "open fetches", v.Map.Fetches.Open(), fetchesMax)
	v.run(second)
	expect(t, "answers", len(v.fetches), fetchesMax)
	expect(t, "loans for the block with data", loans, 1)
}

func TestAParentThatCannotReadItsMapNeverClaimsZeros(t *testing.T) {
	for name, f := range map[string]wire.Fetch{"data": {To: 1}, "ranges": {Ranges: true}, "a probe": {}} {
		v := newVolumeWithA(t)
		f.Snapshot = v.stored()[0].ID
		v.loseMap()
		v.Map.Fetches.Take(2, f)
		v.run(second)
		expect(t, name+": open fetches", v.Map.Fetches.Open(), 0)
		for _, out := range v.fetches {
			expect(t, name, out.Msg.Fetched.Outcome, wire.FetchUnreadable)
		}
	}
}

func TestAParentTellsWhereItHasData(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*served)
		want      wire.FetchOutcome
		spans     int
	}{
		"it has a block": {nothing, wire.FetchOK, 1},
		"its leaf is lost": {func(v *served) {
			v.restart()
			v.unreadable = []byte{}
		}, wire.FetchUnreadable, 0},
		"the snapshot is deleted": {func(v *served) { v.Map.Blocks.Snapshots.Delete(99, 1) }, wire.FetchMissing, 0},
	} {
		v := newVolumeWithA(t)
		c.meanwhile(v)
		v.Map.Fetches.Take(2, wire.Fetch{Snapshot: v.stored()[0].ID, Ranges: true})
		v.run(second)
		expect(t, name, v.fetches[0].Msg.Fetched.Outcome, c.want)
		expect(t, name+": spans", len(v.fetches[0].Msg.Fetched.Allocated), c.spans)
	}
}

func TestWhatAFlattenWantsOfThePool(t *testing.T) {
	_, clone := newHalfFlattened(t)
	clone.write(500, 300, 2)
	if want := clone.PoolWant(); !want.Urgent || !want.Optional {
		t.Errorf("while hosts have some space: %+v", want)
	}
	clone.fill(800, 2)
	if want := clone.PoolWant(); want.MostMiB == 0 || want.Optional {
		t.Errorf("when hosts need space too: %+v", want)
	}
}

func TestAFlattenWithEnoughSpaceIgnoresFullDisks(t *testing.T) {
	parent, clone := newHalfFlattened(t)
	clone.handingOff = true
	clone.growPool(volumeMiB)
	full := FlattenConditions{AncestorsHealthy: true, DisksFull: true}
	for range 2 {
		clone.Map.Flatten.Follow(full, clone.log)
		clone.skip(flattenStuckNs)
	}
	expect(t, "state", clone.Conf.Origin.State, membership.Flattening)
	expect(t, "the parent's report", parent.Space.Clone, nil)
}

func TestAnOperatorsCancellationReplacesThatOfFullDisks(t *testing.T) {
	_, clone := newHalfFlattened(t)
	clone.commit(&membership.Flatten{Vol: clone.ID, Changes: clone.Conf.Origin.Changes, Cancel: true, OutOfSpace: true})
	clone.Map.Flatten.giveWay("again", clone.log)
	expect(t, "further cancellations", len(clone.events), 0)
	expect(t, "idle with its copies", clone.Map.Flatten.idle(), false)
	clone.must(request{Op: wire.SnapshotFlatten, Cancel: true})
	expect(t, "still blamed on the disks", clone.Conf.Origin.OutOfSpace, false)
}

// Its count would take all the zeros of a thick volume for data.
func TestAFlattenOfAThickParentIsNotRefused(t *testing.T) {
	v := newRig(t).create(false)
	v.write(0, 1000, 0)
	v.growPool(1)
	v.snapshot("a")
	v.clone("a").must(request{Op: wire.SnapshotFlatten})
	v.setDiskMiB(12)
	q := v.cloneRequest("a")
	q.Clone.Flatten = true
	v.must(q)
}

func TestAFlattenThatCannotCountItsDataStillLeavesSpaceToHosts(t *testing.T) {
	parent := newVolumeWithA(t)
	clone := parent.clone("a")
	clone.write(1, 400, 1)
	parent.restart()
	parent.unreadable = []byte{}
	clone.must(request{Op: wire.SnapshotFlatten})
	clone.run(lookNs)
	expect(t, "it waits for space", clone.Space.Clone.NoSpace, true)
}

func TestAFlattenCountsOnTheSpaceOfADeletion(t *testing.T) {
	parent := newVolume(t)
	parent.write(999, 1, 1)
	parent.snapshot("a")
	clone := parent.clone("a")
	clone.hold("b", 0, 200)
	_, err := clone.dryRun(request{Op: wire.SnapshotFlatten})
	expectError(t, err, "a flatten needs")
	clone.throttle()
	clone.startDeletion(1)
	_, err = clone.dryRun(request{Op: wire.SnapshotFlatten})
	expectError(t, err, "")
}

func TestAFetchForATransferIsMarked(t *testing.T) {
	parent, clone := newOrphan(t)
	parent.Conf.Data.Owner = 2
	clone.Read(&raid.IO{Bytes: raid.BlockBytes, Background: true})
	clone.run(turnNs)
	expect(t, "background", clone.fetches[0].Msg.Fetch.Background, true)
}

func TestAParentThatAnswersAProbeIsNoLongerSilent(t *testing.T) {
	parent, clone := newOrphan(t)
	for end := clone.nowNs + 2*silentNs; clone.nowNs < end; {
		clone.read(0)
	}
	expect(t, "while it is away", clone.Space.Clone.Silent, true)
	clone.DropQueued()
	parent.restart()
	clone.run(2 * second)
	expect(t, "when it is back", clone.Space.Clone.Silent, false)
	parent.Map.Origin.Fetched(&wire.Fetched{}) // a stray reply for a volume that is no clone
}

func TestOneCloneCannotTakeAllReadsOfItsParent(t *testing.T) {
	v := newVolumeWithA(t)
	v.restart()
	v.diskStuck = true
	const each = fetchBlocksMax / blockmap.FetchBlocksMax
	for from := range uint64(each) {
		for clone := range raid.VolumeID(2) {
			v.Map.Fetches.Take(2, wire.Fetch{Clone: clone, Snapshot: v.stored()[0].ID, From: from,
				To: from + blockmap.FetchBlocksMax})
		}
	}
	v.run(turnNs)
	expect(t, "running fetches", v.Map.Fetches.running, each)
	v.diskStuck = false
	v.run(turnNs)
	expect(t, "answers", len(v.fetches), 2*each)
}

// A clone that took a dropped read for a lost block would fail its host's request.
func TestADroppedFetchGetsNoAnswer(t *testing.T) {
	for name, f := range map[string]wire.Fetch{"data": {To: 1}, "ranges": {Ranges: true}} {
		v := newVolumeWithA(t)
		v.restart()
		f.Snapshot, v.diskStuck = v.stored()[0].ID, true
		v.Map.Fetches.Take(2, f)
		v.Pump()
		v.DropQueued()
		v.run(turnNs)
		expect(t, name+": answers and open fetches", len(v.fetches)+v.Map.Fetches.Open(), 0)
	}
}

func TestAnOutdatedParentAnswersNoFetch(t *testing.T) {
	v := newVolumeWithA(t)
	v.Conf.Data.Released = v.Epoch
	v.Map.Fetches.Take(2, wire.Fetch{Snapshot: [16]byte{9}})
	v.run(turnNs)
	expect(t, "answers", len(v.fetches), 0)
}
