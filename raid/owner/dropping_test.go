package owner_test

import (
	"fmt"
	"testing"

	. "clade/raid"
)

func TestHowLongAFaultyDiskStaysInSync(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	hang := func() {
		w.mute = silent(diskC)
		w.begin(0, 2)
		tr.run()
	}
	expire := func() { w.o.NodeDead(tr.now, DiskSet{diskC}) }
	judge := func(h DiskHealth) { tr.scheduler.PeerActivity(tr.now, verdictOnC(h)) }
	for _, c := range []struct {
		name   string
		fault  func()
		wantMs int64
	}{
		{"its node is dead", func() { tr.lose(diskC) }, 0},
		{"it is unreachable", func() { w.cut(diskC) }, 150},
		{"and reported again", func() { w.cut(diskC); tr.pass(100 * ms); w.o.Connected(tr.now, diskC, false) }, 50},
		{"it reconnects", func() { w.reconnect(diskC) }, never},
		{"its node has no lease", func() { expire(); w.write(0, 2) }, never},
		{"and it is silent", func() { expire(); hang() }, 150},
		{"its node has a new lease", func() { expire(); w.o.NodeAlive(tr.now, DiskSet{diskC, 9}); hang() }, 1010},
		{"it hangs", hang, 1010},
		{"beside a stale disk", func() { tr.drop(diskD); hang() }, 1010},
		{"while another reconnects", func() {
			hang()
			tr.pass(900 * ms)
			w.held = is[*ReqStart]
			w.reconnect(diskB)
		}, 2110},
		{"it stores no in-sync list", func() { w.mute = silent(diskC); w.o.KeepInSyncLists(tr.now) }, 3010},
		{"it does not start", func() { tr.pass(second); w.mute = silent(diskC); w.reconnect(diskC) }, 3010},
		{"load explains its delay", func() { judge(DiskHealth{GraceNs: 1500 * ms}); hang() }, 1510},
		{"it is persistently slow", func() { judge(DiskHealth{Persistent: true}); hang() }, 0},
		{"it is slow and delays a write", func() {
			judge(DiskHealth{Verdict: DiskSlow, GraceNs: 9 * second})
			hang()
		}, 1510},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = judgedTrace(t, 2)
			c.fault()
			expect(t, "ms in sync", tr.timeUntil(func() bool { return !tr.v.Member(diskC).InSync }), c.wantMs)
		})
	}
}

func TestANeededDiskGetsTheFullTimeBeforeASuspension(t *testing.T) {
	tr, w := leftC(t)
	w.mute = silent(diskA)
	w.begin(0, 2)
	expect(t, "ms until the suspension", tr.timeUntil(w.o.Suspended), 3010)
}

func TestOfTwoSilentDisksTheSlowerIsDroppedFirst(t *testing.T) {
	for block, slower := range []DiskID{diskA, diskB} {
		t.Run(fmt.Sprint("disk ", slower), func(t *testing.T) {
			tr, w := judgedTrace(t, 2)
			w.mute = silent(diskA, diskB)
			for _, block := range []int{block, 1 - block} {
				tr.now += 2 * ms
				w.begin(block, 2)
				tr.run()
			}
			tr.now += 2 * ms // so that both time out in the same turn
			tr.pass(3100 * ms)
			expect(t, "the first to be dropped", w.proposals(CmdStale)[0].Disk, slower)
		})
	}
}

// If two disks of a node's volumes are late, the cause is probably not a disk.
func TestADiskThatIsLateForAnotherVolumePreventsAnEarlyDrop(t *testing.T) {
	owners := ownersOfOneNode(t, 2, 1, 2)
	for block, w := range owners {
		w.write(0, 1)
		w.mute = silent(DiskID(block + 1))
		w.begin(block, 2)
	}
	passTogether(owners, 2*second)
	for _, w := range owners {
		w.mustKeepAllDisks()
	}
}

