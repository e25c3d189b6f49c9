package mapped

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

func (v *served) cloneRequest(snapshot string) request {
	slot := membership.Slot(20 + v.State.NextVolume)
	return request{Op: wire.SnapshotClone, Name: snapshot,
		Clone: &wire.CloneRequest{Volume: membership.Create{Slot: slot, Name: "clone" + string(rune('a'+slot%26))}}}
}

// clone clones a snapshot, or the live volume without a name, and serves the clone.
func (v *served) clone(snapshot string) *served {
	v.t.Helper()
	return v.serve(v.must(v.cloneRequest(snapshot)).Clone)
}

func TestClonesOfAnUnchangedVolumeShareASnapshot(t *testing.T) {
	v := newVolume(t)
	v.write(0, 1, 1)
	v.snapshot(sourcePrefix + "manual") // an operator's, which must remain deletable
	first, second := v.clone(""), v.clone("")
	expect(t, "snapshots", len(v.stored()), 2)
	v.write(0, 1, 2)
	third := v.clone("")
	expect(t, "snapshots after a write", len(v.stored()), 3)
	first.expectBlock(0, 1)
	second.expectBlock(0, 1)
	third.expectBlock(0, 2)
	third.expectBlock(1, 0)
}

func TestARepeatedRequestFindsItsClone(t *testing.T) {
	v := newVolumeWithA(t)
	other := v.clone("a")
	q := wire.AdminRequest{ID: v.nextID(), Snapshot: new(v.cloneRequest("a"))}
	first, _ := v.send(q)
	v.restart()
	again, err := v.send(q)
	if err != nil || again.Clone != first.Clone || again.Clone == other.ID || again.Snapshots[0].CreatedMs == 0 {
		t.Errorf("%+v after %+v: %v", again, first, err)
	}
}

func TestARefusedCloneLeavesNoSnapshot(t *testing.T) {
	v := newVolume(t)
	q := v.cloneRequest("")
	q.Clone.Volume.SizeBytes = volumeBytes / 2
	_, err := v.ask(q)
	expectError(t, err, "cannot be smaller")
	v.expectSnapshots("")
}

func TestAReplicaIsClonedAtItsCurrentPoint(t *testing.T) {
	v := newVolumeWithA(t)
	v.setLink(blockmap.Link{ID: [16]byte{1}, Role: blockmap.Replica})
	_, err := v.ask(v.cloneRequest(""))
	expectError(t, err, "first point")
	makeReplica(v)
	v.clone("").expectBlock(0, 1)
}

// flattenFully makes a clone independent of its parent.
func (v *served) flattenFully() {
	v.must(request{Op: wire.SnapshotFlatten})
	v.run(second)
}

// newHalfFlattened returns a clone whose flatten has copied blocks, and waits for its pool to grow.
func newHalfFlattened(t *testing.T) (parent, clone *served) {
	parent = newVolume(t)
	parent.write(0, 500, 1)
	parent.snapshot("a")
	clone = parent.clone("a")
	clone.Map.SetSpare(volumeBytes)
	clone.flattenFully()
	if copied := clone.Map.Flatten.copied(); copied == 0 || !clone.Space.Clone.NoSpace {
		t.Fatalf("%d blocks are copied: %+v", copied, clone.Space.Clone)
	}
	return parent, clone
}

func TestAParentIsReleasedOnlyAfterTheWholeFlatten(t *testing.T) {
	parent, clone := newHalfFlattened(t)
	expect(t, "state", clone.Conf.Origin.State, membership.Flattening)
	if want := clone.PoolWant(); want.MostMiB == 0 || !want.Urgent || !want.Optional {
		t.Errorf("the pool wants %+v", want)
	}
	clone.growPool(volumeMiB)
	clone.run(2 * second)
	expect(t, "state with space", clone.Conf.Origin.State, membership.Independent)
	expect(t, "reported as complete", clone.Space.Clone.Complete, true)
	expect(t, "proposals", len(proposals[*membership.Flattened](clone.rig)), 1)
	expect(t, "idle", clone.Map.IdleUntilNs(0, second) > 0, true)

	parent.must(request{Op: wire.SnapshotDelete, Name: "a"})
	parent.Stop()
	clone.expectBlock(0, 1)
	clone.expectBlock(499, 1)
	clone.must(request{Op: wire.SnapshotFlatten})
	_, err := clone.ask(request{Op: wire.SnapshotFlatten, Cancel: true})
	expectError(t, err, "cannot be cancelled")
}

