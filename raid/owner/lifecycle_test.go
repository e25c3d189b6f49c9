package owner_test

import (
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
	"clade/raid/rule"
)

func requestRewindToAB(v *Volume) { v.RewindTo = DiskSet{diskA, diskB} }
func forkAtC(v *Volume)           { v.Fork = Fork{Disk: diskC, Epoch: 1, Commit: 9} }
func forceWithoutC(v *Volume)     { v.GoneForGood = DiskSet{diskC} }

func TestWhichChangesEndAnActiveOwner(t *testing.T) {
	for _, c := range []struct {
		name     string
		edit     func(*Volume)
		releases int // only an epoch that is still its own, and not yet released
	}{
		{"a later epoch", func(v *Volume) { v.Epoch++ }, 0},
		{"another node", func(v *Volume) { v.Owner++ }, 0},
		{"another volume", func(v *Volume) { v.ID++ }, 1},
		{"a release", func(v *Volume) { v.Released = v.Epoch }, 0},
		{"a fork", forkAtC, 1},
		{"a rewind", requestRewindToAB, 1},
		{"a force", forceWithoutC, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w := writtenTrace(t)
			w.held = is[*ReqPrepare]
			inFlight := w.begin(0, 2)
			tr.change(unrelated)
			expect(t, "state before the change", w.o.State(), OwnerActive)
			queued := w.begin(2, 2)
			v := tr.v.Clone()
			c.edit(v)
			w.o.SetVolume(tr.now, v)
			w.o.SetVolume(tr.now, v)
			w.turn()
			expect(t, "reports of its end", w.count(EventDead), 1)
			expect(t, "the write in flight", w.done[inFlight].Kind, DoneMuted)
			expect(t, "the queued write", w.done[queued].Kind, DoneDropped)
			expect(t, "releases", len(w.proposals(CmdRelease)), c.releases)
		})
	}
}

func TestWhichChangesEndATakeover(t *testing.T) {
	for _, c := range []struct {
		name  string
		epoch Epoch
		edit  func(*Volume)
		want  OwnerState
	}{
		{"a fork", 1, forkAtC, OwnerFencing},
		{"a force", 1, forceWithoutC, OwnerFencing},
		{"a rewind that needs a later epoch", 1, requestRewindToAB, OwnerDead},
		{"a rewind in an epoch of its own", 1 << 30, requestRewindToAB, OwnerFencing},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr := newTrace21(t)
			tr.v.Epoch = c.epoch
			w := tr.takeover()
			w.held = is[*ReqFence]
			tr.change(c.edit)
			expect(t, "state", w.o.State(), c.want)
		})
	}
}

func TestARewindGivesMissingDisksTheirFullTime(t *testing.T) {
	tr := newTrace21(t)
	tr.v.Epoch, tr.gone = 1<<30, DiskSet{diskA, diskB}
	w := tr.takeover()
	tr.pass(4 * second)
	tr.change(requestRewindToAB)
	tr.pass(4 * second)
	expect(t, "ms until it releases the volume", tr.timeUntil(func() bool { return w.o.State() == OwnerDead }), 1000)
}

func TestATakeoverAsksAgainOnlyInANewVersion(t *testing.T) {
	tr := newTrace21(t)
	tr.now = 100 * ms // less than the time between two attempts
	w := tr.takeover()
	w.shelve = only(CmdActivate)
	tr.run()
	expect(t, "in the same version", sent[*ReqFence](w, func() { w.o.SetVolume(tr.now, tr.v) }), "")
	expect(t, "in a new version", sent[*ReqFence](w, func() { tr.change(unrelated) }), "A B C")
}

