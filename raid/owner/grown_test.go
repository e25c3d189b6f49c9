package owner_test

import (
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

// A volume has grown onto new disks, which are lost before anybody is served with them. Nothing was ever written there, so blank ones in their places
// do: all that it held before is still there.
func TestDisksThatAVolumeHasJustGrownOntoCanBeReplaced(t *testing.T) {
	tr, w := writtenTrace(t)
	w.write(1, 2)
	w.kill()
	v := tr.v.Clone()
	x := Extent{Regions: 2}
	for d := DiskID(4); d <= 6; d++ {
		tr.disks = append(tr.disks, raidtest.New(d))
		v.Members = append(v.Members, Member{Disk: d, InSync: true})
		x.Shards = append(x.Shards, Placement{Disk: d, Gen: v.Ver})
	}
	v.Extents, v.Size = append(v.Extents, x), 2*v.Size
	tr.set(v)
	tr.lose(4)
	tr.lose(5)
	w = tr.takeover()
	tr.pass(6 * second)
	if tr.v.Active {
		t.Fatal("it is served without two shards of its new extent")
	}
	w.kill()
	for _, d := range []DiskID{4, 5} {
		tr.disks[d-1] = raidtest.New(d)
		tr.gone = tr.gone.Without(d)
	}
	w = tr.serve()
	w.mustRead(0, 1)
	w.mustRead(1, 2)
	w.mustRead(4*BlocksPerRegion, 0)
	tr.heal()
}
