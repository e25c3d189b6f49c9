package replication

import (
	"errors"
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"

	"clade/raid/blockmap"
)

var (
	seeds     = flag.Uint64("seeds", 100, "how many random histories TestSimulation runs")
	firstSeed = flag.Uint64("seed", 0, "the first of them")
)

// TestSimulation runs both sides of a link on real block maps, through random faults and commands.
// The checker looks at every committed state, and in the end replication has to work again.
func TestSimulation(t *testing.T) {
	total := tally{}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		w, why := simulate(seed)
		if why != "" {
			t.Fatalf("%s\nseed %d: %s", strings.Join(w.trace[max(len(w.trace)-60, 0):], "\n"), seed, why)
		}
		for name, n := range w.covered {
			total[name] += n
		}
	}
	t.Logf("%v", total)
	if *seeds >= 100 && slices.Min(slices.Collect(maps.Values(total))) == 0 {
		t.Errorf("the histories leave something out: %v", total)
	}
}

// tally counts what the histories have covered, by name.
type tally map[string]int

// note counts a commit.
func (t tally) note(was, now *blockmap.Result) {
	a, b := &was.Link, &now.Link
	ended := incoming(was) != none && incoming(now) == none
	for name, happened := range map[string]bool{
		"incremental points":      ended && b.Current == incoming(was) && !a.Full,
		"full points over others": ended && b.Current == incoming(was) && a.Full && a.Current != none,
		"unreadable points":       offersUnreadable(a) && b.Offered != a.Offered,
		"repairs":                 ended && a.Damaged && !b.Damaged && b.Role == Replica,
		"discarded transfers":     ended && b.Current != incoming(was),
		"planned promotions":      a.PromotingMs != 0 && b.Role == Primary,
		"forced promotions":       a.PromotingMs == 0 && a.Role == Replica && b.Role == Primary,
		"resyncs from a point":    a.Resync && !b.Resync && b.Role == Replica && !ended,
	} {
		if t[name] += 0; happened {
			t[name]++
		}
	}
}

// caught runs a history or a story, and returns which check has failed.
func caught(run func()) (why string) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case failure:
			why = string(r)
		default:
			panic(r)
		}
	}()
	run()
	return ""
}

func simulate(seed uint64) (w *world, why string) {
	pool := uint64(poolBlocks)
	if seed%5 == 4 {
		pool = 45 // the disks really fill up
	}
	w = newWorld(seed, pool, kind(seed%3))
	defer w.endActors()
	return w, caught(func() {
		w.storm(seed%2 == 1)
		w.heal()
	})
}

// storm runs the faults. Only a disastrous one includes what makes the two sides diverge.
func (w *world) storm(disastrous bool) {
	w.faulty, w.lying = true, disastrous && w.chance(25)
	for _, s := range w.sides {
		s.takeBackup()
		w.staff(s)
	}
	eager, events := []int{10, 50, 90}[w.rnd.IntN(3)], []int{2, 6, 12}[w.rnd.IntN(3)] // per cent, per mille
	for range 3000 {
		w.nowMs += w.rnd.Int64N(200)
		s := w.sides[w.rnd.IntN(2)]
		switch n := w.rnd.IntN(1000); {
		case n < events:
			w.fault(s, disastrous)
		case n < 2*events:
			w.spawn(s, func(a *actor) { a.operate(disastrous) })
		case n < 300 && w.chance(eager):
			s.drain()
		case n < 300:
			s.step(w.rnd)
		default:
			w.run(w.rnd.IntN(len(w.actors)), eager)
		}
	}
}

// run lets an actor take a step. Often, by eager, some disks catch up and it takes another.
func (w *world) run(i, eager int) {
	for a := w.actors[i]; a.pausedMs <= w.nowMs; {
		if _, runs := a.resume(); !runs {
			w.actors = slices.Delete(w.actors, i, i+1)
			return
		}
		if !w.chance(eager * 3 / 4) {
			return
		}
		w.sides[w.rnd.IntN(2)].drain()
	}
}

// staff starts what always runs in a cluster: two leaders, a host and the owner's upkeep.
func (w *world) staff(s *side) {
	for _, repeated := range []func(*actor){(*actor).poll, (*actor).poll, (*actor).write, (*actor).upkeep} {
		w.spawn(s, func(a *actor) {
			for ; ; a.yield() {
				repeated(a)
			}
		})
	}
}

// fault lets something happen to a side.
func (w *world) fault(s *side, disastrous bool) {
	switch w.rnd.IntN(19) {
	case 0, 1, 2:
		w.crash(s)
	case 3:
		w.nowMs += w.rnd.Int64N(30 * hourMs)
	case 4:
		s.skewMs = []int64{0, 3000, -hourMs, 365 * 24 * hourMs, -365 * 24 * hourMs}[w.rnd.IntN(5)]
	case 5:
		s.overCapacity, s.yield = w.chance(30), w.chance(50)
	case 6:
		if s.tight = w.chance(40); s.tight {
			w.log("%s is short of space", s.name)
			w.released = true
			s.m.Snapshots.Edit(s.nextToken(), Release)
		}
	case 7:
		s.m.Snapshots.Discard(s.nextToken(), s.seen.Copying.ID) // for space, or by an operator
	case 8:
		if s.seen.Link.Role == Primary || w.chance(15) {
			s.blocks = min(s.blocks+1, blocksMax)
		}
	case 9, 10:
		s.takeBackup()
	case 11:
		if has, known := s.m.Snapshots.Have(); known && len(has.Snapshots) > 0 {
			if id := has.Snapshots[w.rnd.IntN(len(has.Snapshots))].ID; find(&s.seen, id) != nil {
				s.cloned = id
				s.m.Snapshots.Hold([][16]byte{id})
			}
		}
	case 12, 13, 14:
		w.log("%s drops its requests", s.name)
		s.suspend()
	case 16:
		if l := &s.seen.Link; l.Offered != none && l.Offered != l.Current {
			w.log("%s loses a block of its offered point", s.name)
			s.lost[l.Offered], w.released = true, true
		}
	case 17:
		if disastrous {
			w.diverge()
			w.spawn(s, func(a *actor) { _, _ = a.command(Request{Op: OpVerdict, Link: link, Damaged: true}) })
		}
	case 18:
		if disastrous {
			if w.chance(50) {
				s.takeBackup()
			}
			if w.chance(60) {
				w.salvage(s)
			} else {
				w.rewind(s)
			}
			w.staff(s)
		}
	case 15:
		if disastrous {
			w.restore(s)
			w.staff(s)
		}
	}
}