func TestAnOwnerIgnoresRepliesThatAreNotForIt(t *testing.T) {
	for name, garble := range map[string]func(*DiskReply){
		"another volume":          func(r *DiskReply) { r.Vol++ },
		"another epoch":           func(r *DiskReply) { r.Epoch++ },
		"another stream":          func(r *DiskReply) { r.Stream++ },
		"an unknown disk":         func(r *DiskReply) { r.Disk = 9 },
		"its own fence":           func(r *DiskReply) { r.Kind, r.Nack, r.Fence = RepNack, NackFence, r.Epoch },
		"a refusal of a read":     func(r *DiskReply) { r.Kind, r.Nack, r.ID, r.Fence = RepNack, NackRefused, 99, 9 },
		"a fence without refusal": func(r *DiskReply) { r.Kind, r.Nack, r.Fence = RepShards, NackFence, 9 },
		"a late report":           func(r *DiskReply) { r.Kind, r.Report = RepReport, &Report{Start: r.Epoch} },
		"a repeated Started":      func(r *DiskReply) { r.Kind, r.Damaged = RepStarted, true },
		"an unrequested wipe":     func(r *DiskReply) { r.Kind = RepWiped },
	} {
		t.Run(name, func(t *testing.T) {
			tr, w := writtenTrace(t)
			w.held = to[*ReqPrepare](diskA)
			token := w.begin(0, 2)
			ack := intercept[*ReqPrepare](w, diskA)
			garbled := *ack
			garble(&garbled)
			w.deliver(&garbled)
			expect(t, "answered without A", w.acked(token), false)
			w.deliver(ack)
			w.mustAck(token, 0, 2)
			expect(t, "all disks are in sync", tr.inSync(diskA, diskB, diskC), true)
		})
	}
}

func TestAFencedOwnerReportsTheFenceOnce(t *testing.T) {
	tr, w := writtenTrace(t)
	for _, d := range tr.disks {
		d.Handle(&ReqFence{Envelope: Envelope{Epoch: 9}})
	}
	w.begin(0, 2)
	tr.run()
	expect(t, "reports", w.count(EventFenced), 1)
}

func TestOnlyTheAnswerToAWipeLetsAnEmptyDiskJoin(t *testing.T) {
	tr, w := staleC(t)
	w.held = is[*ReqWipe]
	tr.blank(diskC)
	tr.pass(300 * ms)
	wiped := intercept[*ReqWipe](w, diskC)
	other := *wiped
	other.ID--
	w.deliver(&other)
	expect(t, "joins after another answer", w.o.Status().Joining.Has(diskC), false)

	w.held = last
	w.deliver(wiped)
	filled := intercept[*ReqFill](w, diskC)
	other.ID = filled.ID
	w.deliver(&other) // the resync would restart, and never get its answer
	w.deliver(filled)
	expect(t, "all disks are in sync", tr.inSync(diskA, diskB, diskC), true)
}

func TestAnOwnerThatViolatesAnInvariantFallsSilent(t *testing.T) {
	tr, w := writtenTrace(t)
	w.o.Written(tr.now, 0)
	w.begin(0, 2)
	rule.WithoutAssertions(func() { w.o.Guard().Require(false, "test") })
	expect(t, "it has effects", w.o.Turn().Any(), false)
}

func TestAHaltedOwnerKeepsTheVolumeUntilItIsReleased(t *testing.T) {
	tr := newTrace21(t)
	w := tr.takeover()
	w.o.Halt("a bug")
	tr.pass(100 * ms)
	expect(t, "releases", len(w.proposals(CmdRelease)), 0)
	w.shelve = only(CmdRelease)
	w.o.Release(tr.now)
	tr.pass(500 * ms)
	expect(t, "releases while Raft is slow", len(w.proposals(CmdRelease)), 2)
}

