package replication

import (
	"errors"
	"slices"
	"testing"

	"clade/raid/blockmap"
)

// groupStories are stories for the rules of groups. A disaster follows each commit here too.
var groupStories = map[string]func(g *groupWorld, prod, dr *site){
	"G15": func(g *groupWorld, prod, _ *site) {
		prod.replicate()
		prod.write(prod.direct(), 1)
		g.rounds(10)
		prod.checkCaughtUp()
		gen := prod.sides[0].seen.Gen
		g.rounds(30)
		prod.checkCaughtUp()
		expect(prod.sides[0].seen.Gen == gen, "an unchanged group takes points")
	},
	"G16_WAIT": func(_ *groupWorld, prod, dr *site) {
		prod.replicate()
		prod.replicate(dr.sides[2])
		ahead := dr.sides[1].seen.Link.Current
		prod.replicate(dr.sides[2])
		expect(dr.sides[1].seen.Link.Current == ahead, "a small member runs ahead")
	},
	"G16_KEEP": func(g *groupWorld, prod, dr *site) {
		expect(dr.do().Keep(Retention{}) == nil, "the retention cannot be set")
		prod.replicate()
		for i := range prod.sides {
			prod.write(prod.direct(), i)
		}
		_, err := prod.do().Sync()
		marked := prod.present()
		for i := range dr.sides {
			dr.on(dr.direct(), i).poll()
		}
		views, _ := dr.do().Views()
		_, interrupted := dr.failing(1, OpRecord).Tend(views)
		expect(err == nil && interrupted != nil, "the set was not half recorded")

		// Only the first member has released the previous set when the second one gets the next.
		prod.write(prod.direct(), 1)
		expect(prod.do().Demote(false) == nil, "the demotion fails")
		for range 5 {
			g.tick(PollMs)
			for _, i := range []int{0, 1} {
				dr.on(dr.direct(), i).poll()
				dr.on(dr.direct(), i).upkeep()
			}
		}
		got, _ := dr.drill()
		expect(got == marked, "a disaster goes back further than the newest complete set")
	},
	"G16_STAMP": func(g *groupWorld, prod, dr *site) {
		dr.sides[1].skewMs = hourMs / 2
		for range 12 {
			g.tick(hourMs / 3)
			prod.replicate()
		}
		names := func(s *side) (out []string) {
			for _, x := range s.seen.Snapshots {
				out = append(out, x.Name)
			}
			return out
		}
		first := names(dr.sides[0])
		expect(len(first) >= 3 && len(first) <= 5 && slices.Equal(first, names(dr.sides[1])),
			"the members keep different sets")
		g.diverge()
		chosen, err := dr.do().ForcePromote(first[0])
		expect(err == nil && chosen.Name == first[0] && dr.present() != prod.present(), "an old set is not promoted")
	},
	"G16_LAG": func(g *groupWorld, prod, dr *site) {
		prod.replicate()
		for _, skipped := range []int{1, 2} { // neither set is complete
			g.tick(hourMs)
			prod.write(prod.direct(), skipped)
			broken := prod.do()
			broken.Members[skipped].Owner = dropping(broken.Members[skipped].Owner, OpOffer)
			_, _ = broken.Sync()
			for range 2 {
				for i := range dr.sides {
					dr.on(dr.direct(), i).poll()
				}
			}
		}
		expect(dr.lagMs() > 2*hourMs && prod.lagMs() > 2*hourMs, "the lag counts points of incomplete sets")
		g.rounds(10)
		prod.checkCaughtUp()
		expect(received(&dr.sides[0].seen) == received(&dr.sides[2].seen), "points of incomplete sets stay")
	},
	"G17": func(g *groupWorld, prod, dr *site) {
		_, err := dr.do().ForcePromote("")
		expect(errors.Is(err, errNoCompleteSet), "an empty group is promoted")
		prod.replicate()
		complete := prod.present()
		prod.replicate(dr.sides[2])
		g.diverge()
		_, err = dr.do().ForcePromote(ReportOf(&dr.sides[0].seen).Current)
		expect(errors.Is(err, ErrNoSet), "an incomplete set is promoted")
		_, err = dr.do().ForcePromote("")
		expect(err == nil && dr.present() == complete, "the newest complete set is not promoted")
	},
	"G17_FINISH": func(g *groupWorld, prod, dr *site) {
		prod.replicate()
		g.diverge()
		_, err := dr.failing(1, OpPromote).ForcePromote("")
		g.rounds(1)
		expect(err != nil && dr.all(Primary), "an interrupted promotion is not completed")
		_, err = prod.failing(2, OpResync).Resync(false)
		g.rounds(10)
		expect(err != nil && prod.all(Replica), "an interrupted resync is not completed")
		dr.checkCaughtUp()
	},
	"G17_EXPIRY": func(g *groupWorld, prod, dr *site) {
		prod.replicate()
		undecided := dr.failing(2, OpAnnounce)
		undecided.Members[0].Owner = refusing(undecided.Members[0].Owner, OpWithdraw)
		_, err := undecided.ForcePromote("")
		g.tick(announcementMs)
		prod.replicate()
		expect(err != nil, "the promotion was not interrupted")
		prod.checkCaughtUp()

		g.diverge()
		_, _ = dr.failing(1, OpPromote).ForcePromote("")
		g.tick(announcementMs)
		g.rounds(1)
		expect(dr.all(Primary), "a member withdraws from a promotion that has been decided")
	},
	"G18": func(g *groupWorld, prod, dr *site) {
		prod.replicate()
		err := prod.failing(1, OpDemote).Demote(false)
		prod.write(prod.direct(), 1)
		last := prod.present()
		g.rounds(10)
		expect(err != nil && dr.do().Promote(dr.ask(dr.direct())) == nil && dr.present() == last,
			"a switchover loses a write that follows the first member's final point")
		dr.replicate()
		dr.checkCaughtUp()
	},
	"G19": func(g *groupWorld, prod, dr *site) {
		prod.replicate()
		expect(prod.do().Demote(false) == nil, "the demotion fails")
		g.rounds(10)
		asked := 0
		err := dr.do().Promote(func(views []View) ([]*View, error) {
			peers, err := dr.ask(dr.direct())(views)
			if asked++; asked == 1 {
				expect(prod.do().Promote(prod.ask(prod.direct())) == nil, "a demotion cannot be undone")
			}
			return peers, err
		})
		expect(errors.Is(err, ErrPeerPrimary) && dr.all(Replica), "both sites are promoted")
		prod.replicate()
		prod.checkCaughtUp()
	},
	"G20": func(g *groupWorld, prod, _ *site) {
		prod.replicate()
		full, gen := prod.sides[2], prod.sides[0].seen.Gen
		full.tight = true
		full.m.Snapshots.Edit(full.nextToken(), Release)
		prod.replicate()
		expect(prod.sides[0].seen.Gen == gen && stateOf(full) == NoSpace, "a group takes sets without space")
		full.tight = false
		g.rounds(10)
		prod.checkCaughtUp()
	},
	"G21": func(g *groupWorld, prod, dr *site) {
		prod.replicate()
		g.diverge()
		for _, q := range []Request{{Op: OpSync}, {Op: OpDemote}, {Op: OpResync}, {Op: OpSet}} {
			_, err := prod.on(prod.direct(), 1).command(q)
			expect(errors.Is(err, errMember), "one member executes "+string(q.Op))
		}
		has := &dr.sides[1].seen
		expect(CheckDeletion(has, &has.Snapshots[0]) != nil, "one member's recovery point can be deleted")
		_, err := dr.on(dr.direct(), 1).command(Request{Op: OpPromote, Force: true})
		expect(errors.Is(err, errMember), "one member is promoted")
	},
	"G22": func(g *groupWorld, prod, dr *site) {
		prod.replicate()
		g.diverge()
		part := dr.do()
		part.Members = part.Members[:2]
		_, err := part.ForcePromote("")
		expect(errors.Is(err, ErrMembers), "a part of the group is promoted")
		_, err = part.Sets()
		expect(errors.Is(err, ErrMembers), "a part of a set is listed as complete")
	},
}