func TestAFlattenThatCannotFitIsRefused(t *testing.T) {
	parent := newVolume(t)
	parent.write(0, 500, 1)
	parent.snapshot("a")
	clone := parent.clone("a")
	_, err := parent.ask(request{Op: wire.SnapshotFlatten})
	expectError(t, err, "not a clone")
	_, err = clone.ask(request{Op: wire.SnapshotFlatten})
	expectError(t, err, "a flatten needs")

	clone.write(0, 500, 2) // nothing is left to copy, so it needs no space
	_, err = clone.dryRun(request{Op: wire.SnapshotFlatten})
	expectError(t, err, "")
	expect(t, "state after a dry run", clone.Conf.Origin.State, membership.Linked)
	clone.flattenFully()
	expect(t, "state", clone.Conf.Origin.State, membership.Independent)
}

// The copies may be the last readable ones.
func TestACancelledFlattenKeepsItsCopiesWhileTheParentIsInDoubt(t *testing.T) {
	reply := func(outcome wire.FetchOutcome) func(parent, clone *served) {
		return func(parent, clone *served) {
			parent.Stop()
			o := clone.Conf.Origin
			clone.Map.Origin.Fetched(&wire.Fetched{Outcome: outcome,
				Fetch: wire.Fetch{Parent: o.Parent, Snapshot: o.Snapshot}})
		}
	}
	for name, c := range map[string]struct {
		trouble  func(parent, clone *served)
		degraded bool
		discards bool
	}{
		"healthy":          {trouble: func(_, _ *served) {}, discards: true},
		"degraded":         {trouble: func(_, _ *served) {}, degraded: true},
		"snapshot missing": {trouble: reply(wire.FetchMissing)},
		"block lost":       {trouble: reply(wire.FetchUnreadable)},
		"never answered":   {trouble: func(parent, clone *served) { parent.Stop(); clone.restart() }},
		"silent": {trouble: func(parent, clone *served) {
			parent.Stop()
			for end := clone.nowNs + 2*silentNs; clone.nowNs < end; {
				clone.read(499)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			parent, clone := newHalfFlattened(t)
			c.trouble(parent, clone)
			clone.Map.Flatten.Follow(FlattenConditions{AncestorsHealthy: !c.degraded}, clone.log)
			expect(t, "may give way", clone.Map.Flatten.expendable(), c.discards)
			clone.must(request{Op: wire.SnapshotFlatten, Cancel: true})
			clone.run(second)
			expect(t, "copies are discarded", !clone.Map.Flatten.Unfinished(), c.discards)
			clone.expectBlock(0, 1)
		})
	}
}

func TestAFlattenIsCancelledWhenTheDisksStayFull(t *testing.T) {
	for name, c := range map[string]struct {
		FlattenConditions
		afterNs int64
		want    membership.OriginState
	}{
		"full": {FlattenConditions{AncestorsHealthy: true, DisksFull: true}, flattenStuckNs,
			membership.Linked},
		"full for a moment": {FlattenConditions{AncestorsHealthy: true, DisksFull: true}, 0, membership.Flattening},
		"about to grow":     {FlattenConditions{AncestorsHealthy: true}, flattenStuckNs, membership.Flattening},
		"degraded parent":   {FlattenConditions{DisksFull: true}, flattenStuckNs, membership.Flattening},
	} {
		t.Run(name, func(t *testing.T) {
			_, clone := newHalfFlattened(t)
			clone.Map.Flatten.Follow(c.FlattenConditions, clone.log)
			clone.skip(c.afterNs)
			clone.Map.Flatten.Follow(c.FlattenConditions, clone.log)
			clone.Map.Flatten.Follow(c.FlattenConditions, clone.log)
			clone.run(turnNs)
			expect(t, "state", clone.Conf.Origin.State, c.want)
			expect(t, "logged once", len(clone.events) == 1, c.want == membership.Linked)
		})
	}
}

func TestACloneAcceptsOnlyBlocksOfItsOwnSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*wire.Fetched)
		want raid.DoneKind
	}{
		"its own":          {func(*wire.Fetched) {}, raid.DoneRead},
		"another parent":   {func(r *wire.Fetched) { r.Parent++ }, 0},
		"another snapshot": {func(r *wire.Fetched) { r.Snapshot[0]++ }, 0},
		"too many blocks":  {func(r *wire.Fetched) { r.To = blockmap.FetchBlocksMax + 1 }, 0},
		"a lost block":     {func(r *wire.Fetched) { r.Outcome = wire.FetchUnreadable }, raid.DoneUnreadable},
	} {
		t.Run(name, func(t *testing.T) {
			parent := newVolumeWithA(t)
			clone := parent.clone("a")
			parent.Stop()
			clone.read(0)
			reply := &wire.Fetched{Fetch: wire.Fetch{Parent: parent.ID, Snapshot: clone.Conf.Origin.Snapshot, To: 1}}
			c.edit(reply)
			clone.Map.Origin.Fetched(reply)
			expect(t, "the read", clone.await(clone.lastID).Kind, c.want)
		})
	}
}