func TestADropIsWithdrawnWhenItsReasonEnds(t *testing.T) {
	for name, c := range map[string]struct{ before, after DiskHealth }{
		"no longer slow":          {DiskHealth{Persistent: true, GraceNs: 9 * second}, DiskHealth{GraceNs: 9 * second}},
		"load explains the delay": {DiskHealth{}, DiskHealth{GraceNs: 9 * second}},
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := judgedTrace(t, 2)
			w.mute, w.shelve = silent(diskC), only(CmdStale)
			w.begin(0, 2)
			tr.hear(verdictOnC(c.before), 1100*ms)
			expect(t, "the drop is proposed", len(w.pending) > 0, true)
			w.pending, w.shelve = nil, nil // Raft has lost the proposals
			tr.hear(verdictOnC(c.after), second)
			expect(t, "in sync", tr.v.Member(diskC).InSync, true)
		})
	}
}

func TestASuspensionEndsOnlyWhenTheDiskAnswers(t *testing.T) {
	for name, fault := range map[string]func(*tracedOwner){
		"its node has no lease": func(w *tracedOwner) { w.o.NodeDead(w.tr.now, DiskSet{diskA}) },
		"it reconnects":         func(w *tracedOwner) { w.cut(diskA); w.tr.pass(200 * ms); w.connect(diskA) },
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := leftC(t)
			w.mute = silent(diskA)
			token := w.begin(0, 2)
			tr.run()
			fault(w)
			tr.pass(300 * ms)
			expect(t, "suspensions", w.count(EventSuspended), 1)
			expect(t, "resumptions", w.count(EventResumed), 0)
			w.mute = nil
			tr.run()
			expect(t, "resumptions after the answer", w.count(EventResumed), 1)
			w.mustAck(token, 0, 2)
		})
	}
}

func TestANeededDiskThatRefusesIsRestartedOnceASecond(t *testing.T) {
	_, w := leftC(t)
	w.refuse = to[*ReqPrepare](diskA)
	w.begin(0, 2)
	expect(t, "Starts", sentWithin[*ReqStart](w, 2500*ms), "A A A")
}

func TestHowLongAResyncingDiskMayDelayARecord(t *testing.T) {
	for graceMs, wantMs := range map[int64]int64{0: 1510, 1800: 1810} {
		t.Run(fmt.Sprint("a grace of ", graceMs), func(t *testing.T) {
			tr, w := judgedTrace(t, 1)
			tr.drop(diskC)
			w.held = last
			tr.restore(diskC)
			tr.pass(300 * ms)
			tr.scheduler.PeerActivity(tr.now, verdictOnC(DiskHealth{GraceNs: graceMs * ms}))
			w.write(0, 2)
			tooSlow := func() bool { return w.reported(EventDropped, "too slow") == 1 }
			expect(t, "ms until the resync is aborted", tr.timeUntil(tooSlow), wantMs)
		})
	}
}

// Its InSync may still apply, so commits wait for the disk until Raft has a later version.
func TestAResyncedDiskLeavesTheWriteSetOnlyInALaterVersion(t *testing.T) {
	tr, w := staleC(t)
	w.shelve = func(VolumeCommand) bool { return true }
	tr.restore(diskC)
	tr.pass(300 * ms)
	awaited := func() bool { return w.o.Status().Waiting.Has(diskC) }
	tr.change(unrelated)
	expect(t, "awaited after an unrelated change", awaited() && w.count(EventDropped) == 1, true)
	tr.lose(diskC)
	tr.run()
	w.o.SetVolume(tr.now, tr.v)
	expect(t, "awaited in the version of its InSync", awaited(), true)
	tr.change(unrelated)
	expect(t, "awaited in the next version", awaited(), false)
}

