package core

import (
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/wire"
	"clade/membership"
)

func (p *nvmePath) askHosts() uint16 {
	return p.io.send(reservationCommand(membership.ReservationHosts, 0, 0))
}

func TestAFencedHostLearnsOfItsFenceAfterAFailover(t *testing.T) {
	l := newReservedLab(t)
	fence := membership.ReservationRequest{Action: membership.ReservationFence, Victim: "db"}
	l.web.expect(l.web.io.send(nvme.NewReservation(fence)), nvme.Success)
	l.db.write(0, 1, nvme.ReservationConflict)
	l.server(1).kill()
	l.reconnect()

	id := l.db.askHosts()
	l.db.expect(id, nvme.Success)
	r, err := nvme.ParseFenceReport(l.db.io.data[id])
	if err != nil || r.Self != "db" || !r.Host("db").Fenced || !r.Host("web").Registered {
		t.Fatalf("the report is %+v: %v", r, err)
	}
	l.db.expect(l.db.io.send(reservationCommand(membership.ReservationRejoin, 0, 2)), nvme.ReservationConflict)
	l.db.expect(l.db.io.send(reservationCommand(membership.ReservationJoin, 0, 2)), nvme.Success)
	l.db.write(0, 1, nvme.Success)
}

func TestOnlyADetachIsReportedAsOne(t *testing.T) {
	l := newReservedLab(t)
	l.mustSnap(l.vol, wire.SnapshotCreate, "before")
	l.must(1, detach(l.vol, "db"))
	r := l.snap(1, l.vol, wire.SnapshotRequest{Op: wire.SnapshotRollback, Name: "before", Force: true})
	if r.Err != "" {
		t.Fatal(r.Err)
	}
	l.db.expect(l.db.askHosts(), nvme.HostDetached)
	l.web.expect(l.web.askHosts(), nvme.AccessDenied)
}
