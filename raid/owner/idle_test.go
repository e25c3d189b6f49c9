package owner_test

import (
	"math"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

// A node gives an owner no turn until the time that the owner names. Work that the owner forgets
// to mention would wait forever.

const (
	busy    = 0
	forever = math.MaxInt64
)

// quiet lets an owner have turns until one has no effects.
func (w *tracedOwner) quiet() {
	w.tr.run()
	w.turn()
}

func TestWhichRequestsKeepAnOwnerAwake(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	heldRead := func() {
		w.held = is[*ReqRead]
		w.read(0)
	}
	abandon := func() {
		w.o.DropQueued(tr.now)
		w.quiet()
	}
	for _, c := range []struct {
		name        string
		prepare     func()
		idle, waits int64
	}{
		{"none", func() {}, forever, forever},
		{"a new write", func() { w.begin(0, 2) }, busy, busy},
		{"a new barrier", func() { w.beginBarrier() }, busy, busy},
		{"an answered barrier", func() { w.beginBarrier(); w.turn() }, forever, busy},
		{"a write at the disks", func() { w.held = is[*ReqPrepare]; w.begin(0, 2); w.quiet() }, busy, forever},
		{"a read at a disk", heldRead, busy, forever},
		{"an abandoned read at a disk", func() { heldRead(); abandon() }, busy, forever},
		{"an abandoned read without sources", func() { w.refuse = is[*ReqRead]; w.read(0); abandon() }, busy, busy},
		{"the data of an abandoned transfer", func() {
			w.beginTransfer(0, longBlocks)
			w.turn()
			abandon()
		}, busy, forever},
		{"a stream that has just started", func() {
			w.reconnect(diskC)
			w.turn()
			w.turn()
			w.carry(diskC)
		}, busy, busy},
		{"a question about written regions", func() { w.o.Written(tr.now, 0) }, busy, busy},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = coldTrace(t, layout(2, 1))
			w.quiet()
			c.prepare()
			expect(t, "idle until", w.o.IdleUntilNs(), c.idle)
			expect(t, "waits until", w.o.WaitsUntilNs(), c.waits)
		})
	}
}

func TestAGroupCommitDelayKeepsAnOwnerAwake(t *testing.T) {
	w := newWriters(t)
	w.come(8)
	expect(t, "rest while nothing waits", w.o.RestNs(), 0)
	w.come(1)
	expect(t, "rest while a write waits behind a batch", w.o.RestNs(), 300*us)
	w.answered(400 * us)
	w.come(8)
	w.answered(400 * us)
	w.come(1)
	expect(t, "rest during the delay", w.o.RestNs(), 0)
	expect(t, "waits until", w.o.WaitsUntilNs(), busy)
}

// wakeUpMs returns in how many milliseconds an owner without requests needs a turn.
func (w *tracedOwner) wakeUpMs() int64 {
	w.tr.t.Helper()
	untilNs := w.o.IdleUntilNs()
	expect(w.tr.t, "waits until", w.o.WaitsUntilNs(), untilNs)
	switch untilNs {
	case busy:
		return 0
	case forever:
		return never
	}
	return (untilNs - w.tr.now) / ms
}

