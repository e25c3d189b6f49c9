package membership

import (
	"bytes"
	"errors"
	"testing"

	"clade/raid"
)

func growable(t *testing.T) *machine { return servedAt(t, levelGrow) }

func (m *machine) grown(d raid.DiskID) {
	m.t.Helper()
	v := m.s.Volume(1)
	m.must(m.s.Disk(d).Node, &Grown{Vol: 1, Gen: v.Growth.Gen, Disk: d, UUID: m.s.Disk(d).UUID})
}

// A volume is larger from the epoch on that begins when all disks in sync have made room, and not before.
func TestAVolumeGrowsWithItsNextEpoch(t *testing.T) {
	for name, next := range map[string]func(*machine){
		"released": func(m *machine) { m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 1, Epoch: 1})) },
		"taken over": func(m *machine) {
			m.must(2, &NodeDead{Node: 1, Term: 1})
			m.must(2, &Takeover{Vol: 1, Epoch: 1, Next: 2, Node: 2, Term: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := growable(t)
			old := m.s.Volume(1)
			used := m.s.UsedMiB(1)
			m.must(2, &Grow{Vol: 1, SizeBytes: 3<<30 + 4096})
			v := m.s.Volume(1)
			if v.Grows() || v.Data.Size != 2<<30 || len(v.Data.Extents) != 2 || m.s.UsedMiB(1) <= used {
				t.Fatalf("before any disk has made room: grows %v, %d bytes, %d extents, %d MiB used", v.Grows(), v.Data.Size, len(v.Data.Extents), m.s.UsedMiB(1))
			}
			m.grown(1)
			m.grown(3)
			if m.s.Volume(1).Grows() {
				t.Fatal("disk 2 has not made room")
			}
			m.grown(2)
			if v = m.s.Volume(1); !v.Grows() || v.Data.Size != 2<<30 {
				t.Fatalf("all disks have made room: grows %v, %d bytes", v.Grows(), v.Data.Size)
			}
			restored, err := Restore(m.s.Snapshot())
			if err != nil || !bytes.Equal(restored.Snapshot(), m.s.Snapshot()) {
				t.Fatalf("a snapshot: %v", err)
			}
			next(m)
			v = m.s.Volume(1)
			if v.Growth != nil || v.Data.Size != 3<<30+4096 || len(v.Data.Extents) != 4 || v.Data.Epoch != 2 || v.Data.Active {
				t.Fatalf("in the next epoch: %+v", v.Data)
			}
			if x := v.Data.Extents[3]; x.Regions != 1 || x.Shards[0].Gen == 0 || x.Shards[0].Gen > v.Data.Ver {
				t.Errorf("the last extent: %+v", x)
			}
			if name == "released" && v.Data.Owner != 1 {
				t.Errorf("node %d owns it", v.Data.Owner)
			}
			if old.Data.Size != 2<<30 || len(old.Data.Extents) != 2 {
				t.Error("a volume that was handed out has changed")
			}
		})
	}
}

// A disk that is stale, and has not made its new shards, is copied whole: later it could not tell them from lost ones.
func TestAStaleDiskMissesTheGrowth(t *testing.T) {
	m := growable(t)
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdStale, Vol: 1, Epoch: 1, Ver: 2, Disk: 2, S: 77}))
	m.must(2, &Grow{Vol: 1, SizeBytes: 3 << 30})
	m.grown(1)
	m.grown(3)
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 1, Epoch: 1}))
	if v := m.s.Volume(1); v.Data.Size != 3<<30 || v.Data.Member(2).Stale != 0 || v.Data.Member(2).InSync {
		t.Errorf("%d bytes, disk 2: %+v", v.Data.Size, v.Data.Member(2))
	}
}

func TestWhatCannotGrow(t *testing.T) {
	m := served(t)
	m.rejects(&Grow{Vol: 1, SizeBytes: 3 << 30}, ErrNotRelease) // at feature level 1
	m = growable(t)
	for _, c := range []struct {
		grow Grow
		want error
	}{
		{Grow{Vol: 2, SizeBytes: 3 << 30}, ErrNotFound},
		{Grow{Vol: 1, SizeBytes: 1 << 30}, ErrInvalid},
		{Grow{Vol: 1, SizeBytes: 3<<30 + 1}, ErrInvalid},
		{Grow{Vol: 1, SizeBytes: 100 << 30}, ErrNoSpace},
	} {
		before := m.s.Volume(1)
		if r := m.apply(1, &c.grow); !errors.Is(r.Err, c.want) || m.s.Volume(1) != before {
			t.Errorf("%+v: %v, want %v", c.grow, r.Err, c.want)
		}
	}
	m.must(1, &Grow{Vol: 1, SizeBytes: 3 << 30})
	m.must(1, &Grow{Vol: 1, SizeBytes: 3 << 30})
	m.rejects(&Grow{Vol: 1, SizeBytes: 4 << 30}, ErrExists) // while it grows
	m.grown(1)
	gen := m.s.Volume(1).Growth.Gen
	m.must(1, &Grow{Vol: 1, SizeBytes: 2 << 30})
	if v := m.s.Volume(1); v.Growth != nil || v.Data.Size != 2<<30 || m.s.UsedMiB(1) != 1024 {
		t.Errorf("taken back: %+v, %d MiB used", v.Growth, m.s.UsedMiB(1))
	}
	m.rejects(&Grown{Vol: 1, Gen: gen, Disk: 2, UUID: m.s.Disk(2).UUID}, ErrNotFound) // a disk is late
	m.must(1, &Grow{Vol: 1, SizeBytes: 3 << 30})
	if v := m.s.Volume(1); v.Growth.Gen <= gen || len(v.Growth.Made) != 0 {
		t.Errorf("once more: %+v, generation %d before", v.Growth, gen)
	}
}

