package membership

import (
	"testing"

	"clade/raid"
)

// The old state knows the epoch of an exchange, but not that it became active. The disks of the new layout are missing at the founding, and the
// volume goes on without them. They alone have what hosts wrote in that epoch.
func TestTwinsThatMayHaveServedAreKept(t *testing.T) {
	m, c := newClusterAt(t, levelMoves, 6, 1), createCmd(1, 2, 1, 5<<10)
	c.Disks = raid.NewDiskSet(1, 2, 3)
	m.must(1, c)
	m.must(1, &Takeover{Vol: 1, Next: 1, Node: 1, Term: 1})
	m.activate(1, 2, 3)
	m.must(1, &VolumeMove{Vol: 1, Layout: raid.Layout{K: 1, M: 1}, Disks: raid.DiskSet{5, 6}})
	m.must(1, &Move{Vol: 1, Why: MoveLayout})
	m.makeRound(5)
	m.makeRound(6)
	m.release()
	m.activate(m.vol().Data.InSync()...)
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdCopied, Vol: 1, Epoch: m.vol().Data.Epoch, Ver: m.vol().Data.Ver,
		Copied: m.vol().Data.TwinRegions()}))
	gen := m.vol().RoundUnderWay()
	if m.release(); !m.vol().Data.Swapped {
		t.Fatal("no exchange")
	}
	epoch, f := m.vol().Data.Epoch, &Founding{Cluster: UUID{2}, Nodes: []FoundingNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}}}
	for d := raid.DiskID(1); d <= 4; d++ {
		f.Disks = append(f.Disks, FoundDisk{UUID: m.s.Disk(d).UUID, Volumes: []FoundVolume{{ID: 1, Shards: 1}}})
	}
	s, _, err := (&Chosen{Copy: &Copy{State: m.s}}).Found(f)
	if err != nil {
		t.Fatal(err)
	}
	v := s.Volume(1)
	v.Data.DropTwins()
	v.updateMembers(v.Data, 0)
	v.Data.Moved = v.Data.Ver // any round has ended, before or since
	if v.Data.Member(6) != nil {
		t.Fatal("disk 6 is still the volume's")
	}
	for start, kept := range map[raid.Epoch]bool{epoch - 1: false, epoch: true} {
		if s.Keeps(6, &raid.Holding{Vol: 1, Gen: gen, Start: start, MiB: 5 << 10}) != kept {
			t.Errorf("started in epoch %d, the exchange was in %d: kept %t", start, epoch, !kept)
		}
	}
}
