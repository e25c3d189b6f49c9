package nvme

import (
	"reflect"
	"slices"
	"testing"

	"clade/membership"
	"clade/raid"
)

func TestAFenceReportNamesEveryHostAndTheOtherSharedVolumes(t *testing.T) {
	volume := func(id raid.VolumeID, name string, hosts ...string) *membership.Volume {
		v := &membership.Volume{Name: name, Data: &raid.Volume{ID: id}, Access: membership.Access{Restricted: true}}
		for _, host := range hosts {
			v.Access.Hosts = append(v.Access.Hosts, membership.Host{Name: host})
		}
		return v
	}
	v, shared := volume(1, "db", "a", "b", "c"), volume(2, "logs", "a", "b")
	v.Access.Reservation.Registrants = []membership.Registrant{{Host: "a", Key: 1}}
	v.Access.Unregistered = []membership.Unregistered{{Host: "d", Key: 4, Fenced: true}}
	all := []*membership.Volume{v, shared, volume(3, "own", "a", "x"), volume(4, "theirs", "b", "c")}
	r, err := ParseFenceReport(NewFenceReport(v, "a", all).Bytes())
	hosts := []FenceHost{{Name: "a", Key: 1, Registered: true}, {Name: "d", Key: 4, Detached: true, Fenced: true},
		{Name: "b"}, {Name: "c"}}
	if err != nil || !reflect.DeepEqual(r.Hosts, hosts) || !slices.Equal(r.Shared, []string{"logs"}) {
		t.Fatalf("%+v, %v", r, err)
	}
	if r = NewFenceReport(v, "a", slices.Repeat(all, 2*sharedVolumesMax)); len(r.Shared) != sharedVolumesMax {
		t.Errorf("%d shared volumes", len(r.Shared))
	}
	for _, invalid := range []string{`{"self": "a"}`, `{"self": "a", "hosts": [{"name": "a", "fenced": 1}]}`} {
		if _, err := ParseFenceReport([]byte(invalid)); err == nil {
			t.Errorf("%s is accepted", invalid)
		}
	}
}
