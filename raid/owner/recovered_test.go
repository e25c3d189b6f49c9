package owner_test

import (
	"testing"

	. "clade/raid"
)

func init() {
	for _, rule := range []string{"REFOUND_EPOCH", "REFOUND_GEN", "REFOUND_SINCE"} {
		stories = append(stories, story{rule, refoundIsAboveItsDisks})
	}
}

// A recovery starts from metadata that is older than the disks. The volume's counters must exceed
// all that the disks have seen: their promises, shard generations and fence epochs.
func TestARecoveredVolumeIsAheadOfAllItsDisks(t *testing.T) { refoundIsAboveItsDisks(t) }

func refoundIsAboveItsDisks(t testing.TB) {
	old := &Volume{ID: 1, Layout: Layout{K: 1, M: 2, UnitBytes: BlockBytes},
		Extents: []Extent{{Regions: 1, Shards: []Placement{{Disk: 1, Gen: 1}, {Disk: 2, Gen: 1}, {Disk: 3, Gen: 1}}}},
		Members: []Member{{Disk: 1, InSync: true, Since: 4}, {Disk: 2, InSync: true, Since: 4}, {Disk: 3, Stale: 7}},
		Epoch:   4, Ver: 9, Owner: 2, OwnerTerm: 3, Released: 3, Active: true, LastActive: 4, Forced: true, Hist: []HistRange{{From: 1, To: 3, End: 7}}}
	v := old.Refound(Found{Fence: 11, Gen: 30, InSyncList: &InSyncList{Epoch: 10, No: 2, In: DiskSet{2, 3}}})
	if !v.Unsure || v.Forced || v.Active || v.Owner != 0 || v.Released != 0 || v.Epoch != 11 || v.Ver < 1000 {
		t.Fatalf("%+v", v)
	}
	if v.Members[0].Since != 4 || v.Members[1].Since != 10 || v.Members[2].Since != 10 {
		t.Fatalf("since: %+v", v.Members)
	}
	lost, next := old.Refound(Found{}), old.Refound(Found{Lost: 1}) // from the same state
	lost.SkipEpochs(1023)
	next.SkipEpochs(0)
	if next.Epoch < lost.Epoch+1000 {
		t.Fatalf("a cluster begins with epoch %d, after one that is lost and began with %d: a disk of that seems to know more", next.Epoch, lost.Epoch)
	}
	if !old.Active || old.Unsure || old.Members[1].Since != 4 {
		t.Fatalf("the old state has changed: %+v", old)
	}
}
