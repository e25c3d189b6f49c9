package mapped

import (
	"bytes"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/rule"
)

// The owner learns of these changes later than the volume, and still considers itself active.
func TestOnlyTheOwnerOfTheActiveEpochServes(t *testing.T) {
	for name, change := range map[string]func(*served){
		"its owner has stopped":      func(v *served) { v.Stop() },
		"its owner has released it":  func(v *served) { v.raftDown = true; v.Owner.Release(v.nowNs); v.run(second) },
		"Raft has noted the release": func(v *served) { v.Conf.Data.Released = v.Epoch },
		"it is no longer active":     func(v *served) { v.Conf.Data.Active = false },
		"a later epoch is active":    func(v *served) { v.Conf.Data.Epoch++ },
	} {
		v := newVolume(t)
		change(v)
		expect(t, "serving although "+name, v.Serving(), false)
	}
}

// A deletion that this owner reports may be unknown to the next one.
func TestAnOwnerThatIsOutdatedDuringACallDoesNotAnswer(t *testing.T) {
	for name, outdate := range map[string]func(*served){
		"released":   func(v *served) { v.Conf.Data.Released = v.Epoch },
		"lease lost": func(v *served) { v.leaseLost = true; v.run(second) },
	} {
		v := newVolume(t)
		v.diskStuck = true
		v.Snapshot(wire.AdminRequest{ID: 1, Snapshot: &request{Op: wire.SnapshotCreate, Name: "a"}})
		v.run(turnNs)
		outdate(v)
		v.diskStuck = false
		v.run(turnNs)
		expect(t, name+": answers", len(v.answers), 0)
	}
}

// eachKind runs a test for a volume with a map, and for one without.
func eachKind(t *testing.T, test func(*testing.T, *served)) {
	for name, thin := range map[string]bool{"thin": true, "thick": false} {
		t.Run(name, func(t *testing.T) { test(t, newRig(t).create(thin)) })
	}
}

func TestABarrierAndARetransmissionFindAWriteInFlight(t *testing.T) {
	eachKind(t, func(t *testing.T, v *served) {
		v.write(0, 1, 1)
		v.diskStuck = true
		write := v.startWrite(0, 1, 2)
		barrier := v.nextID()
		v.Barrier(barrier)
		expect(t, "the barrier", v.await(barrier).Kind, 0)
		for value, want := range map[byte]bool{2: true, 3: false} {
			expect(t, "a retransmission", v.WaitsWith(write, bytes.Repeat([]byte{value}, raid.BlockBytes)), want)
		}
		v.diskStuck = false
		expect(t, "the barrier afterwards", v.await(barrier).Kind, raid.DoneBarrier)
		v.expectBlock(0, 2)
	})
}

func TestAQueuedWriteIsDroppedForAHandoff(t *testing.T) {
	eachKind(t, func(t *testing.T, v *served) {
		v.write(0, 1, 1)
		for _, cached := range []bool{true, false} {
			if !cached { // the write then waits in the map
				v.restart()
			}
			expect(t, "drained at first", v.Drained(), true)
			write := v.startWrite(0, 1, 2)
			expect(t, "drained with a write", v.Drained(), false)
			v.DropQueued()
			expect(t, "the write", v.await(write).Kind, raid.DoneDropped)
			v.expectBlock(0, 1)
		}
	})
}

// A host's buffer is reused as soon as Write returns.
func TestAWriteKeepsItsDataWhenTheBufferIsReused(t *testing.T) {
	eachKind(t, func(t *testing.T, v *served) {
		for value := range byte(3) {
			io := &raid.IO{Token: v.nextID(), Bytes: raid.BlockBytes,
				Data: bytes.Repeat([]byte{value + 1}, raid.BlockBytes)}
			v.Write(io, false)
			clear(io.Data)
			v.await(io.Token)
			v.expectBlock(0, value+1)
		}
	})
}

func TestZerosTakeSpaceOnlyOnRequest(t *testing.T) {
	for _, allocate := range []bool{false, true} {
		v := newVolume(t)
		io := &raid.IO{Token: v.nextID(), Bytes: raid.BlockBytes, Data: make([]byte, raid.BlockBytes)}
		v.Write(io, allocate)
		v.await(io.Token)
		space := v.Map.Blocks.Space()
		expect(t, "space is allocated", space.Free < space.Pool, allocate)
	}
}

