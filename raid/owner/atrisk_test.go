package owner_test

import (
	"testing"

	. "clade/raid"
)

// The preview of a force is an upper bound of what the owner then loses, whichever disks are left.
func TestAForceLosesNoMoreThanWasAtRisk(t *testing.T) {
	for _, c := range []struct {
		k, m       int
		whole, old DiskSet
		exact      bool
	}{
		{1, 1, nil, DiskSet{2}, true},
		{2, 1, DiskSet{1}, DiskSet{3}, true},
		{2, 2, nil, DiskSet{1, 2}, true},
		{2, 2, nil, DiskSet{3, 4}, true},
		{2, 2, DiskSet{4}, DiskSet{1, 2}, true},
		{2, 2, DiskSet{4}, DiskSet{2, 3}, false},
		{2, 4, nil, DiskSet{1, 2, 3}, false},
	} {
		tr := newTrace(t, Layout{K: c.k, M: c.m, UnitBytes: BlockBytes})
		w := tr.serve()
		writeAll := func(val byte) { // one block stands for each MiB of a shard
			for i := range 2 * c.k {
				w.write(i/c.k*c.k*BlocksPerRegion+i%c.k, val)
			}
		}
		writeAll(1)
		for _, d := range c.old {
			tr.leaveOut(d, tr.v.InSync().Without(d))
		}
		writeAll(2)
		atRisk := tr.v.AtRisk(c.whole, c.old)
		w = tr.giveUp(true, tr.v.InSync().Minus(c.whole)...)
		for _, d := range c.old {
			tr.restore(d)
		}
		tr.pass(100 * second)
		lost := uint64(0)
		for block := range tr.want {
			if _, ok := w.look(block); !ok {
				lost += RegionBytes
			}
		}
		if lost > atRisk || (c.exact && lost != atRisk) {
			t.Errorf("%+v: %d MiB are lost, and %d were at risk", c, lost>>20, atRisk>>20)
		}
	}
}