func (x *site) do() *Group { return x.group(x.direct()) }

// failing returns the group for a node that dies when it sends an operation to a member.
func (x *site) failing(member int, op Op) *Group {
	g := x.do()
	g.Members[member].Owner = refusing(g.Members[member].Owner, op)
	return g
}

func refusing(owner Owner, op Op) Owner {
	return func(q Request) (Reply, error) {
		if q.Op == op {
			return Reply{}, errCut
		}
		return owner(q)
	}
}

func dropping(owner Owner, op Op) Owner {
	return func(q Request) (Reply, error) {
		if q.Op == op {
			q.Op = OpView
		}
		return owner(q)
	}
}

func tellOfGroup(story func(g *groupWorld, prod, dr *site)) (why string) {
	return caught(func() {
		g := newGroupWorld(1, len(memberBlocks))
		story(g, g.sites[0], g.sites[1])
	})
}

func TestGroupStories(t *testing.T) {
	for rule, story := range joinStories {
		t.Run(rule, func(t *testing.T) {
			if why := tellOfJoin(story); why != "" {
				t.Error(why)
			}
		})
	}
	for rule, story := range groupStories {
		t.Run(rule, func(t *testing.T) {
			if why := tellOfGroup(story); why != "" {
				t.Error(why)
			}
		})
	}
}