func TestWhatAnOwnerMakesOfAStartedReply(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*DiskReply)
		want CommandKind
		why  string
	}{
		"damage":             {func(r *DiskReply) { r.Damaged = true }, CmdDamaged, ReportsDamage},
		"an unknown record":  {func(r *DiskReply) { r.EndSeq++ }, CmdDamaged, ReportsDamage},
		"an earlier journal": {func(r *DiskReply) { r.EndSeq-- }, CmdStale, "does not match"},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := writtenTrace(t)
			w.held = is[*ReqStart]
			w.reconnect(diskC)
			started := intercept[*ReqStart](w, diskC)
			c.edit(started)
			w.deliver(started)
			expect(t, "the command", w.offered[1].Kind, c.want)
			expect(t, "reports", w.reported(EventDropped, c.why), 1)
		})
	}
}

func TestWhichDisksASuspendedVolumeNamesAsBehind(t *testing.T) {
	var tr *trace
	damage := func() { tr.disk(diskA).Damage() }
	for _, c := range []struct {
		name             string
		fault            func()
		salvages, behind bool
	}{
		{"an old image", func() { tr.disk(diskA).LoseTail(3) }, false, true},
		{"a blank disk", func() { tr.blank(diskA) }, true, false},
		{"a damaged disk", damage, false, false},
		{"a damaged disk that can be salvaged", damage, true, true},
		{"bad blocks", func() { tr.disk(diskA).LoseInPlace(RowKey{}, 1); tr.lose(diskB) }, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var w *tracedOwner
			tr, w = staleC(t)
			if c.salvages {
				w.o.AllowSalvage()
			}
			c.fault()
			w.reconnect(diskA)
			tr.run()
			expect(t, "suspended", w.o.Suspended(), true)
			expect(t, "A is behind", w.o.Behind().Has(diskA), c.behind)
		})
	}
}

// Only an undone restore explains why a damaged disk looks intact again.
func TestDamageIsNotForgottenWithTheNextStream(t *testing.T) {
	tr, w := staleC(t)
	intact := tr.disk(diskA).Copy()
	tr.disk(diskA).Damage()
	w.reconnect(diskA)
	tr.run()
	tr.disks[diskA-1] = intact
	w.reconnect(diskA)
	tr.run()
	expect(t, "suspended", w.o.Suspended(), true)
}

func TestWhenADiskGetsANewStream(t *testing.T) {
	tr, w := writtenTrace(t)
	expect(t, "after a break", sent[*ReqStart](w, func() { w.cut(diskC) }), "")
	expect(t, "after the return", sent[*ReqStart](w, func() { w.connect(diskC) }), "C")
	expect(t, "on a replaced connection", sent[*ReqStart](w, func() { w.connect(diskC) }), "C")
	expect(t, "when it is opened", sent[*ReqStart](w, func() { w.o.Opened(tr.now, diskC); w.o.Opened(tr.now, 9) }), "")

	w.held = to[*ReqPrepare](diskA)
	token := w.begin(0, 2)
	tr.run()
	lost := take[*ReqPrepare](w, diskA)[0]
	w.held = nil
	expect(t, "after a gap", sent[*ReqStart](w, func() { w.nack(lost, NackGap) }), "A")
	w.mustAck(token, 0, 2)

	w.held = is[*ReqStart]
	w.reconnect(diskB)
	expect(t, "while it is silent", sentWithin[*ReqStart](w, 700*ms), "B B B")
	w.reconnect(diskB)
	expect(t, "the delay on the next connection", sentWithin[*ReqStart](w, 200*ms), "B B")
}

// A Start would rule a disk with old data out for a rewind.
func TestOnlyAnEmptyDiskIsStartedDuringASuspension(t *testing.T) {
	for stale, want := range map[Seq]struct{ during, after string }{0: {"C", "A"}, 2: {"", "A C"}} {
		t.Run(fmt.Sprint("stale as of ", stale), func(t *testing.T) {
			tr, w := staleC(t)
			tr.change(func(v *Volume) { v.Member(diskC).Stale = stale })
			tr.lose(diskA)
			tr.run()
			expect(t, "Starts", sent[*ReqStart](w, func() { tr.restore(diskC) }), want.during)
			expect(t, "Starts when A is back", sent[*ReqStart](w, func() { tr.restore(diskA); tr.pass(20 * ms) }),
				want.after)
		})
	}
}

