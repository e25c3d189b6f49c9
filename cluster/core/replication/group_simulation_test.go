package replication

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestGroupSimulation is TestSimulation for a group of three volumes. After every commit, it also
// promotes a copy of that site by force, which must yield a prefix of the hosts' history.
func TestGroupSimulation(t *testing.T) {
	total := tally{"disasters between the arrivals of a set": 0, "disasters before a member has joined": 0,
		"members that have joined": 0}
	for seed := *firstSeed; seed < *firstSeed+max(*seeds/4, 1); seed++ {
		g, why := simulateGroup(seed)
		if g.tick(0); why != "" {
			t.Fatalf("%s\nseed %d: %s", strings.Join(g.trace[max(len(g.trace)-60, 0):], "\n"), seed, why)
		}
		for _, w := range g.members {
			for name, n := range w.covered {
				total[name] += n
			}
		}
	}
	t.Logf("%v", total)
	delete(total, "repairs") // these are the members' own business
	delete(total, "forced promotions")
	if *seeds >= 100 && slices.Min(slices.Collect(maps.Values(total))) == 0 {
		t.Errorf("the histories leave something out: %v", total)
	}
}

func simulateGroup(seed uint64) (g *groupWorld, why string) {
	g = newGroupWorld(seed, late+int(seed/2%2))
	return g, caught(func() {
		defer g.endActors()
		g.storm(seed%2 == 1)
		primary := g.heal()
		if len(primary.sides) > late && primary.lateSide().seen.Link.Group.Added {
			g.covered["members that have joined"]++
		}
		primary.obstruct()
	})
}

// obstruct holds up one member's transfers, or fills its disks. Sets must not pile up meanwhile.
func (x *site) obstruct() {
	i, before := x.g.rnd.IntN(len(x.sides)), x.sets
	if s := x.sides[i]; x.g.chance(50) {
		s.tight = true
		s.m.Snapshots.Edit(s.nextToken(), Release)
	} else {
		before++ // the set that is held up
	}
	x.replicate(x.peer.sides[i])
	x.replicate(x.peer.sides[i])
	expect(x.sets <= before, "the group takes sets that cannot become complete")
}

func (g *groupWorld) storm(disastrous bool) {
	for _, w := range g.members {
		w.faulty = true
	}
	for _, x := range g.sites {
		x.staff()
	}
	eager, events := []int{50, 90}[g.rnd.IntN(2)], []int{1, 2, 4}[g.rnd.IntN(3)] // per cent, per mille
	for range 15_000 {
		g.tick(g.rnd.Int64N(100))
		x, i := g.sites[g.rnd.IntN(2)], g.rnd.IntN(len(g.members))
		s := g.members[i].sides[slices.Index(g.sites[:], x)]
		switch n := g.rnd.IntN(1000); {
		case n == 999:
			x.add()
			x.followAdvice()
		case n < events:
			g.members[i].fault(s, false)
		case n < 2*events:
			operator := g.spawn(nil, func(a *actor) { x.operate(a, disastrous) })
			if g.chance(30) { // its node dies at some point
				g.spawn(nil, func(*actor) { operator.stop() }).pausedMs = g.nowMs + g.rnd.Int64N(60_000)
			}
		case n < 400 && g.chance(eager):
			s.drain()
		case n < 400:
			s.step(g.rnd)
		default:
			g.run(g.rnd.IntN(len(g.actors)), eager)
		}
	}
}

// staff starts a host, two leaders, and each member's transfers and upkeep.
func (x *site) staff() {
	repeat := func(work func(*actor)) {
		x.g.spawn(nil, func(a *actor) {
			for ; ; a.yield() {
				work(a)
			}
		})
	}
	repeat(func(a *actor) { x.write(a, x.g.rnd.IntN(len(x.sides))) })
	repeat(x.tend)
	repeat(x.tend)
	for i := range x.g.members {
		repeat(func(a *actor) {
			if x.linked(a, i) {
				x.on(a, i).poll()
			}
		})
		repeat(func(a *actor) { x.on(a, i).upkeep() })
	}
}