func TestAReplicasDivergedSetStaysInTheHistory(t *testing.T) {
	why := tellOfGroup(func(_ *groupWorld, prod, dr *site) {
		prod.replicate()
		kept, _ := dr.do().Resync(false)
		sets, err := dr.do().Sets()
		expect(err == nil && sets[0][0].Name == kept && sets[0][0].History, "a promotion would hide it")
	})
	if why != "" {
		t.Error(why)
	}
}

// TestAGroupsDryRunHasTheVerdictOfItsCommand tries every command in every role.
func TestAGroupsDryRunHasTheVerdictOfItsCommand(t *testing.T) {
	for name, command := range map[string]func(*site, *Group) error{
		"demote":       func(_ *site, g *Group) error { return g.Demote(false) },
		"resync":       func(_ *site, g *Group) error { _, err := g.Resync(false); return err },
		"promote":      func(x *site, g *Group) error { return g.Promote(x.ask(x.direct())) },
		"force":        func(_ *site, g *Group) error { _, err := g.ForcePromote(""); return err },
		"force at one": func(_ *site, g *Group) error { _, err := g.ForcePromote("missing"); return err },
	} {
		for state := range 8 {
			if why := tellOfGroup(func(g *groupWorld, prod, _ *site) {
				x := g.sites[state%2]
				if g.diverge(); state >= 2 {
					prod.replicate()
				}
				if state >= 4 {
					expect(prod.do().Demote(false) == nil, "the demotion fails")
					g.rounds(10)
				}
				for i := 0; state >= 6 && i < len(x.sides); i++ {
					g.members[i].must(x.sides[i], Request{Op: OpStop, Link: link})
				}
				links := func() (out []blockmap.Link) {
					for _, s := range x.sides {
						out = append(out, s.seen.Link)
					}
					return out
				}
				trial, before := x.do(), links()
				trial.DryRun = true
				predicted := command(x, trial)
				expect(slices.Equal(links(), before), "a dry run changes a member")
				if err := command(x, x.do()); (err == nil) != (predicted == nil) ||
					(err != nil && err.Error() != predicted.Error()) {
					failf("%v instead of %v", predicted, err)
				}
			}); why != "" {
				t.Errorf("%s in state %d: %s", name, state, why)
			}
		}
	}
}
