package replication

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// script plays the owners of volumes and their peer. It logs what they are asked.
type script struct {
	views []View
	peer  *View
	log   []string

	// steps are keyed by an entry of the log, with its count: "view 0 #2" is the second view of the
	// first volume. A step changes the script or the reply, and may fail the request.
	steps map[string]step
	count map[string]int
}

type step func(s *script, reply *Reply) error

func fails(*script, *Reply) error            { return errCut }
func obsolete(_ *script, reply *Reply) error { reply.Obsolete = true; return nil }
func mustGrow(_ *script, reply *Reply) error { reply.GrowToBytes = pointBytes; return nil }
func finalArrives(s *script, _ *Reply) error {
	for i := range s.views {
		s.views[i].Current = idB
		s.views[i].Gen++
	}
	return nil
}

func (s *script) note(entry string, reply *Reply) error {
	if s.count == nil {
		s.count = map[string]int{}
	}
	s.count[entry]++
	if !strings.HasPrefix(entry, "view") && !strings.HasPrefix(entry, "list") {
		s.log = append(s.log, entry)
	}
	for _, key := range []string{entry, fmt.Sprintf("%s #%d", entry, s.count[entry])} {
		if step := s.steps[key]; step != nil {
			return step(s, reply)
		}
	}
	return nil
}

func (s *script) owner(i int) Owner {
	return func(q Request) (reply Reply, err error) {
		if err := s.note(fmt.Sprint(q.Op, " ", i), &reply); err != nil {
			return Reply{}, err
		}
		v := &s.views[i]
		switch {
		case reply.Obsolete, reply.GrowToBytes != 0 && q.Op == OpPromote:
		case q.Op == OpList:
			reply.Listed = []Listed{{ID: v.Current, Received: true}}
		case q.Op == OpAnnounce:
			v.Chosen = q.Set
		case q.Op == OpPromote:
			v.Role = Primary
		case q.Op == OpDemote, q.Op == OpResync:
			v.Role = Replica
		}
		reply.View = *v
		return reply, nil
	}
}

func (s *script) ask(View) (*View, error) { return s.peer, s.note("ask", nil) }

func (s *script) askAll(views []View) (peers []*View, _ error) {
	for range views {
		peers = append(peers, s.peer)
	}
	return peers, s.note("ask", nil)
}

func (s *script) group() *Group {
	g := &Group{Nonce: func() ID { return idX }, Take: func(use func(ID) error) error { return use(idX) }}
	for i := range s.views {
		g.Members = append(g.Members, Member{Owner: s.owner(i),
			Grow:   func(uint64) error { return s.note(fmt.Sprint("grow ", i), nil) },
			Remove: func() error { return s.note(fmt.Sprint("remove ", i), nil) }})
	}
	return g
}

// scripted is a case: the steps, and the requests and the error that they lead to.
type scripted struct {
	steps map[string]step
	log   string
	err   error
}

func runScripts(t *testing.T, start func() *script, procedure func(*script) error, cases map[string]scripted) {
	t.Helper()
	for name, c := range cases {
		s := start()
		s.steps = c.steps
		if err, log := procedure(s), strings.Join(s.log, ", "); !errors.Is(err, c.err) || log != c.log {
			t.Errorf("%s: %v after %q, want %v after %q", name, err, log, c.err, c.log)
		}
	}
}

// switchover returns replicas at point a, whose other side was demoted with a final point.
func switchover(final ID) func() *script {
	return func() *script {
		peer := &View{Link: link, Role: Replica, Base: pointNamed(idA), Offered: pointNamed(final), Current: final}
		return &script{views: members(Replica, func(_, _ *View) {}), peer: peer}
	}
}

func TestAPlannedPromotionEndsOrIsWithdrawn(t *testing.T) {
	promote := func(s *script) error { return errorOf(Promote(s.owner(0), s.ask)) }
	const asked, done = "ask, announce 0, ask", "ask, announce 0, ask, promote 0"
	runScripts(t, switchover(idA), promote, map[string]scripted{
		"undisturbed":          {nil, done, nil},
		"promoted already":     {map[string]step{"view 0": becomes(0, Primary)}, "", nil},
		"no view":              {map[string]step{"view 0": fails}, "", errCut},
		"no peer":              {map[string]step{"ask": fails}, "ask", errCut},
		"no announcement":      {map[string]step{"announce 0": fails}, "ask, announce 0", errCut},
		"a late announcement":  {map[string]step{"announce 0 #1": obsolete}, "ask, announce 0, " + done, nil},
		"no peer after that":   {map[string]step{"ask #2": fails}, asked + ", withdraw 0", errCut},
		"the commit fails":     {map[string]step{"promote 0": fails}, done + ", withdraw 0", errCut},
		"it has to grow first": {map[string]step{"promote 0": mustGrow}, done + ", withdraw 0", nil},
		"a late commit":        {map[string]step{"promote 0 #1": obsolete}, done + ", withdraw 0, " + done, nil},
	})
	runScripts(t, switchover(idB), promote, map[string]scripted{
		"behind":                  {nil, "ask", ErrBehind},
		"without a second view":   {map[string]step{"view 0 #2": fails}, "ask", ErrBehind},
		"the point arrives later": {map[string]step{"ask #1": finalArrives}, "ask, " + done, nil},
	})
}