// What a lost disk had made is not on the one that replaces it.
func TestAReplacedDiskHasMadeNothing(t *testing.T) {
	m := growable(t)
	m.must(1, &Grow{Vol: 1, SizeBytes: 3 << 30})
	m.grown(2)
	former := m.s.Disk(2).UUID
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdStale, Vol: 1, Epoch: 1, Ver: 3, Disk: 2, S: 1}))
	m.must(1, &DiskReplace{Disk: 2, Gen: 1, Node: 2, UUID: UUID{9}, CapacityMiB: 10 << 10})
	if g := m.s.Volume(1).Growth; g.Made.Has(2) {
		t.Error("the new disk counts as one that has made room")
	}
	if r := m.apply(2, &Grown{Vol: 1, Gen: 3, Disk: 2, UUID: former}); !errors.Is(r.Err, ErrNotFound) {
		t.Errorf("the lost disk says that it has: %v", r.Err)
	}
}

// A volume that grows takes disks in that were no part of it, also those of nodes that have joined since.
func TestAVolumeGrowsOntoOtherDisks(t *testing.T) {
	m := newClusterAt(t, levelGrow, 5, 1)
	m.must(1, &Create{Slot: 1, Name: "v", SizeBytes: 1 << 30, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}, Disks: raid.NewDiskSet(1, 2, 3)})
	m.must(1, &NodeDead{Node: 5, Term: 1})
	m.must(1, &Grow{Vol: 1, SizeBytes: 3 << 30})
	v := m.s.Volume(1)
	if d := v.Growth.Disks; !d.Has(4) || d.Has(5) || v.Data.Member(4) != nil {
		t.Fatalf("it grows onto disks %v", d)
	}
	m.rejects(&DiskRemove{Disk: 4}, ErrInUse) // a disk that is to come to a volume is removed
	for _, d := range v.Growth.Disks {
		m.grown(d)
	}
	m.must(1, &Takeover{Vol: 1, Epoch: 0, Next: 1, Node: 1, Term: 1})
	if d := m.s.Volume(1).Data; d.Member(4) == nil || !d.Member(4).InSync || d.Member(4).Since != 0 || len(d.Members) != 4 || d.Size != 3<<30 {
		t.Errorf("%+v", d)
	}
}

// Who lets a volume grow from a size that it has no more takes nobody else's growth back, though the volume may have just the size that he asks for.
func TestAGrowthFromAnOldSizeIsVoid(t *testing.T) {
	m := servedAt(t, levelFrom)
	m.must(1, &Grow{Vol: 1, SizeBytes: 3 << 30, FromBytes: 2 << 30})
	for _, c := range []*Grow{{SizeBytes: 2 << 30, FromBytes: 1 << 30}, {SizeBytes: 2 << 30, FromBytes: 2 << 30}} {
		c.Vol = 1
		if r := m.apply(1, c); !errors.Is(r.Err, ErrExists) || m.s.Volume(1).Growth == nil {
			t.Errorf("%+v: %v; growing: %v", c, r.Err, m.s.Volume(1).Growth != nil)
		}
	}
	m.must(1, &Grow{Vol: 1, SizeBytes: 2 << 30})
	if m.s.Volume(1).Growth != nil {
		t.Error("the growth is not taken back")
	}
}

// A power cut can undo a growth until its epoch is activated.
func TestHostsRelyOnANewSizeOnlyAfterItsActivation(t *testing.T) {
	m := served(t).upgraded().all(&Grow{Vol: 1, SizeBytes: 3 << 30})
	for _, d := range m.vol().Growth.Disks {
		m.grown(d)
	}
	m.handOff()
	expect(t, "size", m.vol().SizeBytes(), 3<<30)
	expect(t, "before the activation", m.vol().ActivatedBytes(), 2<<30)
	nodes := []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}}
	recovered, err := m.s.Recover(&Recovery{Cluster: UUID{2}, Nodes: nodes})
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "after a recovery that has missed the activation", recovered.Volume(1).ActivatedBytes(), 3<<30)
	m.activate(1, 2, 3)
	expect(t, "after it", m.vol().ActivatedBytes(), 3<<30)
}
