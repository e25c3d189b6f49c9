package membership

import (
	"crypto/ed25519"
	"reflect"
	"slices"
	"testing"

	"clade/raid"
)

// continued returns h after some steps: 'c' is a command, 'r' a revocation, and 'e' the empty entry
// of an election. Commands differ by their time.
func continued(h History, wallMs int64, steps string) History {
	index := h.Last.Index
	for _, step := range steps {
		index++
		var b Body = &Barrier{}
		if step == 'r' {
			b = &NodeRevoke{}
		}
		if step != 'e' {
			h = h.extend(index, []byte{byte(wallMs)}, Header{WallMs: wallMs}, b, false)
		}
	}
	return h
}

func TestAPrefixNeverDiverges(t *testing.T) {
	all := []History{{}, {Last: Position{Index: 7}}}
	for i := range 2 * MaxMarks {
		all = append(all, continued(all[len(all)-1], int64(i), []string{"ec", "c", "r", "eecc"}[i%4]))
	}
	if last := all[len(all)-1]; len(last.Marks) != MaxMarks {
		t.Fatalf("%d marks", len(last.Marks))
	}
	for i, a := range all {
		for j, b := range all {
			if a.Diverges(b) {
				t.Fatalf("%d diverges from %d", i, j)
			}
		}
	}
}

func TestForksDiverge(t *testing.T) {
	image := continued(History{}, 1, "ecccecc")
	elections := func(n int) string { return string(slices.Repeat([]byte("ec"), n)) }
	for _, c := range []struct{ original, restored string }{
		{"c", "ec"}, {"cccccc", "ec"}, {"c", "ecccccc"}, {"ec", "ec"}, {"eccc", "ec"}, {"ccec", "ecec"},
		{"ccc", "r"}, {"c", elections(MaxMarks)}, {elections(MaxMarks), "ec"},
	} {
		a := Side{History: continued(image, 2, c.original), Nodes: []string{"n1"}}
		b := Side{History: continued(image, 3, c.restored), Nodes: []string{"n3"}}
		if !a.History.Diverges(b.History) || !b.History.Diverges(a.History) {
			t.Fatalf("%v is not noticed", c)
		}
		for _, d := range []*Divergence{NewDivergence(a, b), NewDivergence(b, a)} {
			d = d.With(History{}, "n6").With(b.History, "n2", "n3").With(image, "n4")
			d = d.With(a.History, "n5", "not a name")
			if !slices.Equal(d.Restored.Nodes, []string{"n2", "n3"}) ||
				!slices.Equal(d.Original.Nodes, []string{"n1", "n5"}) || d.Fork().AfterMs != 1 {
				t.Errorf("%v: %v went back to %d, unlike %v", c, d.Restored.Nodes, d.Fork().AfterMs, d.Original.Nodes)
			}
		}
	}
	if !continued(image, 2, "cc").Diverges(continued(image, 3, "cc")) {
		t.Error("different commands at the same index are not noticed")
	}
	if continued(image, 2, "c").Diverges(continued(image, 3, elections(MaxMarks+1))) {
		t.Error("forgotten marks count as evidence")
	}
}

// The leader died with an uncommitted entry. Its old machine and another one commit it much later.
func TestNodesThatCommitAnOldEntryAreTheRestoredSide(t *testing.T) {
	shared := continued(History{}, 1, "ecc")
	original := Side{History: continued(shared, 3, "ecc"), Nodes: []string{"n3"}}
	restored := Side{History: continued(continued(shared, 2, "c"), 9, "ec"), Nodes: []string{"n1"}}
	for _, d := range []*Divergence{NewDivergence(original, restored), NewDivergence(restored, original)} {
		if d.Restored.Nodes[0] != "n1" || d.Fork().After != shared.Last.Index {
			t.Errorf("%v went back to index %d", d.Restored.Nodes, d.Fork().After)
		}
	}
}

func TestNodesWithAnOldClockAreTheRestoredSide(t *testing.T) {
	image := continued(History{}, 1, "ecc")
	original := continued(continued(image, 5, "cc"), 6, "r")
	restored := continued(image, 2, "r")
	if !restored.WentBack(original) || original.WentBack(restored) {
		t.Error("the original history is said to have gone back")
	}
}