func TestWhichUpkeepWakesAnOwner(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	restart := func(configure func(*Config)) {
		tr.configure = configure
		w = w.restart()
	}
	longHistory := func() {
		for range 6 {
			w.write(0, 2)
			restart(func(c *Config) { c.HistKept = 1 })
		}
	}
	written := func(features ...func()) func() {
		return func() {
			for _, enable := range features {
				enable()
			}
			w.write(0, 2)
			tr.pass(70 * ms)
		}
	}
	lists := func() { w.o.KeepInSyncLists(tr.now) }
	returned := func() { tr.drop(diskC); tr.restore(diskC) }
	for _, c := range []struct {
		name    string
		prepare func()
		wantMs  int64
	}{
		{"an unsent commit point", func() { w.write(0, 2) }, 20},
		{"a step of the in-sync list", written(lists), 400},
		{"no lists", written(), never},
		{"all steps are taken", func() { written(lists)(); tr.pass(second) }, never},
		{"a long history", func() { longHistory(); w.shelve = only(CmdHistTrim); lists() }, 0},
		{"a history that cannot be trimmed yet", longHistory, never},
		{"holes", func() { tr.change(withHoles) }, 0},
		{"a migration", func() { w.kill(); w = tr.moves(2) }, 0},
		{"unrecorded lost rows", func() {
			restart(func(c *Config) { c.Scrub.Lost = 1 })
			w.shelve = only(CmdLost)
			w.o.RecordLostRows(false)
		}, 0},
		{"a scheduled scrub", func() { restart(func(c *Config) { c.ScrubNs = 10 * second }) }, 5000},
		{"a requested scrub", func() { w.held = is[*ReqRegions]; w.o.Scrub(tr.now) }, 0},
		{"a scrub that waits for a disk", func() { tr.drop(diskC); w.o.Scrub(tr.now) }, never},
		{"a block that refuses its repair", func() { tr.disk(diskA).Spoil(0); w.refuse = is[*ReqFill]; w.read(0) }, 0},
		{"a repair in flight", func() {
			tr.disk(diskA).LoseInPlace(RowKey{}, 1)
			w.held = is[*ReqFill]
			w.reconnect(diskA)
		}, 0},
		{"a broken connection", func() { w.cut(diskC) }, 0},
		{"an unanswered Start", func() { w.held = is[*ReqStart]; w.reconnect(diskC) }, 0},
		{"a node without a lease", func() { w.o.NodeDead(tr.now, DiskSet{diskC}) }, 0},
		{"a drop that Raft has yet to apply", func() {
			w.refuse, w.shelve = to[*ReqPrepare](diskC), only(CmdStale)
			w.begin(0, 2)
		}, 0},
		{"an absent stale disk", func() { tr.drop(diskC) }, never},
		{"a stale disk that backs off", func() { tr.drop(diskC); tr.pass(50 * ms); tr.restore(diskC) }, 150},
		{"a stale disk that does not start", func() { w.held = is[*ReqStart]; returned() }, 200},
		{"a resync", func() { w.held = is[*ReqHeld]; returned(); tr.pass(250 * ms) }, 0},
		{"a salvage", func() { w.shelve = only(CmdSalvaged); tr.change(func(v *Volume) { v.ParityFrom = 9 }) }, 0},
		{"a takeover by another node", func() { tr.change(func(v *Volume) { v.Epoch++ }) }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = coldTrace(t, layout(2, 1))
			c.prepare()
			w.quiet()
			expect(t, "the next turn in ms", w.wakeUpMs(), c.wantMs)
		})
	}
}

func TestAnOrderOfItsNodeWakesAnOwner(t *testing.T) {
	for name, order := range map[string]func(*tracedOwner){
		"release":        func(w *tracedOwner) { w.o.Release(w.tr.now) },
		"shrink a cache": func(w *tracedOwner) { w.o.SetCacheBytes(0) },
	} {
		t.Run(name, func(t *testing.T) {
			_, w := coldTrace(t, layout(2, 1))
			w.o.SetCacheBytes(1 << 20)
			w.beginRead(0, 80)
			w.quiet()
			expect(t, "the next turn before the order", w.wakeUpMs(), never)
			order(w)
			expect(t, "the next turn", w.wakeUpMs(), 0)
		})
	}
}

func TestWhenAnOwnerWantsItsNextTick(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	resync := func(held func(DiskRequest) bool) {
		tr.drop(diskC)
		w.write(0, 2)
		w.held = held
		tr.restore(diskC)
		tr.pass(200 * ms)
	}
	for _, c := range []struct {
		name    string
		prepare func()
		wantMs  int64
	}{
		{"nothing to do", func() {}, 50},
		{"an unsent commit point", func() { w.write(0, 2) }, 20},
		{"a step of the in-sync list", func() { w.write(0, 2); tr.pass(440 * ms) }, 30},
		{"an unsent question", func() { w.o.Written(tr.now, 0) }, 0},
		{"a confirmation", func() { w.o.Confirm(tr.now, 99) }, 1},
		{"a resync that waits for a disk", func() { resync(is[*ReqFill]); tr.pass(second) }, 50},
		{"a resync that can be planned", func() {
			resync(to[*ReqRegions](diskA))
			w.o.Reply(tr.now, intercept[*ReqRegions](w, diskA))
		}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			tr, w = coldTrace(t, layout(2, 1))
			tr.rosters = true
			w = w.restart()
			c.prepare()
			expect(t, "the next tick in ms", (w.o.NextTickNs()-tr.now)/ms, c.wantMs)
		})
	}
}