func becomes(i int, role Role) step {
	return func(s *script, _ *Reply) error {
		s.views[i].Role = role
		s.views[i].Gen++
		return nil
	}
}

func TestACommandIsRepeatedOnlyWhileItIsObsolete(t *testing.T) {
	sync := func(s *script) error { return errorOf(Command(s.owner(0), Request{Op: OpSync})) }
	runScripts(t, switchover(idA), sync, map[string]scripted{
		"no view":       {map[string]step{"view 0": fails}, "", errCut},
		"it fails":      {map[string]step{"sync 0": fails}, "sync 0", errCut},
		"obsolete once": {map[string]step{"sync 0 #1": obsolete}, "sync 0, sync 0", nil},
		"always":        {map[string]step{"sync 0": obsolete}, strings.Repeat(", sync 0", attempts)[2:], errChanging},
	})
}

// A peer that cannot be asked must not be taken for one that has ended the link.
func TestAPollActsOnlyOnAnAnswer(t *testing.T) {
	poll := func(s *script) error {
		return errorOf(Exchange(Side{Owner: s.owner(0), Admit: func(*View) bool { return true }}, s.ask))
	}
	runScripts(t, switchover(idA), poll, map[string]scripted{
		"an answer": {nil, "ask, observe 0", nil},
		"no view":   {map[string]step{"view 0": fails}, "", errCut},
		"no answer": {map[string]step{"ask": fails}, "ask", errCut},
	})
}

func TestAGroupIsPromotedOnlyAfterAllMembersAreReady(t *testing.T) {
	promote := func(s *script) error { return s.group().Promote(s.askAll) }
	const announced, withdrawn = "ask, announce 0, announce 1, ask", ", withdraw 0, withdraw 1"
	const done = announced + ", promote 0, promote 1"
	runScripts(t, switchover(idA), promote, map[string]scripted{
		"undisturbed":        {nil, done, nil},
		"no peer":            {map[string]step{"ask": fails}, "ask", errCut},
		"no peer after that": {map[string]step{"ask #2": fails}, announced + withdrawn, errCut},
		"the first refuses":  {map[string]step{"announce 0": fails}, "ask, announce 0" + withdrawn, errCut},
		"one has to grow": {map[string]step{"announce 1": mustGrow},
			"ask, announce 0, announce 1, grow 1, ask, promote 0, promote 1", nil},
		"and cannot": {map[string]step{"announce 1": mustGrow, "grow 1": fails},
			"ask, announce 0, announce 1, grow 1" + withdrawn, errCut},
		"the first has to grow late": {map[string]step{"promote 0 #1": mustGrow},
			announced + ", promote 0, grow 0" + withdrawn + ", " + done, nil},
		"a late commit": {map[string]step{"promote 1 #1": obsolete}, done + ", promote 1", nil},
		"different sets": {map[string]step{"view 1": func(s *script, _ *Reply) error {
			s.views[1].Current, s.views[1].Base = idB, pointNamed(idA)
			return nil
		}}, "ask", errDiverged},
	})
	runScripts(t, switchover(idB), promote, map[string]scripted{
		"behind":                {nil, "ask", ErrBehind},
		"without a second view": {map[string]step{"view 0 #2": fails}, "ask", ErrBehind},
		"the set arrives later": {map[string]step{"ask #1": finalArrives}, "ask, " + done, nil},
		"behind and damaged": {map[string]step{"view 1": func(s *script, _ *Reply) error {
			s.views[1].Damaged = true
			return nil
		}}, "ask", errDamaged},
	})
}

func TestMembersFollowOnlyTheLatestDecisionOfTheFirst(t *testing.T) {
	halfClosed := func(edit func(first, second *View)) func() *script {
		return func() *script {
			return &script{views: members(Primary, func(a, b *View) { a.Role = Replica; edit(a, b) })}
		}
	}
	settle := func(s *script) error { return s.group().Settle() }
	runScripts(t, halfClosed(func(_, _ *View) {}), settle, map[string]scripted{
		"a demotion":       {nil, "demote 1", nil},
		"which was undone": {map[string]step{"view 0 #2": becomes(0, Primary)}, "", nil},
	})
	runScripts(t, halfClosed(func(a, _ *View) { a.Resync = true }), settle, map[string]scripted{
		"a resync": {nil, "resync 1", nil},
	})
	added := func(a, b *View) { a.Members, b.Members, b.Added = 1, 1, true }
	runScripts(t, halfClosed(added), settle, map[string]scripted{"an added member": {nil, "demote 1", nil}})
	joining := halfClosed(func(a, b *View) { added(a, b); b.Joining = true })
	runScripts(t, joining, settle, map[string]scripted{
		"one that is joining": {nil, "remove 1", nil},
		"and cannot leave":    {map[string]step{"remove 1": fails}, "remove 1", errCut},
	})
	runScripts(t, joining, func(s *script) error {
		g := s.group()
		g.DryRun = true
		return g.Settle()
	}, map[string]scripted{"a dry run": {nil, "", nil}})
}