func TestOnlyAnUnambiguousSideHasSurelyGoneBack(t *testing.T) {
	image := continued(History{}, 1, "ecc")
	then := func(firstMs int64, first string, secondMs int64, second string) History {
		return continued(continued(image, firstMs, first), secondMs, second)
	}
	for name, c := range map[string]struct {
		own, other History
		want       bool
	}{
		"a restore":                    {then(9, "ec", 9, ""), then(2, "cc", 3, "r"), true},
		"the others have no mark":      {then(9, "ec", 9, ""), then(2, "cc", 3, ""), true},
		"a power failure at the image": {then(9, "ec", 9, ""), then(2, "ec", 3, ""), true},
		"from before the upgrade":      {History{Last: Position{Index: 9}}, image, true},
		"removed nodes return":         {then(2, "r", 3, "cc"), then(9, "ec", 9, ""), false},
		"and apply a command first":    {then(2, "r", 3, "cc"), then(8, "c", 9, "r"), false},
		"and have no mark yet":         {then(2, "r", 3, "cc"), then(8, "cccc", 9, ""), false},
		"copies have run elsewhere":    {then(2, "cc", 9, "ec"), then(5, "ec", 5, ""), false},
	} {
		if got := c.own.SurelyWentBack(c.other); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// keyHolder is a node with a key that follows from its number.
type keyHolder byte

func (k keyHolder) private() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(slices.Repeat([]byte{byte(k)}, ed25519.SeedSize))
}

func (k keyHolder) public() PublicKey { return PublicKey(k.private()[ed25519.SeedSize:]) }

// withMembers returns s with other members, who have all signed the ledger.
func withMembers(t *testing.T, s *State, members ...keyHolder) *State {
	t.Helper()
	s = s.Clone()
	s.Nodes = nil
	for _, k := range members {
		s.Nodes = append(s.Nodes, Node{ID: raid.NodeID(k), Public: k.public()})
	}
	l := s.Credentials.Ledger.with(s.Nodes)
	s.Credentials.Ledger = l
	for _, k := range members {
		c := &SignLedger{LedgerKey{Public: k.public(), Signed: len(l)}}
		if c.apply(s, Header{}).OK() {
			t.Fatal("a missing signature is recorded")
		}
		c.Signature = ed25519.Sign(k.private(), l.Statement())
		if err := c.apply(s, Header{}).Err; err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestOnlySuccessorsAreVouchedFor(t *testing.T) {
	first := withMembers(t, &State{FeatureLevel: MaxFeatureLevel}, 1, 2)
	image := withMembers(t, first, 1, 3) // node 2 is removed
	later := withMembers(t, withMembers(t, withMembers(t, image, 3, 4), 4, 5), 5, 6)
	forged := withMembers(t, image, 9)
	forged.Credentials.Ledger[0].Signed++
	overlong := withMembers(t, image, 9)
	overlong.Credentials.Ledger[0].Signed = 99
	for name, c := range map[string]struct {
		key   keyHolder
		shows *State
		want  bool
	}{
		"a member":                      {3, first, true},
		"a successor of successors":     {6, later, true},
		"a removed node":                {2, later, false},
		"a removed node's successor":    {7, withMembers(t, first, 2, 7), false},
		"a stranger with a true ledger": {9, later, false},
		"a stranger who lists itself":   {9, withMembers(t, later, 9), false},
		"a forged signature":            {9, forged, false},
		"a signature beyond the end":    {9, overlong, false},
		"a member without a ledger":     {3, &State{}, true},
	} {
		if got := image.Vouched(c.key.public(), c.shows.Credentials.Ledger); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestOnlyTheFirstCommandOfATermIsMarked(t *testing.T) {
	if h := continued(History{}, 1, "ccceccc"); len(h.Marks) != 2 {
		t.Errorf("%+v", h.Marks)
	}
}

func TestALedgerListsEachKeyOnceAndOnlyGainsSignatures(t *testing.T) {
	first := withMembers(t, &State{FeatureLevel: MaxFeatureLevel}, 1, 2)
	s := withMembers(t, first, 1, 3)
	l := s.Credentials.Ledger
	if got := l.with([]Node{{}, s.Nodes[0]}); len(got) != 3 {
		t.Errorf("%d keys", len(got))
	}
	for k, want := range map[keyHolder]bool{1: false, 2: true, 9: false} {
		if s.Retired(k.public()) != want {
			t.Errorf("key %d is retired: %v", k, !want)
		}
	}
	if full := make(KeyLedger, MaxLedgerKeys); len(full.with(s.Nodes)) != MaxLedgerKeys {
		t.Error("the ledger does not fit into a handshake")
	}
	for _, k := range []LedgerKey{first.Credentials.Ledger[0], {Public: l[0].Public, Signed: 99}, {Signed: 1}} {
		if (&SignLedger{k}).apply(s, Header{}).OK() {
			t.Errorf("%+v is recorded", k)
		}
	}
}

func TestTheLedgerBeginsWithTheUpgradeAndFollowsJoins(t *testing.T) {
	m := newClusterAt(t, int(CapHistories)-1, 1, 1)
	m.must(1, &NodeKey{Node: 1, Public: PublicKey{1}})
	m.rejects(&SignLedger{}, ErrFeature)
	m.s.FeatureLevel++
	m.must(1, &Barrier{})
	if h := m.s.History(); h.Marks[0].After != m.s.Applied-1 {
		t.Errorf("the history begins with %+v", h)
	}
	keys := len(m.s.Credentials.Ledger)
	m.must(1, &NodeJoin{Name: "n2", Public: PublicKey{2}, Node: infoAt(2, MaxFeatureLevel)})
	if l := m.s.Credentials.Ledger; keys != 1 || len(l) != 2 {
		t.Errorf("%d keys after the upgrade, and then %+v", keys, l)
	}
}

func TestNodesFromBeforeTheUpgradeAreTheRestoredSide(t *testing.T) {
	upgraded := Side{History: continued(History{Last: Position{Index: 5}}, 1, "cc")}
	for _, index := range []uint64{3, 9} {
		old := Side{History: History{Last: Position{Index: index}}}
		for _, d := range []*Divergence{NewDivergence(old, upgraded), NewDivergence(upgraded, old)} {
			d = d.With(History{}, "n1").With(upgraded.History, "n2")
			if !slices.Equal(d.Restored.Nodes, []string{"n1"}) || !slices.Equal(d.Original.Nodes, []string{"n2"}) ||
				d.Fork() != (Mark{}) || d.With(History{}, "n1") != d {
				t.Errorf("at index %d: %+v", index, d)
			}
		}
	}
}

func TestADivergenceIsStored(t *testing.T) {
	d := &Divergence{Restored: Side{Nodes: []string{"n1"}}}
	if got, err := DecodeDivergence(d.Encode()); err != nil || !reflect.DeepEqual(got, d) {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := DecodeDivergence(nil); got != nil || err != nil {
		t.Errorf("without data: %+v, %v", got, err)
	}
}