func TestAReleaseFinishesTheWritesInFlight(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = to[*ReqPrepare](diskA)
	inFlight := w.begin(0, 2)
	ack := intercept[*ReqPrepare](w, diskA)
	queued := w.begin(2, 2)
	w.o.Release(tr.now)
	write, read := w.begin(4, 2), w.beginRead(0, 1)
	tr.pass(100 * ms)
	for _, token := range []uint64{queued, write, read} {
		expect(t, "a request without a seq", w.done[token].Kind, DoneDropped)
	}
	w.o.Reply(tr.now, ack)
	w.turn()
	w.mustAck(inFlight, 0, 2)
	expect(t, "releases in the turn of the answer", len(w.proposals(CmdRelease)), 0)
	w.cut(diskB)
	expect(t, "the commit point goes to", sentWithin[*ReqCommit](w, 0), "A C")
	expect(t, "released epoch", tr.v.Released, tr.v.Epoch)
}

func TestARepeatedReleaseWaitsOneSecondInAll(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = is[*ReqPrepare]
	w.begin(0, 2)
	tr.run()
	w.o.Release(tr.now)
	tr.pass(600 * ms)
	w.o.Release(tr.now)
	expect(t, "ms until the release", tr.timeUntil(func() bool { return w.count(EventReleased) == 1 }), 400)
}

func TestAReleaseEndsATakeoverImmediately(t *testing.T) {
	tr := newTrace21(t)
	w := tr.takeover()
	w.held = is[*ReqFence]
	expect(t, "a barrier", w.ends(w.beginBarrier()), DoneDropped)
	w.held = nil
	w.o.Release(tr.now)
	tr.run()
	expect(t, "released epoch", tr.v.Released, tr.v.Epoch)
	expect(t, "active", tr.v.Active, false)
}

func TestWhenAHandoffThatCanWaitBegins(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	returned := func(held func(DiskRequest) bool, ns int64) {
		tr.drop(diskC)
		w.held = held
		tr.restore(diskC)
		tr.pass(ns)
	}
	for _, c := range []struct {
		name      string
		prepare   func()
		now, soon bool
	}{
		{"a healthy volume", func() {}, true, true},
		{"a takeover", func() { w.kill(); w = tr.takeover() }, false, false},
		{"a release", func() { w.o.Release(tr.now) }, false, false},
		{"a suspension", func() { tr.drop(diskC); tr.lose(diskA); tr.run() }, false, false},
		{"an absent disk", func() { tr.drop(diskC) }, true, true},
		{"a disk that has returned", func() { returned(nil, 10*ms) }, true, false},
		{"a disk that is being started", func() { returned(is[*ReqStart], 10*ms) }, true, false},
		{"a disk that does not start", func() { returned(is[*ReqStart], 300*ms) }, true, true},
		{"a disk that has started late", func() {
			returned(is[*ReqStart], 300*ms)
			w.o.Reply(tr.now, tr.disk(diskC).Handle(take[*ReqStart](w, diskC)[1]))
		}, true, false},
		{"a disk on probation", func() {
			returned(nil, 10*ms)
			tr.hear(verdictOnC(DiskHealth{Probation: true}), 50*ms)
		}, true, true},
		{"a resync", func() { returned(is[*ReqHeld], 300*ms) }, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = judgedTrace(t, 1)
			c.prepare()
			expect(t, "settled", w.o.Settled(false), c.now)
			expect(t, "and no resync is near", w.o.Settled(true), c.soon)
		})
	}
}

func TestABarrierWaitsUntilTheVolumeIsServed(t *testing.T) {
	t.Run("a disk has not started", func(t *testing.T) {
		tr, w := rostered(t, layout(2, 1))
		w.kill()
		w = tr.takeover()
		w.held = to[*ReqStart](diskC)
		tr.run()
		barrier := w.beginBarrier()
		expect(t, "the barrier", w.ends(barrier), 0)
		w.held = nil
		expect(t, "after the Start", w.ends(barrier), DoneBarrier)
	})
	for name, c := range map[string]struct {
		suspendedNs int64
		want        DoneKind
	}{"a short suspension": {100 * ms, DoneBarrier}, "a long suspension": {1100 * ms, DoneMuted}} {
		t.Run(name, func(t *testing.T) {
			tr, w := leftC(t)
			tr.lose(diskA)
			barrier := w.beginBarrier()
			tr.pass(c.suspendedNs)
			expect(t, "the barrier", w.done[barrier].Kind, 0)
			tr.restore(diskA)
			expect(t, "after the suspension", w.ends(barrier), c.want)
		})
	}
}