// operate is an operator who gives a random command, whether or not it makes sense.
func (x *site) operate(a *actor, disastrous bool) {
	g := x.group(a)
	switch n := x.g.rnd.IntN(100); {
	case n < 5: // for one member
		op := []Op{OpDemote, OpResync, OpPromote}[x.g.rnd.IntN(3)]
		_, _ = x.on(a, x.g.rnd.IntN(late)).command(Request{Op: op, Force: true})
	case n < 8: // as if the other replicas had not been created
		g.Members = g.Members[:1]
		_, _ = g.ForcePromote("")
	case n < 25:
		_, _ = g.Sync()
	case n < 40:
		_ = g.Demote(false)
		x.g.spawn(nil, x.peer.switchOver)
		if x.g.chance(30) { // and changes its mind just when the other side can be promoted
			for !x.peer.hasFinalSet() && x.all(Replica) {
				a.yield()
			}
			x.g.spawn(nil, x.peer.switchOver)
			x.switchOver(a)
		}
	case n < 70:
		x.switchOver(a)
	case n < 75:
		_ = g.Keep(Retention{Hourly: uint16(x.g.rnd.IntN(3))})
	case !disastrous:
	case n < 88:
		at, have := "", x.sides[0].seen.Snapshots
		if x.g.diverge(); len(have) > 0 && x.g.chance(50) {
			at = have[x.g.rnd.IntN(len(have))].Name
		}
		_, _ = g.ForcePromote(at)
	default:
		x.g.diverge()
		_, _ = g.Resync(false)
	}
}

func (x *site) hasFinalSet() bool {
	return !slices.ContainsFunc(x.sides, func(s *side) bool { return s.seen.Link.Current != s.peer.seen.Link.Current })
}

func (x *site) switchOver(a *actor) {
	for range 10 {
		if err := x.group(a).Promote(x.ask(a)); !errors.Is(err, ErrBehind) {
			return
		}
		a.pausedMs = x.g.nowMs + 10_000
	}
}

// heal ends the faults and does what status would advise. Then the replica has to catch up.
func (g *groupWorld) heal() (primary *site) {
	released := false
	for _, w := range g.members {
		w.endActors()
		w.faulty, released = false, released || w.released
		for _, s := range w.sides {
			s.tight, s.overCapacity, s.cloned = false, false, none
			w.crash(s)
		}
	}
	g.tick(announcementMs)
	g.sites[1].add()
	g.rounds(12)
	g.followAdvice()
	primary = g.choosePrimary(released)
	replica := primary.peer
	g.followAdvice()
	if slices.ContainsFunc(replica.sides, func(s *side) bool {
		return stateOf(s) == NeedsResync || stateOf(s) == SplitBrain
	}) {
		expect(g.diverged || released, "the replica needs a resync for no reason")
		g.diverge()
		_, err := replica.do().Resync(false)
		expect(err == nil, "the resync fails")
	}
	for i, s := range primary.sides {
		s.blocks = max(s.blocks, replica.sides[i].blocks)
	}
	g.rounds(20)
	primary.replicate()
	g.rounds(4)
	primary.checkCaughtUp()
	return primary
}

func (g *groupWorld) followAdvice() {
	g.rounds(2)
	g.sites[0].followAdvice()
	g.sites[1].followAdvice()
}

func (g *groupWorld) choosePrimary(released bool) *site {
	first := g.sites[g.rnd.IntN(2)]
	both := []*site{first, first.peer}
	for _, x := range both {
		expect(x.all(Primary) || x.all(Replica), "a change of role is never completed")
		if x.all(Primary) {
			return x
		}
	}
	for _, x := range both {
		if a := x.direct(); x.group(a).Promote(x.ask(a)) == nil {
			return x
		}
	}
	expect(g.diverged || released, "neither side can be promoted without force")
	g.diverge()
	for _, x := range both {
		if _, err := x.group(x.direct()).ForcePromote(""); err == nil {
			return x
		}
	}
	failf("neither side can be promoted")
	return nil
}
