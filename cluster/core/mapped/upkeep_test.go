package mapped

import (
	"bytes"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

func keepHourly(v *served, n uint16) {
	v.must(request{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Hourly: n}})
}

// scheduledHours returns the hours in which the scheduled snapshots were taken, as digits.
func (v *served) scheduledHours() (digits string) {
	for _, s := range v.stored() {
		if s.Flags&blockmap.Scheduled != 0 {
			digits += string(rune('0' + (s.TimeMs-mondayMs)*ms/hourNs))
		}
	}
	return digits
}

func TestAScheduleDeletesOnlyWhatNobodyNeeds(t *testing.T) {
	oldest := func(v *served) blockmap.Snapshot { return v.stored()[0] }
	for name, c := range map[string]struct {
		meanwhile func(*served)
		hours     string
		stored    int
	}{
		"unused":   {nothing, "1", 1},
		"kept":     {func(v *served) { v.must(request{Op: wire.SnapshotKeep, Name: oldest(v).Name}) }, "1", 2},
		"cloned":   {func(v *served) { v.clone(oldest(v).Name) }, "01", 2},
		"off":      {func(v *served) { keepHourly(v, 0) }, "0", 1},
		"in trash": {func(v *served) { v.Conf.Trash = &membership.Trash{} }, "0", 1},
		"replica":  {makeReplica, "0", 1},
		"no clock": {func(v *served) { v.rig.node.Known.Clock.NowMs = 0 }, "0", 1},
		"full":     {func(v *served) { v.fill(0, 1) }, "0", 1},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			keepHourly(v, 1)
			v.run(second)
			c.meanwhile(v)
			v.skip(hourNs)
			expect(t, "hours with a scheduled snapshot", v.scheduledHours(), c.hours)
			expect(t, "snapshots", len(v.stored()), c.stored)
			expect(t, "a deletion is reported", v.logged("past its retention"), name == "unused")
			expect(t, "schedule error", v.Space.ScheduleError, "")
		})
	}
}

// For a member of a group, a rule takes group snapshots. They replace the volume's own one by one.
func TestSnapshotsFromBeforeJoiningAGroupExpireAsTheRuleSays(t *testing.T) {
	for own, want := range map[uint16][]string{0: {"01", "1", ""}, 1: {"012", "123", "234"}} {
		v := newVolume(t)
		keepHourly(v, own)
		v.commit(&membership.SnapshotRule{Schedule: membership.SetSchedule{Hourly: 3}})
		v.run(second)
		v.skip(hourNs)
		v.commit(&membership.GroupCreate{Name: "vm", Volumes: []raid.VolumeID{v.ID}})
		for i, hours := range want {
			v.skip(hourNs)
			v.takeSet("set"+string(rune('a'+i)), membership.SetScheduled)
			v.run(second)
			expect(t, "hours with a snapshot of the volume alone", v.scheduledHours(), hours)
		}
	}
}

func TestRetentionWaitsForATransfer(t *testing.T) {
	for name, c := range map[string]struct {
		id, base int // indexes of the snapshots; -1: none
		hours    string
	}{
		"of the snapshot":     {0, -1, "01"},
		"that builds on it":   {1, 0, "01"},
		"of another snapshot": {1, -1, "1"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			keepHourly(v, 1)
			v.run(second)
			v.snapshot("manual")
			v.nowNs = hourNs - sendingNs*2/3
			v.run(turnNs)
			stream := streamOf(v.stored()[c.id])
			if c.base >= 0 {
				stream.Base = v.stored()[c.base].ID
			}
			v.step(wire.TransferRequest{Step: wire.StepChanges, Stream: stream})
			for range 3 {
				v.skip(sendingNs / 2)
				v.step(wire.TransferRequest{Step: wire.StepRead, Stream: stream, Spans: firstBlock})
			}
			expect(t, "during the transfer", v.scheduledHours(), c.hours)
			v.skip(sendingNs)
			expect(t, "after the transfer has stopped", v.scheduledHours(), "1")
		})
	}
}

func TestAReplicaPrunesItsOldestPointUnlessItIsBeingSent(t *testing.T) {
	v := newVolume(t)
	old := v.take("old", blockmap.Received)
	v.snapshot("manual")
	current := v.take("current", blockmap.Received)
	v.step(wire.TransferRequest{Step: wire.StepChanges, Stream: streamOf(old)})
	v.setLink(blockmap.Link{ID: [16]byte{1}, Role: blockmap.Replica, Current: current.ID})
	v.run(second)
	v.expectSnapshots("old manual current")
	v.skip(sendingNs)
	v.expectSnapshots("manual current")
}

