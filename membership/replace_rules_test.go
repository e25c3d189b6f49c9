package membership

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"clade/raid"
)

// lostNode3 returns a cluster whose node 3 has died, and the command that replaces the node.
func lostNode3(t *testing.T) (*machine, *Node, *NodeReplace) {
	m := newClusterAt(t, int(CapReplace), 3, 1)
	old := m.s.Node(3)
	old.Held = false
	join := NodeJoin{Name: old.Name, Key: UUID{9}, Public: PublicKey{9}, Node: infoAt(3, int(CapReplace))}
	return m, old, &NodeReplace{Old: NodeTerm{old.ID, old.Term}, Join: join}
}

func TestARejectedReplacementChangesNothing(t *testing.T) {
	var m *machine
	var old *Node
	var c *NodeReplace
	for name, test := range map[string]struct {
		prepare func()
		want    error
	}{
		"running":           {func() { old.Held = true }, ErrHeld},
		"has run meanwhile": {func() { old.Term++ }, ErrHeld},
		"blocked":           {func() { old.Blocked = true }, ErrExists},
		"leaving":           {func() { old.Leaving = true }, ErrExists},
		"retiring":          {func() { old.Retires = true }, ErrExists},
		"unknown":           {func() { c.Join.Name = "n9" }, ErrNotFound},
		"witness":           {func() { c.Join.Witness = true }, ErrInvalid},
		"unprintable label": {func() { c.Disks = []ClaimedDisk{{Label: "\n"}} }, ErrInvalid},
		"long label":        {func() { c.Disks = []ClaimedDisk{{Label: strings.Repeat("a", 999)}} }, ErrInvalid},
		"other address":     {func() { c.Join.Node.Addr = "elsewhere:7" }, ErrUnconfirmed},
		"wrong id":          {func() { c.Join.Node.Addr, c.Confirmed = "elsewhere:7", 2 }, ErrUnconfirmed},
		"address in use":    {func() { c.Join.Node.Addr, c.Confirmed = m.s.Node(2).Addr, 3 }, ErrExists},
		"in-sync disk":      {func() { m.s.Volumes = servedAt(t, int(CapReplace)).s.Volumes }, ErrUnconfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			m, old, c = lostNode3(t)
			test.prepare()
			before := *old
			m.rejects(c, test.want)
			if !reflect.DeepEqual(*m.s.Node(3), before) || m.s.Disk(3).Node != 3 {
				t.Errorf("node %+v, disk %+v", m.s.Node(3), m.s.Disk(3))
			}
		})
	}
}

func TestOnlyTheSameMachineRepeatsAReplacement(t *testing.T) {
	m, _, c := lostNode3(t)
	for range 2 {
		if r := m.apply(1, c); !r.OK() || r.Node != 4 {
			t.Fatalf("%+v", r)
		}
	}
	other := *c
	other.Join.Key = UUID{10}
	m.rejects(&other, ErrHeld)
	c.Join.Public = PublicKey{10}
	m.rejects(c, ErrHeld)

	m, _, c = lostNode3(t)
	c.Join.Key = UUID{} // identifies no machine
	m.must(1, c)
	m.rejects(c, ErrHeld)
}

func TestADiskThatTheSuccessorLacksFails(t *testing.T) {
	for claimed, want := range map[bool]DiskState{true: DiskOK, false: DiskFailed} {
		m, _, c := lostNode3(t)
		if claimed {
			c.Disks = []ClaimedDisk{{UUID: m.s.Disk(3).UUID, Label: "/dev/new"}}
		}
		m.must(1, c)
		if d := m.s.Disk(3); d.Node != 4 || d.State != want || (d.Label == "/dev/new") != claimed {
			t.Errorf("claimed: %v, disk %+v", claimed, d)
		}
	}
}

func TestASuccessorInheritsOnlyAnOperatorsDrain(t *testing.T) {
	for drains, want := range map[DrainScopes]bool{0: false, drainOfStop: false, drainOfStop | drainOfNode: true} {
		m, old, c := lostNode3(t)
		old.Drains, old.Draining = drains, drains != 0
		m.must(1, c)
		if m.s.Node(4).Draining != want {
			t.Errorf("drains %b: want draining to be %v", drains, want)
		}
	}
}

func TestASuccessorIsNotAwaitedTwiceAndLeavesADetachedDiskAlone(t *testing.T) {
	for _, x := range []struct {
		term          raid.Term
		awaited, want int
	}{{1, 5, 6}, {0, 5, 5}, {1, 0, 0}} {
		m, old, c := lostNode3(t)
		old.Term, c.Old.Term, m.s.Defaults.AwaitedNodes = x.term, x.term, x.awaited
		m.s.Disk(3).State = DiskDetached
		if m.must(1, c); m.s.Defaults.AwaitedNodes != x.want || m.s.Disk(3).State != DiskDetached {
			t.Errorf("%+v: %d nodes are awaited, disk %+v", x, m.s.Defaults.AwaitedNodes, m.s.Disk(3))
		}
	}
}

func TestWhenASpareReplacesADisk(t *testing.T) {
	var m *machine
	var c UseSpare
	for name, test := range map[string]struct {
		prepare func()
		want    error
	}{
		"its node is up":          {func() { m.s.Node(3).Held = true }, ErrInUse},
		"and it has failed":       {func() { m.s.Node(3).Held, m.s.Disk(3).State = true, DiskFailed }, nil},
		"its node retires":        {func() { m.s.Node(3).Draining, m.s.Node(3).Retires = true, true }, nil},
		"it is still in sync":     {func() { m.s.Volume(1).Data.Member(3).InSync = true }, ErrStillInSync},
		"it has no shards":        {func() { c.Disk = 8 }, nil},
		"it was replaced since":   {func() { m.s.Disk(3).AttachGen++ }, ErrTerm},
		"it is unknown":           {func() { c.Disk = 99 }, ErrNotFound},
		"an unknown spare":        {func() { c.Spare = 99 }, ErrNotFound},
		"with orphaned data":      {func() { m.s.Disk(9).OrphanedMiB = 1 }, ErrInUse},
		"a small spare":           {func() { m.s.Disk(9).CapacityMiB = 1 }, ErrNoSpace},
		"an earlier release runs": {func() { m.s.FeatureLevel = int(capSpares) - 1 }, ErrNotRelease},
	} {
		m, c = spared(t), UseSpare{Disk: 3, Gen: 1, Spare: 9, SpareGen: 1}
		test.prepare()
		if r := m.apply(1, &c); !errors.Is(r.Err, test.want) {
			t.Errorf("%s: %v, want %v", name, r.Err, test.want)
		}
	}
}
