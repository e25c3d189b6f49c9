package admin

import (
	"slices"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/raid"
)

func TestStatusListsTheVolumesThatAreAskedFor(t *testing.T) {
	shared := &report.LocalStatus{Status: &report.Status{Applied: 9, Volumes: []report.VolumeStatus{
		{ID: 1, Name: "db", Slot: 4, Address: "e7.4", Serial: "S1"},
		{ID: 2, Name: "4", Slot: 5, Address: "e7.5", Serial: "S2"},
		{ID: 3, Name: "web", Slot: 6, Address: "e7.6", Serial: "S3", Group: "g"},
	}, Groups: []api.Group{{Name: "g"}}}}
	for _, c := range []struct {
		keys []string
		want []raid.VolumeID
	}{
		{[]string{"S3"}, []raid.VolumeID{3}},
		{[]string{"e7.5", "db"}, []raid.VolumeID{1, 2}},
		{[]string{"4"}, []raid.VolumeID{1, 2}}, // the caller has to see that this is ambiguous
		{[]string{api.VolumeByID(2)}, []raid.VolumeID{2}},
		{[]string{"none"}, nil},
		{nil, []raid.VolumeID{1, 2, 3}},
	} {
		s := withVolumes(shared, c.keys)
		var got []raid.VolumeID
		for _, v := range s.Volumes {
			got = append(got, v.ID)
		}
		if (len(s.Groups) == 1) != slices.Contains(got, 3) {
			t.Errorf("%q: groups %v", c.keys, s.Groups)
		}
		if !slices.Equal(got, c.want) || s.Applied != 9 || s.Volumes == nil {
			t.Errorf("%q: volumes %v, want %v", c.keys, got, c.want)
		}
	}
}
