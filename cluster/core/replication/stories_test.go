package replication

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/clustertime"
)

// A story shows a rule in the situation that it is there for. The checker watches here too.
var stories = map[string]func(w *world, prod, dr *side){
	"REPL_OFFERED_ONLY": func(w *world, prod, _ *side) {
		w.replicate()
		private := ID{0x22}
		_, _ = w.direct(prod).job(prod, func(k *blockmap.Keeper, token uint64) {
			k.Create(token, blockmap.Snapshot{ID: private, Name: "private"})
		})
		view := w.must(prod, Request{Op: OpSync}).View
		_, allowed := view.Stream(link, view.Offered.ID, view.Base.ID, 0)
		_, read := view.Stream(link, private, none, 0)
		_, compared := view.Stream(link, view.Offered.ID, private, 0)
		_, foreign := view.Stream(private, view.Offered.ID, none, 0)
		expect(allowed == nil && read != nil && compared != nil && foreign != nil, "a peer reads more than its point")
	},
	"REPL_ROLLBACK": func(w *world, _, dr *side) {
		w.replicate()
		old := dr.seen.Link.Current
		w.replicate()
		current := dr.seen.Link.Current
		w.pullFrom(dr, View{Role: Primary, Base: Point{ID: old, Number: 1}, Offered: Point{ID: current}})
		expect(old != current && dr.seen.Link.Current == current, "a primary rolls its replica back")
	},
	"REPL_DISCARD": func(w *world, prod, dr *side) {
		w.replicate()
		w.direct(prod).write()
		w.begin(dr)
		prod.m.Snapshots.Edit(prod.nextToken(), Release)
		w.direct(prod).upkeep()
		w.direct(prod).upkeep()
		w.replicate()
		w.checkCaughtUp(prod)
	},
	"REPL_GEN": func(w *world, prod, _ *side) {
		a, late := w.direct(prod), Request{Op: OpDemote, Gen: prod.seen.Link.Gen, Nonce: w.nonce()}
		w.must(prod, Request{Op: OpDemote})
		_, err := Promote(a.owner(prod), a.ask)
		expect(err == nil, "a demotion cannot be undone")
		reply, _ := a.execute(prod, late)
		expect(reply.Obsolete && prod.seen.Link.Role == Primary, "a late request demotes the primary again")
	},
	"REPL_RATE": func(w *world, _, dr *side) {
		w.replicate()
		before := dr.seen.Link.Current
		for range 3 {
			w.pullFrom(dr, View{Role: Primary, Base: Point{ID: dr.seen.Link.Current, Number: 1}, Offered: w.madeUp(dr)})
			w.nowMs += 1000
		}
		expect(w.points[dr.seen.Link.Current].parent == w.points[before], "a replica accepts points every second")
	},
	"REPL_CAPACITY": func(w *world, prod, dr *side) {
		w.replicate()
		before := dr.seen.Link.Current
		dr.overCapacity = true
		w.replicate()
		expect(dr.seen.Link.Current == before && !dr.seen.Copying.Unfinished(), "a replica exceeds its capacity")
		expect(stateOf(dr) == OverCapacity && stateOf(prod) == PeerStalled, "the stall is not reported on both sides")
	},
	"REPL_END": func(w *world, prod, dr *side) {
		w.direct(prod).write()
		a, old := w.direct(dr), w.begin(dr)
		_ = a.transfer(old)
		_, _ = a.job(dr, func(k *blockmap.Keeper, token uint64) { k.Discard(token, old.Stream.ID) })
		w.begin(dr)
		_, err := a.execute(dr, Request{Op: OpEnd, Link: link, Pull: old})
		expect(errors.Is(err, blockmap.ErrGivenUp), "a discarded transfer ends the one that has replaced it")
	},
	"REPL_RESYNC_SOURCE": func(w *world, prod, dr *side) {
		w.replicate()
		w.diverge()
		w.must(dr, Request{Op: OpPromote, Force: true})
		w.must(dr, Request{Op: OpDemote})
		w.must(prod, Request{Op: OpResync})
		w.rounds(5)
		expect(prod.seen.Link.Resync && stateOf(prod) == NoPrimary, "a resync receives from a replica")
	},
	"REPL_INTENT": func(w *world, prod, dr *side) {
		w.must(prod, Request{Op: OpDemote})
		w.rounds(5)
		views := []View{w.must(prod, Request{Op: OpAnnounce}).View, w.must(dr, Request{Op: OpAnnounce}).View}
		for i, s := range w.sides {
			_, err := w.direct(s).execute(s, Request{Op: OpPromote, Gen: views[i].Gen, Peer: &views[1-i]})
			expect(err != nil, "one of two simultaneous promotions succeeds on an outdated view")
		}
		w.nowMs += announcementMs
		w.rounds(1)
		a := w.direct(dr)
		_, err := Promote(a.owner(dr), a.ask)
		expect(err == nil, "an abandoned announcement blocks all promotions")
	},
	"REPL_STOP": func(w *world, prod, dr *side) {
		w.replicate()
		w.direct(prod).write()
		w.begin(dr)
		w.must(prod, Request{Op: OpStop, Link: link})
		w.rounds(1)
		expect(stateOf(dr) == PeerGone && len(prod.seen.Snapshots) == 0, "a stopped primary is missed, or keeps points")
		w.must(dr, Request{Op: OpStop, Link: link})
		_, open := dr.offline().read(none)
		expect(!open, "hosts can use a stopped replica")
		w.diverge()
		w.must(dr, Request{Op: OpPromote, Force: true})
		w.must(dr, Request{Op: OpStart, Link: ID{0x22}, Role: Primary})
	},
	"REPL_LINK": func(w *world, prod, dr *side) {
		w.must(prod, Request{Op: OpStop, Link: link})
		w.must(prod, Request{Op: OpStart, Link: ID{0x22}, Role: Primary})
		view := w.must(prod, Request{Op: OpSync}).View
		reply, _ := Exchange(w.direct(dr).side(dr), func(View) (*View, error) { return &view, nil })
		expect(reply.Pull == nil && stateOf(dr) == PeerGone, "a replica follows the primary of another link")
	},
	"REPL_START": func(w *world, prod, _ *side) {
		w.must(prod, Request{Op: OpStop, Link: link})
		_, err := w.direct(prod).command(Request{Op: OpStart, Link: ID{0x22}, Role: Replica})
		expect(err != nil, "a volume with data becomes the replica of a new link")
	},
	"REPL_GROW": func(w *world, prod, dr *side) {
		prod.blocks++
		w.replicate()
		expect(dr.blocks == prod.blocks, "a replica does not grow")
		w.diverge()
		dr.blocks-- // as after clade recover with an older state
		reply := w.must(dr, Request{Op: OpPromote, Force: true})
		expect(reply.GrowToBytes == prod.blocks*raid.BlockBytes && reply.View.Role == Replica,
			"a promotion cuts off the end of a point")
	},
	"REPL_SMALLER": func(w *world, prod, dr *side) {
		w.must(prod, Request{Op: OpSync})
		dr.blocks++
		w.rounds(5)
		expect(dr.seen.Link.Current == none && stateOf(prod) == PrimarySmaller && stateOf(dr) == ReplicaLarger,
			"a replica receives a point that is smaller than it")
		prod.blocks++
		w.replicate()
		w.checkCaughtUp(prod)
	},
	"REPL_TIGHT": func(w *world, prod, _ *side) {
		w.replicate()
		prod.tight = true
		prod.m.Snapshots.Edit(prod.nextToken(), Release)
		w.replicate()
		expect(len(prod.seen.Snapshots) == 0 && stateOf(prod) == NoSpace, "a primary without space takes points")
		prod.tight = false
		w.replicate()
		w.checkCaughtUp(prod)
	},
	"REPL_OVERTAKEN": func(w *world, prod, dr *side) {
		w.replicate()
		old := w.must(prod, Request{Op: OpView}).View
		w.must(prod, Request{Op: OpDemote})
		w.rounds(4)
		a := w.direct(dr)
		_, err := Promote(a.owner(dr), a.ask)
		w.rounds(1)
		view, _ := Answer(a.side(dr), &old)
		expect(err == nil && view.State == Running, "a late view from before a switchover raises a split brain")
	},
	"REPL_UNREADABLE": func(w *world, prod, dr *side) {
		w.replicate()
		w.direct(prod).write()
		prod.lost[w.must(prod, Request{Op: OpSync}).View.Offered.ID] = true
		w.rounds(4)
		expect(stateOf(prod) == PointUnreadable && stateOf(dr) == PeerStalled, "an unreadable point is not reported")
		w.replicate()
		w.checkCaughtUp(prod)

		prod.lost[w.must(prod, Request{Op: OpDemote}).View.Offered.ID] = true
		w.rounds(4)
		a := w.direct(dr)
		_, err := Promote(a.owner(dr), a.ask)
		expect(errors.Is(err, errFinalUnreadable), "a promotion waits for a point that cannot be read")
	},
	"REPL_BASE_LOST": func(w *world, prod, _ *side) {
		w.replicate()
		prod.lost[prod.seen.Link.Base] = true
		w.replicate()
		w.rounds(4)
		w.checkCaughtUp(prod)
		expect(w.covered["full points over others"] == 1, "a lost base does not cost exactly one full transfer")
	},
	"REPL_DAMAGE_HEARD": func(w *world, prod, dr *side) {
		w.damage(dr)
		expect(stateOf(prod) == ReplicaDamaged && stateOf(dr) == ReplicaDamaged, "damage is not reported on both sides")
		w.must(dr, Request{Op: OpVerdict, Link: link})
		w.rounds(1)
		w.checkCaughtUp(prod)
	},
	"REPL_DAMAGED": func(w *world, prod, dr *side) {
		w.damage(dr)
		w.must(prod, Request{Op: OpDemote})
		w.rounds(4)
		a := w.direct(dr)
		_, err := Promote(a.owner(dr), a.ask)
		expect(errors.Is(err, errDamaged), "a planned switchover promotes a damaged replica")
	},
	"REPL_REPAIR": func(w *world, prod, dr *side) {
		w.damage(dr)
		w.diverge()
		w.must(dr, Request{Op: OpResync})
		w.rounds(8)
		expect(w.covered["full points over others"] == 1, "a resync relies on a damaged point")
		w.checkCaughtUp(prod)
	},
	"REPL_LATE_VERDICT": func(w *world, prod, dr *side) {
		w.damage(dr)
		late := Request{Op: OpVerdict, Link: link, Damaged: true, Point: dr.seen.Link.Current}
		w.diverge()
		w.must(dr, Request{Op: OpResync})
		w.rounds(8)
		w.must(dr, late)
		expect(!dr.seen.Link.Damaged, "a late verdict marks a repaired replica as damaged")
		w.checkCaughtUp(prod)
		late.Point = dr.seen.Link.Current
		w.must(dr, late)
		expect(dr.seen.Link.Damaged, "a verdict on the current point is ignored")
	},
	"REPL_REPAIR_ACK": func(w *world, prod, dr *side) {
		w.damage(dr)
		w.direct(prod).write()
		pull := w.begin(dr)
		expect(w.direct(dr).transfer(pull) == nil, "the transfer fails")
		w.must(dr, Request{Op: OpEnd, Link: link, Pull: pull})
		expect(prod.seen.Link.Offered == dr.seen.Link.Current, "the point is already acknowledged")
		w.diverge()
		w.must(dr, Request{Op: OpResync})
		w.direct(dr).poll()
		w.rounds(8)
		expect(w.covered["repairs"] == 1 && w.covered["full points over others"] == 1, "a resync repairs nothing")
		w.checkCaughtUp(prod)
	},
	"REPL_HASH_POINTS": func(w *world, prod, dr *side) {
		w.replicate()
		source, replica := w.must(prod, Request{Op: OpView}).View, w.must(dr, Request{Op: OpView}).View
		p, err := CommonPoint(&replica, &source)
		expect(err == nil && source.Shows(link, p.ID) && replica.Shows(link, p.ID), "no point can be compared")
		expect(!source.Shows(link, ID{0x22}), "a peer gets the hashes of another snapshot")
	},
	"REPL_LEFTOVER": func(w *world, prod, dr *side) {
		w.replicate()
		w.nowMs += hourMs
		w.replicate()
		w.must(prod, Request{Op: OpDemote})
		w.rounds(4)
		w.nowMs += 30 * dayMs // all points are now older than the retention
		w.rounds(4)
		a := w.direct(dr)
		_, err := Promote(a.owner(dr), a.ask)
		a.write()
		w.rounds(8)
		kept := received(&dr.seen)
		expect(err == nil && kept > 0, "a promotion deletes the history")
		upgraded := dr.seen
		upgraded.Link.PromotedMs = 0
		_, expires := Surplus(&upgraded, clustertime.Clock{NowMs: w.nowMs + 30*dayMs})
		expect(!expires, "an upgrade deletes the history of a volume that an earlier release has promoted")
		jumped := clustertime.Clock{NowMs: w.nowMs + 30*dayMs}
		jumped.Jumps = []clustertime.Jump{{AtMs: jumped.NowMs, SkippedMs: 30 * dayMs, Steps: 1}}
		_, expires = Surplus(&dr.seen, jumped)
		expect(!expires, "a jump of the clock deletes the history of a promoted volume")
		expect(len(Expendable(&dr.seen)) == kept+1, "a primary's received points do not give way to writes")
		w.nowMs += 2*dayMs + hourMs
		w.rounds(8)
		expect(received(&dr.seen) == 0, "a primary keeps its received points beyond their retention")
		w.checkCaughtUp(dr)
	},
	"REPL_YIELD": func(w *world, _, dr *side) {
		w.begin(dr)
		dr.overCapacity = true
		w.rounds(1)
		expect(incoming(&dr.seen) != none, "a first transfer is discarded although no other link needs its space")
		dr.yield = true
		w.rounds(1)
		expect(incoming(&dr.seen) == none, "a first transfer that does not fit keeps its space")
	},
}