func TestWhatAParentAnswersToAFetch(t *testing.T) {
	const silence = wire.FetchOutcome(99)
	for name, c := range map[string]struct {
		edit  func(*served, *wire.Fetch)
		want  wire.FetchOutcome
		bytes int
	}{
		"data":             {func(*served, *wire.Fetch) {}, wire.FetchOK, raid.BlockBytes},
		"zeros":            {func(_ *served, f *wire.Fetch) { f.From, f.To = 1, 2 }, wire.FetchOK, 0},
		"probe":            {func(_ *served, f *wire.Fetch) { f.To = 0 }, wire.FetchOK, 0},
		"ranges":           {func(_ *served, f *wire.Fetch) { f.From, f.To, f.Ranges = 1, 0, true }, wire.FetchOK, 0},
		"unknown snapshot": {func(_ *served, f *wire.Fetch) { f.Snapshot[0]++ }, wire.FetchMissing, 0},
		"probe of unknown": {func(_ *served, f *wire.Fetch) { f.Snapshot, f.To = [16]byte{1}, 0 }, wire.FetchMissing,
			0},
		"the live volume":    {func(_ *served, f *wire.Fetch) { f.Snapshot = [16]byte{} }, silence, 0},
		"for a later owner":  {func(_ *served, f *wire.Fetch) { f.Epoch++ }, silence, 0},
		"too many blocks":    {func(_ *served, f *wire.Fetch) { f.To = blockmap.FetchBlocksMax + 1 }, silence, 0},
		"during its handoff": {func(v *served, _ *wire.Fetch) { v.handingOff = true }, silence, 0},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			f := wire.Fetch{Clone: 2, Parent: v.ID, Epoch: v.Epoch, Snapshot: v.stored()[0].ID, To: 1}
			c.edit(v, &f)
			v.Map.Fetches.Take(2, f)
			v.Map.Fetches.Take(2, f)
			v.run(turnNs)
			if expect(t, "answered once", len(v.fetches) == 1, c.want != silence); len(v.fetches) > 0 {
				expect(t, "outcome", v.fetches[0].Msg.Fetched.Outcome, c.want)
				expect(t, "bytes", len(v.fetches[0].Msg.Fetched.Data), c.bytes)
			}
		})
	}
}