// Only one proposal can be in flight, and a command about a disk must not wait for housekeeping.
func TestHousekeepingWaitsForASteadyVolume(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*trace, *tracedOwner)
		want    int
	}{
		"steady":                 {func(*trace, *tracedOwner) {}, 1},
		"a disk has not started": {func(_ *trace, w *tracedOwner) { w.held = to[*ReqStart](diskC) }, 0},
		"suspended":              {func(tr *trace, _ *tracedOwner) { tr.run(); tr.lose(diskA); tr.lose(diskB) }, 0},
		"a resync": {func(tr *trace, w *tracedOwner) {
			tr.run()
			tr.drop(diskC)
			w.held = is[*ReqHeld]
			tr.restore(diskC)
		}, 0},
	} {
		for kind, enable := range map[CommandKind]func(*tracedOwner){
			CmdHistTrim: func(w *tracedOwner) { w.o.KeepInSyncLists(w.tr.now) },
			CmdLost:     func(w *tracedOwner) { w.o.RecordLostRows(false) },
		} {
			t.Run(name+" "+kind.String(), func(t *testing.T) {
				tr := epochsTrace(t, 6)
				tr.scrub.Lost = 1
				w := tr.takeover()
				w.shelve = only(kind)
				c.prepare(tr, w)
				tr.pass(300 * ms)
				expect(t, "proposals before all nodes know the command", len(w.proposals(kind)), 0)
				enable(w)
				tr.pass(100 * ms)
				expect(t, "proposals", len(w.proposals(kind)), c.want)
			})
		}
	}
}

// epochsTrace returns a volume without an owner that was written to in several epochs. Its owners
// trim a history of more than one range.
func epochsTrace(t testing.TB, epochs int) *trace {
	tr := newTrace21(t)
	tr.configure = func(c *Config) { c.HistKept = 1 }
	tr.passEpochs(epochs)
	return tr
}

func (tr *trace) passEpochs(n int) {
	for range n {
		w := tr.serve()
		w.write(0, 1)
		w.kill()
	}
}

func TestTheHistoryIsKeptForAStaleDisk(t *testing.T) {
	for name, c := range map[string]struct {
		epochsBefore, epochsAway int
		upto                     Epoch
	}{"it left recently": {8, 3, 7}, "it left early": {2, 9, 0}} {
		t.Run(name, func(t *testing.T) {
			tr := epochsTrace(t, c.epochsBefore)
			tr.lose(diskC)
			tr.passEpochs(c.epochsAway)
			tr.rosters = true
			var upto Epoch
			for _, trim := range tr.serve().proposals(CmdHistTrim) {
				upto = trim.Upto
			}
			expect(t, "trimmed up to epoch", upto, c.upto)
		})
	}
}

func TestOnlyACleanScrubClearsTheHolesOfAVolume(t *testing.T) {
	tr, w := writtenTrace(t)
	w.shelve = only(CmdWhole)
	tr.change(withHoles)
	expect(t, "proposals before a scrub", len(w.proposals(CmdWhole)), 0)
	w.scrubFor(100 * ms)
	expect(t, "proposals", len(w.proposals(CmdWhole)), 1)
}

func TestADeadOwnerReleasesWithoutWaitingForItsLastProposal(t *testing.T) {
	tr, w := writtenTrace(t)
	w.shelve = only(CmdStale)
	tr.lose(diskC)
	tr.run()
	w.o.Release(tr.now)
	tr.run()
	expect(t, "released epoch", tr.v.Released, tr.v.Epoch)
}