func TestWritesWithoutSpaceFailBeforeTheHostAbandonsTheDevice(t *testing.T) {
	const unwritten = 1000
	v := newVolume(t)
	v.fill(0, 1)
	v.skip(stalledNs / 2)
	expect(t, "stalled early", v.Map.Stalled(v.nowNs), false)
	expect(t, "an early write", v.await(v.startWrite(unwritten, 1, 2)).Kind, raid.DoneDropped)
	v.skip(fullWaitNs)
	expect(t, "stalled", v.Map.Stalled(v.nowNs), true)
	expect(t, "reported as full", v.Space.Full, true)
	expect(t, "a late write", v.await(v.startWrite(unwritten, 1, 2)).Kind, blockmap.DoneNoSpace)

	v.write(0, 2*fullBlocks, 0) // a trim
	v.run(second)
	expect(t, "stalled after a trim", v.Map.Stalled(v.nowNs), false)
	expect(t, "reported as full after a trim", v.Space.Full, false)
	v.write(unwritten, 1, 2)
}

func TestAPoolGrowsBeyondTheVolumesSizeOnlyForSnapshots(t *testing.T) {
	v := newVolume(t)
	v.write(0, 600, 1)
	want := v.PoolWant()
	if want.MostMiB == 0 || want.MostMiB > volumeMiB || !want.Urgent {
		t.Errorf("without snapshots: %+v", want)
	}
	v.snapshot("a")
	v.run(lookNs)
	expect(t, "with a snapshot", v.PoolWant().MostMiB, membership.UnboundedMiB)
}

func TestAVolumeIsIdleOnlyWithoutWork(t *testing.T) {
	for name, c := range map[string]struct {
		work func(*served)
		idle bool
	}{
		"none":               {nothing, true},
		"a write in flight":  {func(v *served) { v.diskStuck = true; v.await(v.startWrite(0, 1, 3)) }, false},
		"no lease":           {func(v *served) { v.leaseLost = true; v.run(second) }, false},
		"a pool that is low": {func(v *served) { v.write(0, 600, 1) }, false},
		"full disks":         {func(v *served) { v.Map.Cramped(true) }, false},
		"a new version":      {func(v *served) { v.Conf.Data.Ver++ }, false},
		"an outdated report": {func(v *served) { v.Map.reportSoon() }, false},
		"an eviction":        {func(v *served) { v.eviction.unconfirmed = true }, false},
		"a pending proposal": {func(v *served) {
			v.raftDown = true
			_, _ = v.ask(request{Op: wire.SnapshotShow, Name: "a", Slot: new(9)})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			v.run(second)
			c.work(v)
			expect(t, "idle", v.Map.IdleUntilNs(0, 10*second) > v.nowNs, c.idle)
		})
	}
}

func TestAnIdleVolumeWakesForItsSchedule(t *testing.T) {
	const interval = 10 * second
	v := newVolume(t)
	keepHourly(v, 2)
	v.run(second)
	sleeps := func(busyNs int64) bool { return v.Map.IdleUntilNs(busyNs, interval) > v.nowNs+lookNs }
	expect(t, "sleeps after the snapshot", sleeps(0), true)
	expect(t, "sleeps before it has reported a write", sleeps(v.nowNs), false)
	v.skip(hourNs - v.nowNs - interval/2)
	expect(t, "sleeps just before the hour", sleeps(0), false)
}

// startReceive begins to receive an increment over the oldest snapshot.
func (v *served) startReceive() {
	stream := incoming
	stream.Base = v.stored()[0].ID
	v.step(wire.TransferRequest{Step: wire.StepBegin, Stream: stream})
}

func TestAScheduledSnapshotThatFailsIsRetriedAfterAPause(t *testing.T) {
	for name, c := range map[string]struct {
		clockMs int64 // by which the clock is set after the failure
		taken   bool
	}{"soon": {0, false}, "later": {5000, true}, "the clock is set back": {-600_000, true}} {
		v := newVolume(t)
		keepHourly(v, 5)
		v.run(second)
		v.startReceive()
		v.skip(hourNs * 3 / 2)
		expect(t, "an error during the receive", v.Space.ScheduleError, "")
		v.must(request{Op: wire.SnapshotAbort})
		v.rig.node.Known.Clock.NowMs += c.clockMs
		v.run(second)
		expect(t, name, v.scheduledHours() == "01", c.taken)
	}
}

func TestAScheduleThatIsHeldUpIsReportedAfterAnHour(t *testing.T) {
	v := newVolume(t)
	keepHourly(v, 5)
	v.run(second)
	v.Map.upkeep.busy = true
	v.skip(hourNs)
	expect(t, "when it is due", v.Space.ScheduleError, "")
	v.skip(overdueNs)
	expect(t, "an hour later", strings.Contains(v.Space.ScheduleError, "over an hour"), true)
	v.Map.upkeep.scheduleErr = blockmap.ErrBusy
	v.run(lookNs)
	expect(t, "after a temporary failure", strings.Contains(v.Space.ScheduleError, "over an hour"), true)
	v.Map.upkeep.scheduleErr = blockmap.ErrMany
	v.run(lookNs)
	expect(t, "after a refusal", v.Space.ScheduleError, blockmap.ErrMany.Error())
	expect(t, "snapshots", v.scheduledHours(), "0")
}

