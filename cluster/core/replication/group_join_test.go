package replication

import (
	"errors"
	"slices"
	"testing"
)

// late is the member that some histories add while the group is replicated: the largest one.
const late = len(memberBlocks) - 1

// absent stands in an image for a volume that is not a member.
var absent = contents{^uint32(0)}

func (m image) withoutLate() image {
	m[late] = absent
	return m
}

// lateSide returns the site's volume of the late member, whether or not it is in the group.
func (x *site) lateSide() *side { return x.g.members[late].sides[slices.Index(x.g.sites[:], x)] }

// add makes the late volume a member: on the first site by a command, and then on the other.
func (x *site) add() {
	if len(x.sides) == late && !x.removed && (x == x.g.sites[0] || len(x.peer.sides) > late) {
		x.g.log("%s is added", x.lateSide().name)
		x.sides = append(x.sides, x.lateSide())
	}
}

// remove takes the late member out of the group. Its link is stopped by its next poll.
func (x *site) remove() error {
	x.g.log("%s is removed", x.lateSide().name)
	x.sides, x.removed = x.sides[:late], true
	x.inspect()
	return nil
}

// linked reports whether a member's link exchanges views, and completes its stop if that is due.
func (x *site) linked(a *actor, i int) bool {
	if i == late && x.removed && !x.lateSide().seen.Link.Stopped {
		_, _ = x.on(a, i).command(Request{Op: OpStop, Link: link})
	}
	return i < len(x.sides)
}

// followAdvice removes the late member if status would ask for that.
func (x *site) followAdvice() {
	if len(x.sides) > late && stateOf(x.lateSide()) == PeerGone {
		_ = x.remove()
	}
}

func (g *groupWorld) addLate() {
	g.sites[0].add()
	g.sites[1].add()
}

// joinStories begin with a replicated group that lacks the late member.
var joinStories = map[string]func(g *groupWorld, prod, dr *site){
	"G22_WAIT": func(g *groupWorld, prod, dr *site) {
		g.addLate()
		prod.replicate(dr.lateSide())
		got, _ := dr.drill()
		expect(got == prod.present().withoutLate(), "a first transfer stalls the group")
		_, err := prod.do().Sync()
		expect(errors.Is(err, ErrInTransit), "a sync leaves out the new member")
		g.rounds(10)
		prod.checkCaughtUp()
		expect(prod.do().Demote(false) == nil, "the demotion fails")
		g.rounds(10)
		expect(dr.do().Promote(dr.ask(dr.direct())) == nil && dr.present() == prod.present(), "the switchover fails")
	},
	"G22_CLOSED": func(g *groupWorld, prod, dr *site) {
		before, point := prod.present(), ReportOf(&dr.sides[0].seen).Current
		g.tick(hourMs)
		g.addLate()
		prod.replicate()
		prod.replicate()
		g.diverge()
		chosen, err := dr.do().ForcePromote(point)
		expect(err == nil && len(chosen.Closed) == 1 && dr.present() == before &&
			dr.lateSide().seen.Link.Role == Replica, "an earlier set does not leave the new member closed")
		g.rounds(2)
		_, err = prod.do().Resync(false)
		expect(errors.Is(err, ErrLeft), "a resync closes a volume that the other side does not serve")
		prod.followAdvice()
		_, err = prod.do().Resync(false)
		expect(err == nil, "the resync fails")
		dr.replicate()
		dr.checkCaughtUp()
	},
	"G22_JOINED": func(g *groupWorld, prod, dr *site) {
		g.addLate()
		prod.replicate()
		g.rounds(10)
		complete := prod.present()
		prod.replicate(dr.lateSide())
		got, _ := dr.drill()
		expect(got == complete, "a disaster during a transfer leaves a member behind")
	},
	"G22_DEMOTE": func(g *groupWorld, prod, _ *site) {
		g.addLate()
		expect(errors.Is(prod.do().Demote(false), ErrJoining), "a switchover leaves a new member behind")
	},
	"G22_STALE": func(g *groupWorld, prod, dr *site) {
		g.addLate()
		old, _ := dr.do().Views()
		prod.replicate()
		g.rounds(10)
		prod.replicate(dr.lateSide())
		views, _ := dr.do().Views()
		views[late] = old[late]
		acted, _ := dr.do().Tend(views)
		expect(!acted, "a set is recorded without a member that has joined")
	},
}

func tellOfJoin(story func(g *groupWorld, prod, dr *site)) (why string) {
	return caught(func() {
		g := newGroupWorld(1, late)
		g.sites[0].replicate()
		story(g, g.sites[0], g.sites[1])
	})
}

func TestAnAddedMemberKeepsTheSameSetsForAMonth(t *testing.T) {
	if why := tellOfJoin(func(g *groupWorld, prod, dr *site) {
		g.addLate()
		for range 30 {
			g.tick(dayMs)
			prod.replicate()
		}
		sets, _ := dr.do().Sets()
		for i, s := range dr.sides {
			expect(len(s.seen.Snapshots) == len(sets) && len(sets) <= 5, "a replica keeps other points than the sets")
			expect(len(prod.sides[i].seen.Snapshots) == 1, "points pile up on the primary")
		}
	}); why != "" {
		t.Error(why)
	}
}

func TestOnlyAJoiningMemberIsLeftOutOfASet(t *testing.T) {
	for name, c := range map[string]struct {
		joining, hasPoint bool
		state             State
		offers            int
	}{
		"its first transfer is running":       {true, false, Running, 1},
		"its first transfer has arrived":      {true, true, Running, 2},
		"the other side has removed it since": {true, true, PeerGone, 1},
		"it had joined before that removal":   {false, true, PeerGone, 2},
	} {
		views := members(Primary, func(first, added *View) {
			first.Members, first.Vote = 1, changed
			added.Members, added.Added, added.Joining, added.State = 1, true, c.joining, c.state
			if !c.hasPoint {
				added.Base = Point{}
			}
		})
		g, ops := groupOfViews(views...)
		if _, err := g.Tend(views); err != nil || !slices.Equal(*ops, slices.Repeat([]Op{OpOffer}, c.offers)) {
			t.Errorf("%s: the requests are %v: %v", name, *ops, err)
		}
	}
}
