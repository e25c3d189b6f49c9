package owner_test

import (
	"fmt"
	"strings"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
	"clade/raid/raidtest"
)

// plannedMigration returns a 2+1 volume without an owner, whose shards on C are to move to D. Some
// regions are written, counted over all extents.
func plannedMigration(t testing.TB, extents int, regions uint32, written ...int) *trace {
	tr := largeTrace(t, extents, regions)
	w := tr.serve()
	for _, region := range written {
		w.write(region*regionBlocks, 1)
	}
	tr.checkpoint()
	w.kill()
	tr.disks = append(tr.disks, raidtest.New(diskD))
	tr.change(func(v *Volume) {
		v.Members = append(v.Members, Member{Disk: diskD, InSync: true, Came: v.Epoch + 1})
		for extent := range uint32(extents) {
			v.Dests = append(v.Dests, DestShard{Extent: extent, Position: 2, Placement: Placement{Disk: diskD, Gen: 2}})
		}
	})
	return tr
}

// copiedRegions lists the regions that D is sent during an action, each with its last change.
func (w *tracedOwner) copiedRegions(action func()) string {
	var list []string
	w.onSend = func(r DiskRequest) {
		if f, ok := r.(*ReqFill); ok && f.Disk == diskD && len(f.Blocks) > 0 {
			list = append(list, fmt.Sprintf("%d.%d@%d", f.Extent, f.Region, f.R))
		}
	}
	action()
	w.tr.run()
	return strings.Join(list, " ")
}

// progress lists the counts of copied regions that the owner has proposed.
func (w *tracedOwner) progress() string {
	var counts []uint32
	for _, c := range w.proposals(CmdCopied) {
		counts = append(counts, c.Copied)
	}
	return fmt.Sprint(counts)
}

func TestWhichRegionsAMigrationCopies(t *testing.T) {
	for holes, want := range map[bool]string{false: "0.0@1 1.1@2", true: "0.0@2 0.1@2 1.0@2 1.1@2"} {
		t.Run(fmt.Sprint("holes ", holes), func(t *testing.T) {
			tr := plannedMigration(t, 2, 2, 0, 3)
			tr.v.Holes = holes
			w := tr.takeover()
			expect(t, "copies", w.copiedRegions(func() { tr.pass(1100 * ms) }), want)
			expect(t, "progress", w.progress(), "[4]")
		})
	}
}

func TestAMigrationRecordsItsProgressEveryTenSeconds(t *testing.T) {
	tr := plannedMigration(t, 1, 2, 0, 1)
	w := tr.takeover()
	w.held = func(r DiskRequest) bool { return fillOf(r) > 0 && r.(*ReqFill).Region == 1 }
	w.shelve = only(CmdCopied)
	tr.pass(100 * ms)
	expect(t, "progress at first", w.progress(), "[]")
	tr.now += 10 * second
	tr.pass(100 * ms)
	expect(t, "progress", w.progress(), "[1]")
	w.held = nil
	tr.pass(100 * ms)
	expect(t, "progress while Raft is slow", w.progress(), "[1]")
}

func TestWhenAMigrationPauses(t *testing.T) {
	var tr *trace
	var w *tracedOwner
	for _, c := range []struct {
		name           string
		obstacle       func()
		moves, recodes bool
	}{
		{"never", func() {}, true, true},
		{"a handoff", func() {
			w.held = is[*ReqPrepare]
			w.beginIO(&IO{Bytes: 2 * BlockBytes}, 9)
			tr.run()
			w.o.Release(tr.now)
		}, false, false},
		{"the volume has stopped twice", func() { w.stoppedTwice() }, false, false},
		{"a suspension", func() { tr.lose(diskA); tr.lose(diskB); tr.run() }, false, false},
		{"a resync", func() {
			tr.drop(diskA)
			w.held = is[*ReqHeld]
			tr.restore(diskA)
			tr.pass(200 * ms)
		}, false, false},
		{"another volume's resync", func() { resyncBeside(tr, nil) }, false, false},
		{"a stale destination", func() { tr.drop(diskD) }, false, false},
		{"holes", func() { tr.change(withHoles) }, true, false},
		{"an operator's stop", func() { tr.scheduler.Stopped = true }, true, false},
	} {
		for recodes, want := range map[bool]bool{false: c.moves, true: c.recodes} {
			t.Run(fmt.Sprint(c.name, " new layout ", recodes), func(t *testing.T) {
				if recodes {
					tr = plannedRecoding(t, 2, 1)
				} else {
					tr = plannedMigration(t, 1, 2, 0, 1)
				}
				tr.scheduler = &Scheduler{}
				tr.configure = func(c *Config) { c.ResyncWindow = 1 }
				w = tr.takeover()
				w.mute = ofKind(RepFilled)
				expect(t, "copies in the window", strings.Count(w.copiedRegions(func() {}), "@"), 1)
				expect(t, "it wants a tick immediately", w.o.NextTickNs() == tr.now, false)
				reads := sent[*ReqRead](w, func() {
					c.obstacle()
					w.mute = nil
					tr.pass(20 * ms)
				})
				expect(t, "the next region is read", reads != "", want)
			})
		}
	}
}