// damage lets a check find that a replica is damaged.
func (w *world) damage(s *side) {
	w.replicate()
	w.must(s, Request{Op: OpVerdict, Link: link, Damaged: true})
	w.rounds(2)
}

// TestResyncOfTheOnlyPrimary: all advice leads back to the side with the newest data.
func TestResyncOfTheOnlyPrimary(t *testing.T) {
	if why := tell(func(w *world, prod, dr *side) {
		w.replicate()
		a := w.direct(prod)
		a.write()
		mine, peer := w.must(prod, Request{Op: OpView}).View, w.must(dr, Request{Op: OpView}).View
		expect(errors.Is(MayResync(&mine, &peer), ErrOnlyPrimary) && MayResync(&peer, &mine) == nil, "wrong side")
		newest := prod.present
		w.diverge()
		w.must(prod, Request{Op: OpResync})
		w.rounds(2)
		_, err := Promote(a.owner(prod), a.ask)
		expect(stateOf(prod) == ResyncWithoutPrimary && stateOf(dr) == PeerStalled && errors.Is(err, errLastPrimary),
			"the advice points to the older data")
		w.must(prod, Request{Op: OpPromote, Force: true})
		w.rounds(8)
		expect(prod.present == newest, "the advice loses writes")
		w.checkCaughtUp(prod)
	}); why != "" {
		t.Error(why)
	}
}