// An operator who lowers the retention by mistake has until the next snapshot to correct it.
func TestAShorterRetentionAppliesWithTheNextSnapshot(t *testing.T) {
	v := newVolume(t)
	keepHourly(v, 3)
	v.run(second)
	v.skip(hourNs)
	v.skip(hourNs)
	keepHourly(v, 1)
	v.run(second)
	expect(t, "before it", v.scheduledHours(), "012")
	v.skip(hourNs)
	expect(t, "after it", v.scheduledHours(), "3")
}

func TestATimeZoneNeedsItsFeatureLevel(t *testing.T) {
	v := newVolume(t)
	zoned := request{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Daily: 1, Timezone: "UTC"}}
	v.must(zoned)
	v.State.FeatureLevel = int(membership.CapScheduleZones) - 1
	_, err := v.ask(zoned)
	expectError(t, err, "upgrade finish")
	keepHourly(v, 1)
}

func TestOnlyRecentWritesLetAVolumeAskOthersForSpace(t *testing.T) {
	v := newVolume(t)
	v.fill(0, 1)
	expect(t, "while hosts write", v.Space.Short, true)
	v.skip(writingNs)
	expect(t, "after they have stopped", v.Space.Short, false)
	v.restart()
	v.Map.Cramped(true)
	v.run(lookNs)
	expect(t, "after a takeover", v.Space.Short, false)
	v.write(0, 1, 2)
	v.Map.Cramped(false)
	v.await(v.startWrite(1000, 1, 2))
	v.run(lookNs)
	expect(t, "if the pool can grow", v.Space.Short || v.Space.Full, false)
}

// A copy is optional work, for which no snapshot is deleted.
func TestACopyThatFillsThePoolDoesNotMakeItShort(t *testing.T) {
	v := newVolume(t)
	q := v.beginReceive()
	q.Spans, q.Data = []wire.Span{{Bytes: transferIOBytes}}, bytes.Repeat([]byte{7}, transferIOBytes)
	for !v.step(q).Again {
		q.Spans[0].Offset += transferIOBytes
	}
	v.await(v.startWrite(0, 1, 1)) // it is refused
	v.Map.Cramped(true)
	v.run(lookNs)
	expect(t, "during the copy", v.Map.Short(), false)
	q.Step, q.Clone = wire.StepEnd, true
	v.step(q)
	v.run(lookNs)
	expect(t, "after it", v.Map.Short(), false)
}

func TestOnlyRecentTransfersAreRemembered(t *testing.T) {
	var u upkeep
	u.have.Snapshots = []blockmap.Snapshot{{Gen: 1, ID: [16]byte{1}}, {Gen: 2, ID: [16]byte{2}}}
	u.noteSending(0, [16]byte{3}, [16]byte{1})
	u.noteSending(0, [16]byte{3}, [16]byte{2})
	u.noteSending(0, [16]byte{4}, [16]byte{2})
	u.noteSending(0, [16]byte{4}, [16]byte{2})
	expect(t, "transfers", len(u.sending), 3)
	u.noteRead(sendingNs, [16]byte{4})
	expect(t, "the base of a stalled one", u.isSending(sendingNs+1, 1), false)
	expect(t, "the base of one that reads", u.isSending(sendingNs+1, 2), true)
	u.noteSending(sendingNs+1, [16]byte{5}, [16]byte{})
	expect(t, "transfers later", len(u.sending), 2)
}

func TestAVolumeWithoutAScheduleToFollowReportsNoDelay(t *testing.T) {
	for name, state := range map[string]func(*served){
		"a replica": makeReplica,
		"no clock":  func(v *served) { v.rig.node.Known.Clock.NowMs = 0 },
	} {
		v := newVolume(t)
		keepHourly(v, 1)
		v.run(second)
		state(v)
		v.skip(hourNs)
		v.skip(2 * overdueNs)
		expect(t, name, v.Space.ScheduleError, "")
	}
}

func TestAScheduleThatIsSwitchedOffKeepsItsSnapshots(t *testing.T) {
	v := newVolume(t)
	keepHourly(v, 1)
	v.run(second)
	v.nowNs = hourNs - sendingNs/2
	v.run(turnNs)
	v.step(wire.TransferRequest{Step: wire.StepChanges, Stream: streamOf(v.stored()[0])})
	v.skip(sendingNs / 2) // the first snapshot is surplus now, and waits for the transfer
	keepHourly(v, 0)
	v.skip(sendingNs)
	expect(t, "snapshots", v.scheduledHours(), "01")
}