// The old connection may still be sending the record when the disk acknowledges it on the new one.
func TestARecordOnABrokenStreamIsNotOverwritten(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = to[*ReqPrepare](diskA)
	w.begin(0, 2)
	tr.run()
	old := take[*ReqPrepare](w, diskA)[0]
	w.held = nil
	w.reconnect(diskA)
	for range 4 {
		w.write(0, 3)
		tr.pass(10 * ms)
	}
	expect(t, "its seq", old.Rec.Seq, 2)
	expect(t, "its data", old.Rec.Blocks[0].Data[0], 2)
}

func TestOnlyADispensableSourceOfAResyncIsProbed(t *testing.T) {
	for m, want := range map[int]string{1: "", 2: "A:0"} {
		t.Run(fmt.Sprint("2+", m), func(t *testing.T) {
			tr, w := judgedTrace(t, m)
			tr.drop(diskC)
			w.write(0, 2)
			w.held = to[*ReqRegions](diskA)
			tr.restore(diskC)
			expect(t, "empty Fills", sentWithin[*ReqFill](w, 11*second), want)
		})
	}
}

// If the other disk were lost too, either of them should be able to end the suspension.
func TestADiskStaysInSyncWhileAnotherHasYetToStart(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = is[*ReqStart]
	w.reconnect(diskB)
	tr.lose(diskC)
	tr.pass(100 * ms)
	expect(t, "in sync", tr.v.Member(diskC).InSync, true)
	w.held = nil
	tr.run()
	expect(t, "in sync when B has started", tr.v.Member(diskC).InSync, false)
}

func TestAResyncedDiskIsDroppedBeforeRaftListsIt(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*tracedOwner)
		want  CommandKind
	}{
		"it reports damage": {func(w *tracedOwner) { w.tr.disk(diskC).Damage(); w.reconnect(diskC) }, CmdDamaged},
		"in a suspension":   {func(w *tracedOwner) { w.tr.lose(diskA); w.tr.lose(diskC) }, CmdStale},
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := staleC(t)
			w.shelve = only(CmdInSync)
			tr.restore(diskC)
			tr.pass(300 * ms)
			w.offered = nil
			c.fault(w)
			tr.pass(500 * ms)
			expect(t, "proposals", len(w.offered), 1)
			expect(t, "the command", w.offered[0].Kind, c.want)
			expect(t, "commits wait for it", w.o.Status().Waiting.Has(diskC), false)
		})
	}
}

func TestAStaleDiskStaysOutWhileItsNodeDistrustsIt(t *testing.T) {
	for name, c := range map[string]struct {
		verdict DiskHealth
		rejoins bool
	}{
		"it works":             {DiskHealth{}, true},
		"it is on probation":   {DiskHealth{Probation: true}, false},
		"it was slow for long": {DiskHealth{Persistent: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := judgedTrace(t, 2)
			tr.drop(diskC)
			tr.restore(diskC)
			tr.hear(verdictOnC(c.verdict), 300*ms)
			expect(t, "it rejoins", w.count(EventRejoin) > 0, c.rejoins)
		})
	}
}

func TestOnlyALongAbsenceRestartsTheTimeOfARecord(t *testing.T) {
	for awayMs, wantMs := range map[int64]int64{100: 410, 200: 1010} {
		t.Run(fmt.Sprint(awayMs, " ms"), func(t *testing.T) {
			tr, w := judgedTrace(t, 1)
			w.held = to[*ReqPrepare](diskC)
			w.begin(0, 2)
			tr.run()
			tr.pass(500 * ms)
			w.cut(diskC)
			tr.now += awayMs * ms
			w.connect(diskC)
			expect(t, "ms in sync", tr.timeUntil(func() bool { return !tr.v.Member(diskC).InSync }), wantMs)
		})
	}
}