// TestARehearsalHasTheVerdictOfItsCommand tries every command in every role.
func TestARehearsalHasTheVerdictOfItsCommand(t *testing.T) {
	for _, q := range []Request{{Op: OpDemote}, {Op: OpResync}, {Op: OpPromote, Force: true},
		{Op: OpPromote, Force: true, At: "missing"}} {
		for state := range 6 {
			if why := tell(func(w *world, _, _ *side) {
				s := w.sides[state%2]
				if w.diverge(); state >= 2 {
					w.replicate()
				}
				if state >= 4 {
					w.must(s, Request{Op: OpStop, Link: link})
				}
				a, before := w.direct(s), s.seen.Link
				predicted := Rehearse(a.owner(s), q)
				expect(s.seen.Link == before, "a rehearsal changes the volume")
				_, err := a.command(q)
				expect(fmt.Sprint(predicted) == fmt.Sprint(err), fmt.Sprint(predicted, " instead of ", err))
			}); why != "" {
				t.Errorf("%s in state %d: %s", q.Op, state, why)
			}
		}
	}
}

func expect(ok bool, otherwise string) {
	if !ok {
		failf("%s", otherwise)
	}
}

func stateOf(s *side) State { return State(s.seen.Link.State) }

// replicate writes to the first side, and waits for more than an interval.
func (w *world) replicate() {
	w.direct(w.sides[0]).write()
	w.rounds(intervalMs/PollMs + 2)
}