func TestAMapWithTooManyWaitingRequestsAdmitsNoMore(t *testing.T) {
	v := newVolumeWithA(t)
	v.restart()
	v.diskStuck = true
	for v.Admitting(true, false) && v.Map.Blocks.Waiting() <= mapWaitingMax {
		v.Read(&raid.IO{Token: v.nextID(), Bytes: raid.BlockBytes})
	}
	expect(t, "waiting requests", v.Map.Blocks.Waiting(), mapWaitingMax)
}

func TestAReportOutlastsOnlyADirectHandoff(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*served)
		kept      bool
	}{
		"to this node":      {nothing, true},
		"via another owner": {func(v *served) { v.Epoch-- }, false},
		"after a stop":      {func(v *served) { v.Stops.Violations = []*rule.Violation{{}} }, false},
	} {
		v := newVolume(t)
		c.meanwhile(v)
		v.opening = true
		v.restart()
		expect(t, name, v.Space != nil, c.kept)
	}
}

// Hosts must not use a replica, so they wait for the role unless it can never be read.
func TestWhenTheRoleOfAVolumeIsKnown(t *testing.T) {
	thick := newRig(t).create(false)
	expect(t, "without a map", thick.RoleKnown() && !thick.Map.Replica(), true)
	v := newVolumeWithA(t)
	expect(t, "with a map", v.RoleKnown(), true)
	v.loseMap()
	expect(t, "before the map is read", v.RoleKnown(), false)
	v.Stop()
	expect(t, "without an owner", v.RoleKnown(), false)
	v.Conf.Data.LostRows = 1
	expect(t, "with lost rows", v.RoleKnown(), true)
	v.Conf.Data.LostRows, v.Conf.Data.Holes = 0, true
	expect(t, "forced online", v.RoleKnown(), true)
}

func TestWhenAMapNeedsItsNextTurn(t *testing.T) {
	deleteA := func(v *served) {
		gen := v.stored()[0].Gen
		v.job(func(k *blockmap.Keeper, token uint64) { k.Delete(token, gen) })
	}
	for name, c := range map[string]struct {
		work         func(*served)
		timer, waits bool
	}{
		"no work":            {nothing, false, true},
		"an outdated report": {func(v *served) { v.Map.reportSoon() }, true, false},
		"but no lease": {func(v *served) { v.leaseLost = true; v.run(second); v.Map.reportSoon() },
			false, false},
		"a deletion": {func(v *served) { v.diskStuck = true; v.Map.Blocks.Snapshots.Delete(99, 1); v.run(second) },
			true, false},
		"a finished deletion": {func(v *served) { deleteA(v); v.run(second) }, false, true},
		"a call": {func(v *served) { v.diskStuck = true; _, _ = v.ask(request{Op: wire.SnapshotCreate, Name: "b"}) },
			true, false},
		"a new job": {func(v *served) { v.Map.Ask((*blockmap.Keeper).List, func(blockmap.Result) {}) }, false, false},
		"a read for the map": {func(v *served) { v.Map.Inspect(1, 0, raid.BlockBytes, func(raid.Completion) {}) },
			false, false},
		"a request for the owner": {func(v *served) { v.startWrite(0, 1, 3) }, false, false},
		"a group's rollback": {func(v *served) {
			v.commit(&membership.GroupCreate{Name: "vm", Volumes: []raid.VolumeID{v.ID}})
			v.backupsLag = true
			v.decideRollback(v.takeSet("b", membership.SetManual))
			v.run(second)
		}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			v.run(second)
			c.work(v)
			expect(t, "a timer runs", v.Map.NextNs() != blockmap.NeverNs, c.timer)
			expect(t, "it waits for input", v.Map.Waits(), c.waits)
			expect(t, "it is idle", v.Map.IdleUntilNs(0, second) != 0, c.waits)
		})
	}
}

func TestWantsAreNotOverlooked(t *testing.T) {
	expect(t, "none", new(Wants).Any(), false)
	expect(t, "a notice", (&Wants{Notices: []Notice{{}}}).Any(), true)
	expect(t, "a metadata backup", (&Wants{Copies: true}).Any(), true)
}
