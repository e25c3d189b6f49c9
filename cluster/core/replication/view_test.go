package replication

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/raid/blockmap"
	"clade/raid/clustertime"
)

func (s *situation) after(changes ...change) *situation {
	for _, change := range changes {
		change(s)
	}
	return s
}

func (s *situation) view() *View { return new(viewOf(&s.Result, nowMs, s.SizeBytes)) }

func TestIncompleteRequestsAreRefused(t *testing.T) {
	for name, q := range map[string]*Request{
		"none":                     nil,
		"an unknown operation":     {Op: "melt"},
		"its rehearsal":            {Op: OpView, Rehearse: "melt"},
		"observe without a nonce":  {Op: OpObserve},
		"sync without a nonce":     {Op: OpSync},
		"demote without a nonce":   {Op: OpDemote},
		"resync without a nonce":   {Op: OpResync},
		"end without a transfer":   {Op: OpEnd},
		"start without a link":     {Op: OpStart, Role: Primary},
		"start without a role":     {Op: OpStart, Link: link},
		"an older point, unforced": {Op: OpPromote, At: "a"},
		"too many points":          {Op: OpSet, Keep: Retention{Hourly: RetentionMax, Daily: 1}},
		"a peer's odd size":        {Op: OpPromote, Peer: &View{SizeBytes: 1}},
		"a peer's huge size":       {Op: OpPromote, Peer: &View{SizeBytes: 1 << 60}},
		"a peer's unknown role":    {Op: OpPromote, Peer: &View{Role: Replica + 1}},
		"an offer without an id":   {Op: OpPromote, Peer: &View{Offered: Point{Number: 1, SizeBytes: pointBytes}}},
		"an offer without a size":  {Op: OpPromote, Peer: &View{Offered: Point{Number: 1, ID: idA}}},
	} {
		if q.Check() == nil {
			t.Errorf("%s is accepted", name)
		}
	}
	if new(ID).UnmarshalText([]byte("0102")) == nil {
		t.Error("a short id is accepted")
	}
}

func TestAPeerCanReadOnlyThePointThatItsLinkOffers(t *testing.T) {
	for name, c := range map[string]struct {
		changes           []change
		link, point, base ID
		stream, hashes    bool
	}{
		"an increment":        {nil, link, idB, idA, true, true},
		"a full stream":       {nil, link, idB, none, true, true},
		"the base":            {nil, link, idA, none, false, true},
		"a manual snapshot":   {nil, link, idX, none, false, false},
		"as the base":         {nil, link, idB, idX, false, true},
		"another link":        {nil, idX, idB, idA, false, false},
		"an unreadable point": {with(unreadable), link, idB, none, false, true},
		"an unreadable base": {with(func(s *situation) { s.Link.Hints.Unreadable = idA }),
			link, idB, idA, false, true},
		"after a stop": {with(stopped), link, idB, idA, false, false},
		"an unreadable final": {with(unreadable, func(s *situation) { s.Link.Role, s.Link.Current = Replica, idB }),
			link, idB, idA, true, true},
		"contents that resync": {with(func(s *situation) { s.Link.Role, s.Link.Resync = Replica, true }), link, idB,
			idA, false, false},
	} {
		s := newPrimary(OpView).after(offersB).after(c.changes...)
		s.add(idX, 0)
		_, err := s.view().Stream(c.link, c.point, c.base, 0)
		if hashes := s.view().Shows(c.link, c.point); (err == nil) != c.stream || hashes != c.hashes {
			t.Errorf("%s: stream: %v; hashes: %t", name, err, hashes)
		}
	}
}

func TestOnlyAPointThatBothSidesHoldIsCompared(t *testing.T) {
	for name, c := range map[string]struct {
		change change
		want   ID
	}{
		"the base":          {offersB, idA},
		"the offered point": {func(s *situation) { s.after(offersB, peerHas(idB)) }, idB},
		"deleted here":      {noPoint, none},
		"diverged":          {peerHas(idX), none},
		"another link":      {func(s *situation) { s.q.Peer.Link = idX }, none},
	} {
		s := newPrimary(OpView).after(c.change)
		if p, _ := CommonPoint(s.q.Peer, s.view()); p.ID != c.want {
			t.Errorf("%s: %s", name, letter(p.ID))
		}
	}
}