// begin lets a replica begin the next transfer.
func (w *world) begin(s *side) *Pull {
	w.nowMs += intervalMs
	a := w.direct(s)
	a.upkeep()
	reply, err := Exchange(a.side(s), a.ask)
	expect(err == nil && reply.Pull != nil, "no transfer begins")
	return reply.Pull
}

// madeUp returns a point that a lying primary offers to a replica.
func (w *world) madeUp(s *side) Point {
	p := Point{ID: w.nonce(), Number: 1, SizeBytes: s.blocks * raid.BlockBytes}
	w.points[p.ID] = &point{madeUp: true, parent: w.points[s.seen.Link.Current]}
	return p
}

// pullFrom is a poll that is answered with the given view.
func (w *world) pullFrom(s *side, view View) {
	view.Link, view.Gen, view.SizeBytes = link, s.newest.gen, s.blocks*raid.BlockBytes
	w.direct(s).pollWith(func(View) (*View, error) { return &view, nil })
}

func tell(story func(w *world, prod, dr *side)) (why string) {
	return caught(func() {
		w := newWorld(1, poolBlocks, thin)
		story(w, w.sides[0], w.sides[1])
	})
}

func TestStories(t *testing.T) {
	for rule, story := range stories {
		t.Run(rule, func(t *testing.T) {
			if why := tell(story); why != "" {
				t.Error(why)
			}
		})
	}
}

