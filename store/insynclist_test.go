package store_test

import (
	"reflect"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// inSyncList returns the list that the disk reports in reply to a fence. It is durable by then.
func (u *user) inSyncList(e raid.Epoch) *raid.InSyncList {
	u.t.Helper()
	for _, r := range u.do(&raid.ReqFence{Envelope: raid.Envelope{Epoch: e}}) {
		if r.Report != nil {
			return r.Report.InSyncList
		}
	}
	u.t.Fatal("no report")
	return nil
}

// The list is restored from the journal or from a checkpoint, and an older list never replaces it.
func TestTheInSyncListSurvivesAPowerCut(t *testing.T) {
	dev := disktest.New(64<<20, 1)
	u := newVolume(t, dev)
	first := &raid.InSyncList{Epoch: 2, No: 1, In: raid.DiskSet{3, 4, 9}}
	u.do(&raid.ReqFence{Envelope: raid.Envelope{Epoch: 2}})
	u.do(&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2, Stream: 1}, InSyncList: first})
	for i, r := range []*raid.InSyncList{first, {Epoch: 2, No: 1<<32 | 7200, In: first.In},
		{Epoch: 2, No: 2, In: raid.DiskSet{3, 9}},
		{Epoch: 2, No: 3, In: raid.DiskSet{3, 9}, Places: raid.Places{Extents: 3, Moved: 7, Moving: 1 << 40}}, {Epoch: 2, No: 4, In: raid.DiskSet{3}, Places: raid.Places{Extents: 1}},
		{Epoch: 2, No: 5, Places: raid.Places{Extents: 1, Moved: 19}}, // of a forced volume: no disk is in sync yet
		{Epoch: 2, No: 7, In: raid.DiskSet{1, 2, 3, 4, 5, 6, 7, 8, 9}}} {
		if i > 0 {
			out := u.do(&raid.ReqInSyncList{Envelope: raid.Envelope{Epoch: 2, Stream: 1, ID: 5}, InSyncList: r})
			if len(out) == 0 || out[0].Kind != raid.RepFilled || out[0].ID != 5 {
				t.Fatalf("%+v", out)
			}
			u.do(&raid.ReqInSyncList{Envelope: raid.Envelope{Epoch: 2, Stream: 1, ID: 6}, InSyncList: first}) // late
		}
		for _, checkpoint := range []bool{false, true, true} {
			if checkpoint {
				u.quiesce()
			}
			dev.Crash()
			if s, err := store.ReadSurvey(dev); err != nil || len(s.Volumes) != 1 ||
				!reflect.DeepEqual(s.Volumes[0].InSyncList, r) {
				t.Errorf("list %d, checkpoint %v: a survey tells %+v, %v", i, checkpoint, s, err)
			}
			u.open()
			if got := u.inSyncList(2); !reflect.DeepEqual(got, r) {
				t.Errorf("list %d, checkpoint %v: %+v, want %+v", i, checkpoint, got, r)
			}
			u.do(&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2, Stream: 1}})
		}
	}
	u.do(&raid.ReqDelete{}) // deleted
	u.make(7)
	if got := u.inSyncList(1); got != nil {
		t.Errorf("a volume that was created again has the previous in-sync list: %+v", got)
	}
}