// operate is an operator who gives a random command, whether or not it makes sense.
func (a *actor) operate(disastrous bool) {
	w, s := a.w, a.s
	some := blockmap.Snapshot{Name: "missing"}
	if have := s.seen.Snapshots; len(have) > 0 {
		some = have[w.rnd.IntN(len(have))]
	}
	switch n := w.rnd.IntN(100); {
	case n < 20:
		_, _ = a.command(Request{Op: OpSync})
	case n < 35:
		_, _ = a.command(Request{Op: OpDemote})
		w.spawn(s.peer, (*actor).switchOver)
	case n < 60:
		a.switchOver()
	case n < 70 && some.Flags&blockmap.Temporary != 0: // refused if the link needs it
		_, _ = a.job(s, func(k *blockmap.Keeper, token uint64) { k.Delete(token, some.Gen) })
	case n < 75:
		_, _ = a.command(Request{Op: OpSet, Keep: Retention{Hourly: uint16(w.rnd.IntN(3)), Daily: 1}})
	case !disastrous:
	case n < 87:
		q := Request{Op: OpPromote, Force: true}
		if w.diverge(); w.chance(30) {
			q.At = some.Name
		}
		_, _ = a.command(q)
	case n < 99:
		w.diverge()
		_, _ = a.command(Request{Op: OpResync})
	default:
		w.diverge()
		_, _ = a.command(Request{Op: OpStop, Link: link})
	}
}

// switchOver tries for a while to promote the actor's side.
func (a *actor) switchOver() {
	for range 10 {
		if _, err := Promote(a.owner(a.s), a.ask); !errors.Is(err, ErrBehind) {
			return
		}
		a.pausedMs = a.w.nowMs + 3000
	}
}

// rounds lets both sides work for a while, without faults.
func (w *world) rounds(n int) {
	for range n {
		w.nowMs += PollMs
		for _, s := range w.sides {
			a := w.direct(s)
			a.poll()
			for a.upkeep(); s.m.Snapshots.Deleting(); {
				a.upkeep()
			}
		}
	}
}

// heal ends the faults and does what status would advise. Then the replica has to catch up.
func (w *world) heal() {
	w.endActors()
	w.faulty, w.lying = false, false
	for _, s := range w.sides {
		s.tight, s.overCapacity, s.cloned = false, false, none
		s.cfg.Parts = append(s.cfg.Parts, s.cfg.Parts[0]+poolBlocks)
		w.crash(s)
		w.compareAll(s)
	}
	if w.sides[0].seen.Link.Stopped || w.sides[1].seen.Link.Stopped {
		return
	}
	w.nowMs += announcementMs
	w.rounds(8)
	primary := w.choosePrimary()
	replica := primary.peer
	w.rounds(2)
	if State(primary.seen.Link.State) == PrimarySmaller {
		primary.blocks = replica.blocks
	}
	if state := State(replica.seen.Link.State); state == NeedsResync || state == SplitBrain ||
		state == ReplicaDamaged {
		if !w.diverged && !w.released {
			failf("%s needs a resync for no reason", replica.name)
		}
		w.must(replica, Request{Op: OpResync})
		primary.blocks = max(primary.blocks, replica.blocks)
	}
	w.rounds(8)
	w.direct(primary).write()
	w.rounds(8)
	w.checkCaughtUp(primary)
}

// choosePrimary returns the side that is to be the primary, and promotes it if necessary.
func (w *world) choosePrimary() *side {
	first := w.sides[w.rnd.IntN(2)]
	both := []*side{first, first.peer}
	for _, s := range both {
		if s.seen.Link.Role == Primary {
			return s
		}
	}
	for _, s := range both {
		a := w.direct(s)
		if reply, _ := Promote(a.owner(s), a.ask); reply.View.Role == Primary {
			return s
		}
	}
	if !w.diverged && !w.released {
		failf("neither side can be promoted without force")
	}
	if w.diverge(); first.seen.Link.Current == none {
		first = first.peer
	}
	w.must(first, Request{Op: OpPromote, Force: true})
	return first
}

func (w *world) checkCaughtUp(primary *side) {
	replica := primary.peer
	if got, _ := replica.offline().read(replica.seen.Link.Current); got != primary.present {
		failf("in the end the replica has %v, and the primary %v", got, primary.present)
	}
	for _, s := range w.sides {
		w.compareAll(s)
		report := ReportOf(&s.seen)
		lag := w.nowMs + s.skewMs - report.SyncedMs
		if report.State != Running || lag < 0 || lag > intervalMs+2*PollMs {
			failf("in the end %s has a lag of %d ms in state %d", s.name, lag, report.State)
		}
		for _, x := range s.seen.Snapshots {
			if x.Flags&blockmap.Temporary != 0 && !s.seen.Link.Names(x.ID) {
				failf("%s keeps the unused point %s", s.name, x.Name)
			}
		}
	}
}