func TestOnlyALieExcusesALostFinalPoint(t *testing.T) {
	for _, lied := range []bool{false, true} {
		why := tell(func(w *world, prod, _ *side) {
			w.replicate()
			w.direct(prod).write()
			w.must(prod, Request{Op: OpDemote})
			prod.final = &point{} // no snapshot has these contents
			if lied {
				_, _ = w.direct(prod).lie(View{})
				expect(w.covered[excusedByLie] == 1, "the exemption is not counted")
			}
			w.inspect(prod)
		})
		if (lied && why != "") || (!lied && !strings.Contains(why, "have vanished")) {
			t.Errorf("lied %v: verdict %q", lied, why)
		}
	}
}

// TestFailbackSendsOnlyDifferences goes through a disaster, split brain, a resync and the
// switchover back.
func TestFailbackSendsOnlyDifferences(t *testing.T) {
	if why := tell(func(w *world, prod, dr *side) {
		w.replicate()
		w.direct(prod).write()
		lost := prod.present
		w.diverge()
		w.must(dr, Request{Op: OpPromote, Force: true})
		w.direct(dr).write()
		w.rounds(1)
		expect(stateOf(prod) == SplitBrain && stateOf(dr) == SplitBrain, "split brain is not reported")

		reply := w.must(prod, Request{Op: OpResync})
		kept := *find(&prod.seen, reply.View.Current)
		full := w.covered["full points over others"]
		w.rounds(8)
		w.checkCaughtUp(dr)
		got, _ := prod.offline().read(kept.ID)
		expect(kept.Name == reply.Snapshot && got == lost, "the losing side's contents are not kept")

		w.diverged = false
		w.direct(dr).write()
		w.must(dr, Request{Op: OpDemote})
		a := w.direct(prod)
		_, err := Promote(a.owner(prod), a.ask)
		expect(errors.Is(err, ErrBehind), "a promotion does not wait for the final point")
		w.rounds(4)
		_, err = Promote(a.owner(prod), a.ask)
		expect(err == nil, "the switchover fails")
		w.replicate()
		w.checkCaughtUp(prod)
		expect(w.covered["full points over others"] == full, "the failback sends the whole volume")
	}); why != "" {
		t.Error(why)
	}
}