// resyncBeside starts the resync of another volume of the same node.
func resyncBeside(tr *trace, held func(DiskRequest) bool) {
	other := newTrace21(tr.t)
	other.scheduler, other.now = tr.scheduler, tr.now-220*ms
	w := other.serve()
	w.write(0, 1)
	other.drop(diskC)
	w.write(0, 2)
	w.held = held
	other.restore(diskC)
	other.pass(210 * ms)
}

func TestAMigrationBeginsNoCopyWhileManyAwaitARetry(t *testing.T) {
	tr := plannedMigration(t, 1, 70, 0)
	tr.v.Holes = true
	w := tr.takeover()
	w.refuse = is[*ReqRead]
	expect(t, "regions that are tried", strings.Count(sentWithin[*ReqRead](w, 1100*ms), "C"), 64)
}

func TestAMigrationCopiesARegionAgainThatItsDestinationHasLost(t *testing.T) {
	lost := BadRun{Extent: 1, Gen: 2, Count: 1}
	t.Run("once", func(t *testing.T) {
		w := plannedMigration(t, 2, 2, 2).serve()
		expect(t, "copies", w.copiedRegions(func() { w.reportBad(diskD, lost, lost) }), "1.0@1")
		expect(t, "progress", w.progress(), "[4 2 4]")
	})
	t.Run("not before its turn", func(t *testing.T) {
		tr := plannedMigration(t, 2, 2, 2)
		w := tr.takeover()
		w.held = is[*ReqRegions]
		tr.run()
		expect(t, "copies", w.copiedRegions(func() { w.reportBad(diskD, lost) }), "")
	})
	t.Run("not for another disk", func(t *testing.T) {
		w := plannedMigration(t, 2, 2, 2).serve()
		expect(t, "copies", w.copiedRegions(func() { w.reportBad(diskA, lost) }), "")
		expect(t, "progress", w.progress(), "[4]")
	})
	t.Run("a handoff causes no cutover", func(t *testing.T) {
		tr := plannedMigration(t, 2, 2, 2)
		w := tr.serve()
		w.held = is[*ReqRead]
		w.shelve = only(CmdCopied)
		w.reportBad(diskD, lost)
		tr.run()
		w.pending, w.shelve = nil, nil // Raft has lost the proposal
		w.o.Release(tr.now)
		tr.pass(600 * ms)
		expect(t, "released epoch", tr.v.Released, tr.v.Epoch)
		expect(t, "copied regions", tr.v.Copied, 2)
		expect(t, "progress", w.progress(), "[4 2 2]")
	})
}

func TestAScrubMakesAMigrationCopyARepairedParityAgain(t *testing.T) {
	for name, c := range map[string]struct {
		wrong bool
		want  string
	}{"it was wrong": {true, "0.0@1"}, "it was right": {false, ""}} {
		t.Run(name, func(t *testing.T) {
			tr := plannedMigration(t, 1, 2, 0)
			if c.wrong {
				tr.disk(diskC).Forge(0)
			}
			w := tr.serve()
			expect(t, "copies", w.copiedRegions(func() { w.scrubFor(50 * ms) }), c.want)
			tr.moved(w)
		})
	}
}

func TestAMigrationReportsTheBadBlocksOfItsSource(t *testing.T) {
	tr := plannedMigration(t, 1, 2, 0)
	tr.disk(diskC).Spoil(0)
	expect(t, "reports", tr.serve().reported(EventRepaired, "during their migration"), 1)
}

// The source shard may be readable later, so a cutover must not make the loss permanent.
func TestAResyncLeavesUnreadableBlocksOfADestinationToTheMigration(t *testing.T) {
	tr := plannedMigration(t, 1, 2, 0)
	w := tr.serve()
	tr.drop(diskD)
	w.write(0, 9)
	tr.checkpoint()
	w.evict()
	tr.disk(diskA).Spoil(0)
	tr.disk(diskC).Spoil(0)
	tr.restore(diskD)
	tr.pass(300 * ms)
	tr.now += 40 * second
	expect(t, "copies", w.copiedRegions(func() { tr.pass(50 * ms) }), "")
	expect(t, "D is in sync", tr.v.Member(diskD).InSync, true)
	expect(t, "copied regions", tr.v.Copied, 0)
}

func TestACutoverThatEndsASuspensionNeedNotWait(t *testing.T) {
	tr := plannedMigration(t, 1, 2, 0)
	w := tr.serve()
	tr.drop(diskC)
	tr.lose(diskA)
	tr.run()
	expect(t, "suspended and settled", w.o.Suspended() && w.o.Settled(true), true)
}

// Only a destination shard can be left to the migration. B would otherwise keep its old block.
func TestAResyncMarksLostBlocksOfAnOrdinaryShardDuringAMigration(t *testing.T) {
	tr := plannedMigration(t, 1, 2, 0)
	w := tr.serve()
	tr.drop(diskB)
	w.write(1, 9)
	tr.checkpoint()
	w.evict()
	tr.disk(diskC).Spoil(0)
	tr.restore(diskB)
	tr.pass(300 * ms)
	tr.now += 40 * second
	tr.pass(50 * ms)
	expect(t, "B is in sync", tr.v.Member(diskB).InSync, true)
	expect(t, "a read of its block", w.ends(w.beginRead(1, 1)), DoneUnreadable)
}

func TestADestinationDiskIsToldOfACommit(t *testing.T) {
	w := plannedMigration(t, 1, 2).serve()
	w.write(0, 1)
	expect(t, "Commits", sentWithin[*ReqCommit](w, 20*ms), "A B C D")
}
