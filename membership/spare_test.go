package membership

import (
	"errors"
	"testing"

	"clade/raid"
)

// spared is a volume on disks 1 to 3 of five nodes with two disks each, of which node 3 is down and its disk stale.
func spared(t *testing.T) *machine {
	m := newClusterAt(t, levelGrow, 5, 2)
	m.must(1, &Create{Slot: 1, Name: "v", SizeBytes: 1 << 30, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}, Disks: raid.NewDiskSet(1, 2, 3)})
	m.must(1, &Takeover{Vol: 1, Epoch: 0, Next: 1, Node: 1, Term: 1})
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdActivate, Vol: 1, Epoch: 1, Ver: 1, F: raid.NewDiskSet(1, 2, 3)}))
	m.must(1, &NodeDead{Node: 3, Term: 1})
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdStale, Vol: 1, Epoch: 1, Ver: 2, Disk: 3, S: 9}))
	return m
}

func TestASpareDiskTakesThePlaceOfALostOne(t *testing.T) {
	m := spared(t)
	was := *m.s.Disk(9) // of node 4
	m.must(1, &UseSpare{Disk: 3, Gen: 1, Spare: 9, SpareGen: 1})
	d := m.s.Disk(3)
	if d.Node != 4 || d.UUID != was.UUID || d.AttachGen != 2 || d.Former != 9 || m.s.Disk(9) != nil || len(m.s.Disks) != 9 {
		t.Fatalf("%+v, %d disks", d, len(m.s.Disks))
	}
	if v := m.s.Volume(1).Data; v.Member(3) == nil || v.Member(3).InSync {
		t.Errorf("%+v", v.Members)
	}
}

// A spare's header has no number yet, its own, or the one that it took over. With any other number,
// it has replaced a disk in a history that the state has forgotten.
func TestTheNumbersThatASpareIsKnownBy(t *testing.T) {
	m := spared(t)
	if m.s.Disk(9).KnownAs(3) {
		t.Error("an unused disk is known by the number of the lost one")
	}
	m.must(1, &UseSpare{Disk: 3, Gen: 1, Spare: 9, SpareGen: 1})
	for id, want := range map[raid.DiskID]bool{0: true, 3: true, 9: true, 2: false} {
		if got := m.s.Disk(3).KnownAs(id); got != want {
			t.Errorf("with number %d in its header: %t", id, got)
		}
	}
}

func TestWhatIsNoSpareDisk(t *testing.T) {
	for name, c := range map[string]struct {
		cmd    UseSpare
		change func(*machine)
		want   error
	}{
		"the disk works":                     {UseSpare{2, 1, 9, 1}, nil, ErrInUse},
		"it has shards itself":               {UseSpare{3, 1, 1, 1}, nil, ErrInUse},
		"its node has another shard":         {UseSpare{3, 1, 6, 1}, nil, ErrInUse},
		"its node is down":                   {UseSpare{3, 1, 8, 1}, nil, ErrInvalid},
		"it was moved since":                 {UseSpare{3, 1, 9, 2}, nil, ErrTerm},
		"it is the same":                     {UseSpare{3, 1, 3, 1}, nil, ErrNotFound},
		"somebody works at that node":        {UseSpare{3, 1, 9, 1}, func(m *machine) { m.must(1, &SetDraining{Node: 3, On: true}) }, ErrInUse},
		"somebody has let go of the disk":    {UseSpare{3, 1, 9, 1}, func(m *machine) { m.must(1, &DiskSetState{Disk: 3, Gen: 1, State: DiskDetached}) }, ErrInUse},
		"a volume is to grow onto the spare": {UseSpare{3, 1, 9, 1}, func(m *machine) { m.must(1, &Grow{Vol: 1, SizeBytes: 2 << 30, Disks: raid.NewDiskSet(1, 2, 9)}) }, ErrInUse},
	} {
		m := spared(t)
		if c.change != nil {
			c.change(m)
		}
		if r := m.apply(1, &c.cmd); !errors.Is(r.Err, c.want) || len(m.s.Disks) != 10 {
			t.Errorf("%s: %v, want %v", name, r.Err, c.want)
		}
	}
}