// TestOvertakenViewsRaiseNoAlarm: a point arrives between the reading of the two sides' views.
func TestOvertakenViewsRaiseNoAlarm(t *testing.T) {
	if why := tell(func(w *world, prod, dr *side) {
		w.replicate()
		a, old := w.direct(dr), w.must(dr, Request{Op: OpView}).View
		w.replicate()
		view, _ := a.ask(old)
		expect(view.State == Running, "an overtaken view makes the primary ask for a resync")
		w.must(prod, Request{Op: OpDemote})
		_, err := Promote(a.owner(dr), func(mine View) (*View, error) {
			w.rounds(4)
			return a.ask(mine)
		})
		expect(err == nil, "a promotion fails because the final point has just arrived")
	}); why != "" {
		t.Error(why)
	}
}

func TestAnOvertakenViewDoesNotReviveALink(t *testing.T) {
	if why := tell(func(w *world, prod, dr *side) {
		w.replicate()
		old := w.must(prod, Request{Op: OpView}).View
		local := w.direct(dr).side(dr)
		for _, heard := range []*View{nil, &old} {
			view, _ := Answer(local, heard)
			expect(view.State == PeerGone, "the replica does not know that its primary was deleted")
		}
	}); why != "" {
		t.Error(why)
	}
}

// TestRestoredPrimaryNeedsResync: the replica keeps the newer data, and both sides say why.
func TestRestoredPrimaryNeedsResync(t *testing.T) {
	if why := tell(func(w *world, prod, dr *side) {
		w.replicate()
		prod.takeBackup()
		w.replicate()
		newest := dr.seen.Link.Current
		w.restore(prod)
		w.replicate()
		expect(dr.seen.Link.Current == newest && stateOf(dr) == NeedsResync && stateOf(prod) == NeedsResync,
			"replication continues from a restored primary, or stops silently")
	}); why != "" {
		t.Error(why)
	}
}

// TestIdlePrimaryTakesNoPoints: it costs no generations, and yet the lag stays low.
func TestIdlePrimaryTakesNoPoints(t *testing.T) {
	if why := tell(func(w *world, prod, _ *side) {
		w.replicate()
		gen := prod.seen.Gen
		w.rounds(100)
		w.checkCaughtUp(prod)
		expect(prod.seen.Gen == gen, "an unchanged primary takes points")
	}); why != "" {
		t.Error(why)
	}
}

func TestImpossibleViewsAreRefused(t *testing.T) {
	for _, view := range []View{
		{Role: Replica + 1},
		{SizeBytes: 511},
		{Offered: Point{ID: link, Number: 1, SizeBytes: 1 << 60}},
		{Offered: Point{ID: link, Number: 1}},
		{Offered: Point{Number: 1, SizeBytes: 512}},
	} {
		if q := (Request{Op: OpObserve, Nonce: link, Peer: &view}); q.Check() == nil {
			t.Errorf("%+v is accepted", view)
		}
	}
}