func TestAForcedPromotionWhoseReplyIsLostStillNamesItsSet(t *testing.T) {
	for name, c := range map[string]struct {
		chosen ID // of the promotion that has taken effect
		named  bool
	}{"its own": {idA, true}, "another operator's": {idB, false}} {
		s := switchover(idA)()
		s.steps = map[string]step{"promote 0": func(s *script, reply *Reply) error {
			for i := range s.views {
				s.views[i].Role, s.views[i].Chosen = Primary, c.chosen
			}
			return obsolete(s, reply)
		}}
		if chosen, err := s.group().ForcePromote(""); err != nil || (chosen != nil) != c.named {
			t.Errorf("%s: %+v, %v", name, chosen, err)
		}
	}
}

func TestWhichSetAForcedPromotionChooses(t *testing.T) {
	manual, point := Listed{ID: idC, Name: "manual"}, Listed{ID: idB, Name: "point", Received: true}
	final := Listed{ID: idA, Name: "final"}
	for name, c := range map[string]struct {
		current, other ID // of the two members
		listed         []Listed
		want           string
	}{
		"the one that all equal":  {idA, idA, []Listed{manual, point, final}, "final"},
		"the newest point":        {idX, idB, []Listed{manual, point, final}, "point"},
		"a recorded final set":    {idX, idB, []Listed{manual, final}, "final"},
		"one that a member lacks": {idX, idX, []Listed{manual, point}, "point"},
		"never a manual snapshot": {idX, idB, []Listed{manual}, ""},
	} {
		views := members(Replica, func(a, b *View) { a.Current, b.Current = c.current, c.other })
		owner := func(Request) (Reply, error) { return Reply{Listed: c.listed}, nil }
		g := &Group{Members: []Member{{Owner: owner}, {Owner: owner}}}
		if set, err := g.choose(views, ""); (err != nil) != (c.want == "") || (err == nil && set[0].Name != c.want) {
			t.Errorf("%s: %+v, %v", name, set, err)
		}
	}
}

// Otherwise a later promotion could combine them.
func TestAResyncKeepsContentsFromDifferentTimesInDifferentSets(t *testing.T) {
	for name, c := range map[string]struct {
		edit    func(first, second *View)
		sameSet bool
	}{
		"equal":          {func(_, _ *View) {}, true},
		"one is ahead":   {func(_, b *View) { b.Current = idB }, false},
		"one is joining": {func(_, b *View) { b.Current, b.Joining = idB, true }, false},
		"both are empty": {func(a, b *View) { a.Current, b.Current = none, none }, false},
	} {
		s := &script{views: members(Replica, c.edit)}
		g, last := s.group(), ID{}
		g.Nonce = func() ID { last[0]++; return last }
		nonces := map[ID]bool{}
		for i := range g.Members {
			g.Members[i].Owner = func(q Request) (Reply, error) {
				nonces[q.Nonce] = true
				reply, err := s.owner(i)(q)
				reply.Snapshot = fmt.Sprint("kept", i)
				return reply, err
			}
		}
		kept, err := g.Resync(false)
		if delete(nonces, none); kept != "kept0" || err != nil || (len(nonces) == 1) != c.sameSet {
			t.Errorf("%s: %q in %d sets: %v", name, kept, len(nonces), err)
		}
	}
}

func TestASetIsRecordedOnlyAfterAllMembersHaveMarkedIt(t *testing.T) {
	arrived := func() *script {
		return &script{views: members(Replica, func(a, b *View) { a.Current, b.Current = idB, idB })}
	}
	tend := func(s *script) error {
		views, _ := s.group().Views()
		return errorOf(s.group().Tend(views))
	}
	runScripts(t, arrived, tend, map[string]scripted{
		"no list":       {map[string]step{"list 0": fails}, "", errCut},
		"a mark fails":  {map[string]step{"mark 1": fails}, "mark 0, mark 1", errCut},
		"a newer point": {map[string]step{"mark 0": obsolete}, "mark 0", nil},
	})
	runScripts(t, func() *script {
		s := arrived()
		s.views[1].Joining, s.views[1].Current = true, none
		return s
	}, tend, map[string]scripted{
		"without a joining member": {nil, "mark 0, record 0", nil},
		"which cannot be asked":    {map[string]step{"view 1 #2": fails}, "", errCut},
	})
}

func TestWhichViewsOfThePeerAreActedOn(t *testing.T) {
	for name, c := range map[string]struct {
		first   *View
		gen     uint64
		afterMs int64
		want    bool
	}{
		"the same":            {&View{Gen: 5}, 5, 1, true},
		"an overtaken one":    {&View{Gen: 5}, 4, 1, false},
		"of a restored peer":  {&View{Gen: 5}, 4, overtakenMs, true},
		"from before its end": {nil, 9, 1, false},
	} {
		var newest Newest
		if newest.Admit(c.first, nowMs); newest.Admit(&View{Gen: c.gen}, nowMs+c.afterMs) != c.want {
			t.Errorf("%s: admitted: %t", name, !c.want)
		}
	}
}
