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

func TestWhichCommandsReachTheReservation(t *testing.T) {
	type request = membership.ReservationRequest
	for name, c := range map[string]struct {
		request request
		fencing bool
	}{
		"Register":          {request{Action: membership.ReservationRegister, OtherKey: 2}, false},
		"Report":            {request{Action: membership.ReservationReport}, false},
		"the agent's fence": {request{Action: membership.ReservationFence, Key: 1, Victim: "web2"}, true},
		"the agent's query": {request{Action: membership.ReservationHosts}, true},
	} {
		t.Run(name, func(t *testing.T) {
			command, data := NewReservation(c.request)
			p := received(t, command, data)
			same(t, p.Command.IsReservation(), true)
			same(t, p.Command.IsFencing(), c.fencing)
			got, status := p.Command.Reservation(p.Data)
			same(t, status, Success)
			same(t, got, c.request)
		})
	}
	write := NewIO(OpWrite, Range{Count: 1})
	same(t, write.IsReservation(), false)
}

func TestAFenceReportNeedsAFullSizeBuffer(t *testing.T) {
	c, _ := NewReservation(membership.ReservationRequest{Action: membership.ReservationHosts})
	c.setDataBytes(4096)
	_, status := c.Reservation(nil)
	same(t, status, InvalidDataLength)
}