func TestAResyncNeedsAnotherPrimary(t *testing.T) {
	for name, c := range map[string]struct {
		s       *situation
		refusal string
	}{
		"a replica":              {newReplica(OpView), ""},
		"one of two primaries":   {newPrimary(OpView).after(peerIs(Primary)), ""},
		"a restored primary":     {newPrimary(OpView).after(peerIn(NeedsResync)), ""},
		"the only primary":       {newPrimary(OpView), "only primary"},
		"one of two replicas":    {newReplica(OpView).after(peerIs(Replica), peerIn(NeedsResync)), "both sides"},
		"after the other's stop": {newReplica(OpView).after(peerGone), "has stopped"},
	} {
		err := MayResync(c.s.view(), c.s.q.Peer)
		if (err == nil) != (c.refusal == "") || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestASyncWaitsForItsPointOrItsWholeSet(t *testing.T) {
	for name, c := range map[string]struct {
		changes []change
		want    bool
	}{
		"in transit":          {nil, false},
		"arrived":             {with(func(s *situation) { s.Link.Base = idB }), true},
		"the set is partial":  {with(inGroup, func(s *situation) { s.Link.Base = idB }), false},
		"the set is complete": {with(inGroup, func(s *situation) { s.Link.Group.Complete = idB }), true},
	} {
		s := newPrimary(OpView).after(offersB)
		if earlier := s.view(); s.after(c.changes...).view().Arrived(earlier) != c.want {
			t.Errorf("%s: arrived: %t", name, !c.want)
		}
	}
}

func TestWhatARoleReports(t *testing.T) {
	type progress struct{ complete, sending, receiving, full, expendable bool }
	for name, c := range map[string]struct {
		s *situation
		progress
	}{
		"an idle primary": {newPrimary(OpView), progress{complete: true, expendable: true}},
		"an increment": {newPrimary(OpView).after(offersB),
			progress{complete: true, sending: true, expendable: true}},
		"after a release": {newPrimary(OpView).after(noPoint, offersB, unpinned),
			progress{complete: true, sending: true, full: true}},
		"an unreadable point": {newPrimary(OpView).after(offersB, in(PointUnreadable)),
			progress{complete: true, expendable: true}},
		"an unreadable base": {newPrimary(OpView).after(offersB, func(s *situation) { s.Link.Hints.Unreadable = idA }),
			progress{complete: true, sending: true, full: true, expendable: true}},
		"a demoted one":     {newPrimary(OpView).after(demoted), progress{complete: true, sending: true}},
		"which resyncs":     {newPrimary(OpView).after(demoted, resyncing), progress{complete: true}},
		"a replica":         {newReplica(OpView), progress{complete: true}},
		"its first point":   {newReplica(OpView).after(noPoint, receivesB), progress{receiving: true}},
		"an incomplete set": {newReplica(OpView).after(func(s *situation) { s.Link.Group.ID = testGroup }), progress{}},
	} {
		r := ReportOf(&c.s.Result)
		if got := (progress{r.Complete, r.Sending, r.Receiving, r.Full, r.Expendable}); got != c.progress {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if r := ReportOf(&newPrimary(OpView).after(standalone).Result); r != nil || r.KeepsSets() {
		t.Errorf("a volume without a link: %+v", r)
	}
	if r := ReportOf(&newReplica(OpView).after(resyncing).Result); r.Points != 2 || r.Current != "x" {
		t.Errorf("a resyncing replica: %+v", r)
	}
}

// Advice for the wrong side or without --group would be refused, or would discard the wrong data.
func TestAdviceFitsTheRoleAndTheGroup(t *testing.T) {
	for name, c := range map[string]struct {
		Report
		group, want string
	}{
		"diverged replica":   {Report{Role: Replica, State: NeedsResync}, "", "resync e7.1"},
		"diverged member":    {Report{Role: Replica, State: NeedsResync}, "vm", "resync --group vm"},
		"its primary":        {Report{Role: Primary, State: NeedsResync}, "", "for the replica on dr"},
		"primary of damaged": {Report{Role: Primary, State: ReplicaDamaged}, "", "for the replica on dr"},
		"abandoned replica":  {Report{Role: Replica, State: PeerGone}, "", "otherwise: clade volume delete"},
		"abandoned member":   {Report{Role: Replica, State: PeerGone}, "vm", "stop --group vm, then"},
		"full member":        {Report{Role: Replica, Grouped: true, State: NoSpace}, "vm", "lower the retention"},
		"its only point": {Report{Role: Replica, Grouped: true, State: NoSpace, Points: 1, Current: "p"}, "vm",
			"stop --group vm"},
		"full after a resync": {Report{Role: Replica, Grouped: true, State: NoSpace, Diverged: "d"}, "vm",
			"delete-snapshot vm@d"},
		"full, stopped member": {Report{Role: Replica, Grouped: true, Stopped: true, State: NoSpace}, "vm",
			"delete snap"},
		"full primary":           {Report{Role: Primary, Grouped: true, State: NoSpace}, "vm", "delete snapshots"},
		"full table":             {Report{Role: Replica, State: TableFull}, "", "snapshot list"},
		"full table of a member": {Report{Role: Replica, Grouped: true, State: TableFull}, "vm", "lower the retention"},
		"first point too large":  {Report{Role: Replica, State: OverCapacity}, "", "this replica"},
	} {
		if _, next := c.Explain("e7.1", c.group, "dr"); !strings.Contains(next, c.want) {
			t.Errorf("%s: %s", name, next)
		}
	}
}

func TestAMemberKeepsThePointsOfSetsThatMayStillBeNeeded(t *testing.T) {
	const received, marked = blockmap.Received, blockmap.Received | blockmap.Marked
	for name, c := range map[string]struct {
		flags    []uint32 // of the points a, b, and so on, which have arrived in the same hour
		complete ID
		surplus  uint32
	}{
		"two that others still receive":  {[]uint32{marked, received, received}, idA, 0},
		"a third that was never marked":  {[]uint32{marked, received, received, received}, idA, 2},
		"one that a recorded set passed": {[]uint32{received, marked}, idB, 1},
		"unless a clone pins it":         {[]uint32{received | blockmap.Pinned, marked}, idB, 0},
		"marked, but not recorded":       {[]uint32{marked, marked, marked}, idA, 0},
		"before any set is recorded":     {[]uint32{marked, marked, marked}, none, 0},
		"released to the retention":      {[]uint32{marked, marked, marked}, idC, 2},
		"manual snapshots":               {[]uint32{0, 0, 0, marked}, ID{'d'}, 0},
	} {
		s := newReplica(OpView).after(noPoint, inGroup)
		s.Link.Keep.Hourly, s.Link.Group.Complete = 1, c.complete
		for i, flags := range c.flags {
			s.add(ID{'a' + byte(i)}, flags)
		}
		if gen, _ := Surplus(&s.Result, clustertime.Clock{NowMs: nowMs}); gen != c.surplus {
			t.Errorf("%s: point %d is surplus", name, gen)
		}
	}
}

func TestAnOperatorCannotDeleteOneMembersPartOfASet(t *testing.T) {
	mark := func(s *situation) { s.Snapshots[0].Flags |= blockmap.Marked }
	for name, c := range map[string]struct {
		changes []change
		refused bool
	}{
		"part of a set":   {with(mark), true},
		"a single volume": {nil, false},
		"after a stop":    {with(mark, stopped), false},
		"promoted":        {with(mark, func(s *situation) { s.Link.Role = Primary }), false},
	} {
		s := newReplica(OpView).after(c.changes...)
		if err := CheckDeletion(&s.Result, &s.Snapshots[0]); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestFullDisksReleaseOnlyAPrimarysOwnPoints(t *testing.T) {
	for name, c := range map[string]struct {
		s        *situation
		released bool
	}{
		"a primary":           {newPrimary(OpView), true},
		"a demoted one":       {newPrimary(OpView).after(demoted), false},
		"a replica":           {newReplica(OpView), false},
		"released already":    {newPrimary(OpView).after(unpinned), false},
		"kept by an operator": {newPrimary(OpView).after(func(s *situation) { s.Snapshots[0].Flags = 0 }), false},
	} {
		edit, _ := Release(&c.s.Result)
		if (edit != nil) != c.released || (len(Expendable(&c.s.Result)) > 0) != c.released {
			t.Errorf("%s: %+v", name, edit)
		}
	}
}

// groupOfViews returns a group whose members answer every request with their view, and log it.
func groupOfViews(views ...View) (*Group, *[]Op) {
	g := &Group{Nonce: func() ID { return idX }, Take: func(use func(ID) error) error { return use(idX) }}
	ops := new([]Op)
	for _, v := range views {
		g.Members = append(g.Members, Member{Owner: func(q Request) (Reply, error) {
			if q.Op != OpView && q.Op != OpList {
				*ops = append(*ops, q.Op)
			}
			return Reply{View: v}, nil
		}})
	}
	return g, ops
}

// members returns the views of two members whose last set is a.
func members(role Role, edit func(first, second *View)) []View {
	v := View{Link: link, Role: role, MemberView: MemberView{Group: testGroup, Members: 2, Complete: pointNamed(idA)}}
	if role == Primary {
		v.Base, v.Vote = pointNamed(idA), content
	} else {
		v.Current = idA
	}
	views := []View{v, v}
	edit(&views[0], &views[1])
	return views
}

func TestAGroupActsOnlyWithExactlyItsMembers(t *testing.T) {
	for name, edit := range map[string]func(first, second *View){
		"a member is missing": func(a, b *View) { a.Members, b.Members = 3, 3 },
		"of another group":    func(_, b *View) { b.Group = idX },
		"not in any group":    func(a, b *View) { a.Group, b.Group = none, none },
		"only added members":  func(a, b *View) { a.Added, a.Members, b.Members = true, 0, 0 },
	} {
		views := members(Primary, edit)
		views[0].Vote = changed
		g, ops := groupOfViews(views...)
		acted, _ := g.Tend(views)
		if err := g.Demote(true); !errors.Is(err, ErrMembers) || acted || len(*ops) > 0 {
			t.Errorf("%s: %v, with the requests %v", name, err, *ops)
		}
	}
}

func TestWhatAGroupDoesAfterAPoll(t *testing.T) {
	offer, record := []Op{OpOffer, OpOffer}, []Op{OpMark, OpMark, OpRecord, OpRecord}
	arrived := func(a, b *View) { a.Current, b.Current = idB, idB }
	for name, c := range map[string]struct {
		views []View
		want  []Op
	}{
		"nothing has changed":     {members(Primary, func(_, _ *View) {}), nil},
		"one member has changed":  {members(Primary, func(_, b *View) { b.Vote = changed }), offer},
		"another is blocked":      {members(Primary, func(a, b *View) { a.Vote, b.Vote = blocked, changed }), nil},
		"the set is not recorded": {members(Primary, func(a, b *View) { a.Vote, b.Vote = unrecorded, changed }), nil},
		"it never will be": {members(Primary, func(a, b *View) { a.Vote, b.Vote = unrecorded, missing }),
			offer},
		"bases of different sets":  {members(Primary, func(_, b *View) { b.Base.ID = idB }), offer},
		"a member is stopped":      {members(Primary, func(a, b *View) { a.Stopped, b.Vote = true, changed }), nil},
		"the set is recorded":      {members(Replica, func(a, _ *View) { a.Vote = missing }), nil},
		"one member has a new set": {members(Replica, func(a, _ *View) { a.Current = idB }), nil},
		"both have it":             {members(Replica, arrived), record},
		"as their diverged data":   {members(Replica, func(a, b *View) { arrived(a, b); a.Resync = true }), nil},
		"an abandoned promotion": {members(Replica, func(_, b *View) { b.Abandoned = true }),
			[]Op{OpWithdraw, OpWithdraw}},
	} {
		g, ops := groupOfViews(c.views...)
		if acted, err := g.Tend(c.views); err != nil || acted != (c.want != nil) || !slices.Equal(*ops, c.want) {
			t.Errorf("%s: acted: %t, with the requests %v: %v", name, acted, *ops, err)
		}
	}
}

func TestAGroupRefusesCommandsThatWouldLeaveAMemberBehind(t *testing.T) {
	added := func(edit func(first, second *View)) func(first, second *View) {
		return func(a, b *View) {
			a.Members, b.Members, b.Added = 1, 1, true
			edit(a, b)
		}
	}
	demote := func(g *Group) error { return g.Demote(false) }
	resync := func(g *Group) error { return errorOf(g.Resync(false)) }
	sync := func(g *Group) error { return errorOf(g.Sync()) }
	noSet := added(func(_, b *View) { b.Complete = Point{} })
	for name, c := range map[string]struct {
		views   []View
		command func(*Group) error
		want    error
	}{
		"it is joining":         {members(Primary, added(func(_, b *View) { b.Joining = true })), resync, ErrJoining},
		"a joining replica":     {members(Replica, added(func(_, b *View) { b.Joining = true })), resync, nil},
		"it is in no set yet":   {members(Primary, noSet), demote, ErrJoining},
		"which a resync allows": {members(Primary, noSet), resync, nil},
		"it has left over there": {members(Primary, added(func(_, b *View) { b.State = PeerGone })), demote,
			ErrLeft},
		"all have": {members(Primary, added(func(a, b *View) { a.State, b.State = PeerGone, PeerGone })), demote,
			nil},
		"a set is in transit": {members(Primary, func(_, b *View) { b.Offered = pointNamed(idB) }), sync, ErrInTransit},
		"a first transfer too": {members(Primary, added(func(_, b *View) { b.Joining, b.Base = true, Point{} })), sync,
			ErrInTransit},
		"one was not promoted": {members(Primary, func(_, b *View) { b.Role = Replica }), (*Group).Settle, ErrMixed},
		"it chose another set": {members(Primary, func(a, b *View) { a.Chosen, b.Chosen, b.Role = idA, idB, Replica }),
			(*Group).Settle, ErrMixed},
		"one has no role": {members(Replica, func(_, b *View) { b.Role = Standalone }), (*Group).Settle, ErrMixed},
		"no set was closed": {members(Replica, func(a, b *View) { a.Complete, b.Role = Point{}, Primary }),
			(*Group).Settle, ErrMixed},
		"already promoted": {members(Primary, func(_, _ *View) {}),
			func(g *Group) error { return errorOf(g.ForcePromote("a")) }, errPromoted},
	} {
		g, ops := groupOfViews(c.views...)
		if err := c.command(g); !errors.Is(err, c.want) || (err != nil && len(*ops) > 0) {
			t.Errorf("%s: %v, with the requests %v", name, err, *ops)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestOnlySteadyReplicasOfOneSetBecomeAGroup(t *testing.T) {
	for name, edit := range map[string]func(first, second *View){
		"a primary":        func(_, b *View) { b.Role = Primary },
		"a resync":         func(_, b *View) { b.Resync = true },
		"a promotion":      func(_, b *View) { b.Promoting = true },
		"different points": func(_, b *View) { b.Current = idB },
	} {
		if MayGroup(members(Replica, edit)) {
			t.Errorf("%s is accepted", name)
		}
	}
}

// A procedure that swallowed an error would report a change of role that some members lack.
func TestAGroupsCommandReportsEveryFailedRequest(t *testing.T) {
	for name, c := range map[string]struct {
		site    int
		demoted bool
		command func(*site, *Group) error
	}{
		"demote":           {0, false, func(_ *site, g *Group) error { return g.Demote(false) }},
		"sync":             {0, false, func(_ *site, g *Group) error { return errorOf(g.Sync()) }},
		"resync a primary": {0, false, func(_ *site, g *Group) error { return errorOf(g.Resync(false)) }},
		"resync a replica": {1, false, func(_ *site, g *Group) error { return errorOf(g.Resync(false)) }},
		"list":             {1, false, func(_ *site, g *Group) error { return errorOf(g.Sets()) }},
		"force":            {1, false, func(_ *site, g *Group) error { return errorOf(g.ForcePromote("")) }},
		"promote":          {1, true, func(x *site, g *Group) error { return g.Promote(x.ask(x.direct())) }},
	} {
		for failing, struck := 1, true; struck; failing++ {
			struck = false
			why := caught(func() {
				w := newGroupWorld(1, 2)
				w.diverge()
				w.sites[0].replicate()
				if c.demoted {
					expect(w.sites[0].do().Demote(false) == nil, "the demotion fails")
					w.rounds(10)
				}
				g := w.sites[c.site].do()
				requests := 0
				for i, m := range g.Members {
					g.Members[i].Owner = func(q Request) (Reply, error) {
						if requests++; requests == failing {
							struck = true
							return Reply{}, errCut
						}
						return m.Owner(q)
					}
				}
				err := c.command(w.sites[c.site], g)
				expect(errors.Is(err, errCut) == struck && (err != nil) == struck, fmt.Sprint("it ends with ", err))
			})
			if why != "" {
				t.Errorf("%s, request %d: %s", name, failing, why)
			}
		}
	}
}
