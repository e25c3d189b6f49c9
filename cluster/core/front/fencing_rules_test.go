package front

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/membership"
)

// reservedByDB returns a reservation that db holds, and for which web is registered.
func reservedByDB(kind membership.ReservationType) membership.Reservation {
	return membership.Reservation{Type: kind, Registrants: []membership.Registrant{
		{Host: "db", Holder: true}, {Host: "web", Holder: kind >= membership.WriteExclusiveAllRegistrants}}}
}

// decide plays Raft, which has executed a reservation command.
func (s *submitter) decide(next membership.Reservation) {
	s.change(func(c *membership.Volume) {
		c.Access.Reservation = next
		c.Access.Decision.Index++
		c.Access.Decision.Outcome = membership.ReservationDone
	})
}

func (s *submitter) reserve(handle uint64, host string, action membership.ReservationAction) {
	s.fr.SubmitReservation(s.v.ID, s.v.Epoch, handle, membership.ReservationRequest{Host: host, Action: action})
	s.fr.Step(s.v)
}

// rights tries a read and a write, and returns "r" and "w" for those that succeed.
func (s *submitter) rights(h Host) (rights string) {
	s.read('r', h)
	s.write('w', h, 1)
	s.pass(5 * ms)
	statuses := s.statuses()
	for _, op := range "rw" {
		if statuses[uint64(op)] == hostio.Done {
			rights += string(op)
		}
	}
	return rights
}

func newReserver(t *testing.T) *submitter {
	s := newSubmitter(t)
	s.attach("db", "other", "web")
	return s
}

func TestWhomEachReservationTypeExcludes(t *testing.T) {
	s := newReserver(t)
	for kind, want := range map[membership.ReservationType][3]string{ // holder, registrant, other host
		membership.WriteExclusive:                 {"rw", "r", "r"},
		membership.ExclusiveAccess:                {"rw", "", ""},
		membership.WriteExclusiveRegistrantsOnly:  {"rw", "rw", "r"},
		membership.ExclusiveAccessRegistrantsOnly: {"rw", "rw", ""},
		membership.WriteExclusiveAllRegistrants:   {"rw", "rw", "r"},
		membership.ExclusiveAccessAllRegistrants:  {"rw", "rw", ""},
	} {
		s.decide(reservedByDB(kind))
		if got := [3]string{s.rights(db), s.rights(web), s.rights(HostNamed("other"))}; got != want {
			t.Errorf("type %d grants %q, want %q", kind, got, want)
		}
	}
	s.change(func(c *membership.Volume) { c.Access.Reservation = membership.Reservation{Generation: 1} })
	if got := s.rights(HostNamed("other")); got != "rw" {
		t.Errorf("after an operator has cleared the reservation, a host has the rights %q", got)
	}
}

func TestARestartedNodeEnforcesFences(t *testing.T) {
	for name, access := range map[string]membership.Access{
		"reserved":           {Reservation: reservedByDB(membership.ExclusiveAccess)},
		"created for nobody": {Restricted: true},
	} {
		s := &submitter{T: t, lease: leased(t, 10*second)}
		s.fr, s.v, s.work = servedWithDisk(t, 1, &s.lease.Record)
		s.v.Conf.Access = access
		s.fr.Change(s.v, s.v.Conf, true)
		s.fr.CopyStep()
		s.pass(ms)
		s.write(1, web, 1)
		if got := s.statuses()[1]; got != hostio.Conflict && got != hostio.Excluded {
			t.Errorf("%s: a write has the status %d", name, got)
		}
	}
}

func TestAPreemptionAndItsReportWaitForTheVictimsWrite(t *testing.T) {
	s := newReserver(t)
	s.write(1, web, 1)
	s.reserve(2, "db", membership.ReservationPreempt)
	s.reserve(3, "db", membership.ReservationReport)
	s.decide(reservedByDB(membership.WriteExclusive))
	s.fr.Step(s.v)
	s.change(func(c *membership.Volume) { c.Access.Reservation.Generation++ }) // must not end the wait
	s.fr.Step(s.v)
	s.expect()
	s.pass(5 * ms)
	s.fr.Turn(s.fr.now, nil)
	got := s.fr.Results(nil)
	done := func(r hostio.Result, handle uint64) bool { return r.Handle == handle && r.Status == hostio.Done }
	if !slices.EqualFunc(got, []uint64{1, 2, 3}, done) || got[2].Reservation.Type != membership.WriteExclusive {
		t.Errorf("results: %+v", got)
	}
}

func TestAReportWaitsOnlyForAnUnsettledFence(t *testing.T) {
	s := newReserver(t)
	s.write(1, web, 1)
	s.reserve(2, "db", membership.ReservationReport)
	s.expect(hostio.Result{Handle: 2, Status: hostio.Done})
	s.decide(reservedByDB(membership.WriteExclusive)) // its command was interrupted
	s.reserve(3, "db", membership.ReservationReport)
	s.expect()
	s.pass(5 * ms)
	s.expect(hostio.Result{Handle: 1, Status: hostio.Done}, hostio.Result{Handle: 3, Status: hostio.Done})
}

func TestAStrictVolumeConfirmsItsReports(t *testing.T) {
	s := newReserver(t)
	s.makeStrict()
	s.reserve(1, "db", membership.ReservationReport)
	s.expect()
	s.pass(5 * ms)
	s.expect(hostio.Result{Handle: 1, Status: hostio.Done})
}

func TestOnlyAQueuedReservationCommandCanBeWithdrawn(t *testing.T) {
	s := newReserver(t)
	s.reserve(1, "db", membership.ReservationRegister)
	s.reserve(2, "web", membership.ReservationRegister)
	s.fr.Withdraw(s.v.ID, 1)
	s.fr.Withdraw(s.v.ID, 2)
	s.change(func(c *membership.Volume) { c.Name = "renamed" })
	s.pass(5 * ms)
	s.expect(hostio.Result{Handle: 2, Status: hostio.Dropped})
	if n := len(s.fr.Wants.Commands); n != 1 {
		t.Errorf("%d commands were proposed", n)
	}
}

func TestAReservationCommandNeedsAnAttachmentAndALease(t *testing.T) {
	s := newReserver(t)
	s.change(func(c *membership.Volume) {
		c.Access.Hosts = append([]membership.Host{{Name: "aoe"}}, c.Access.Hosts...)
		c.Access.ShutOut++
	})
	for _, host := range []string{"aoe", "unknown"} {
		s.reserve(1, host, membership.ReservationRegister)
		s.expect(hostio.Result{Handle: 1, Status: hostio.Excluded})
	}
	s.fr.SubmitReservation(s.v.ID, s.v.Epoch, 2, membership.ReservationRequest{Host: "db"})
	s.openToAll()
	s.fr.SubmitReservation(s.v.ID, s.v.Epoch, 1, membership.ReservationRequest{Host: "db"})
	s.expect(hostio.Result{Handle: 1, Status: hostio.Excluded})
	s.lease.End()
	s.reserve(3, "db", membership.ReservationRegister)
	s.expect(hostio.Result{Handle: 3, Status: hostio.Dropped}, hostio.Result{Handle: 2, Status: hostio.Dropped})
}

func TestADetachWaitsOnlyForItsVolumesWrites(t *testing.T) {
	s := newSubmitter(t)
	s.admitElsewhere(Request{Host: web, Op: OpWrite})
	s.read(1, web)
	s.attach("db")
	if !s.v.Fenced(s.fr) {
		t.Error("a read, or a write to another volume, delays the fence")
	}
	s.fr.Drop(s.v)
	if s.v.Fenced(s.fr) {
		t.Error("a node confirms a fence after it has lost the volume")
	}
}

// admitElsewhere adds a request that another volume is executing.
func (s *submitter) admitElsewhere(r Request) {
	row := s.fr.tokens.take()
	s.fr.tokens.rows[row] = token{Request: r, v: &Volume{}, admission: admission{atNs: s.fr.now}}
}

func (s *submitter) openToAll() {
	s.change(func(c *membership.Volume) { c.Access = membership.Access{} })
}

// aoeHost sends the frames of Volume.request.
var aoeHost, otherAoEHost = aoe.MAC{2, 1}, aoe.MAC{2, 2}

func TestAMaskOrReservationStopsWritesThatWaitForALimit(t *testing.T) {
	only := []aoe.MAC{otherAoEHost}
	for _, control := range []aoe.Control{{Mask: only}, {Reserved: only}, {Mask: []aoe.MAC{web.mac()}}} {
		s := newAoESubmitter(t)
		s.limit()
		s.write(1, db, 1)
		s.write(2, web, 2)
		s.frame(3, aoe.ATAWriteExt, 3)
		s.change(func(c *membership.Volume) { c.Control = control })
		s.pass(200 * ms)
		if s.fr.Stats.Writes != 1 {
			t.Errorf("%+v: %d writes were executed", control, s.fr.Stats.Writes)
		}
	}
}

func TestWhatADetachedAoEHostIsTold(t *testing.T) {
	s := newAoESubmitter(t)
	s.attach("db")
	replies := func(frame []byte) []TxFrame {
		s.fr.Frame(&SANFrame{RxNs: s.fr.now, Data: frame})
		return s.framesToHost()
	}
	for command, wantError := range map[uint8]bool{aoe.ATAIdentify: false, aoe.ATAWriteExt: true} {
		got := replies(s.v.request(0, command))
		var reply aoe.Response
		if len(got) != 1 || aoe.ParseResponse(got[0].Header, &reply) != nil || reply.Failed != wantError {
			t.Errorf("command %#x is answered with %v", command, got)
		}
	}
	search := aoe.Header{Dst: aoe.Broadcast, Src: aoeHost, Shelf: aoe.ShelfWildcard, Slot: aoe.SlotWildcard}
	if got := replies(aoe.AppendConfigRequest(nil, search, 0, nil)); len(got) > 0 {
		t.Error("the host discovers the volume")
	}
	s.change(func(c *membership.Volume) { c.Control.Mask = []aoe.MAC{otherAoEHost} })
	if got := replies(s.v.request(0, aoe.ATAWriteExt)); len(got) > 0 {
		t.Error("a masked host is answered")
	}
}

func TestAVolumeIsAnnouncedOnlyToItsHosts(t *testing.T) {
	s := newAoESubmitter(t)
	if _, all := s.v.audience(); !all {
		t.Error("an open volume is not broadcast")
	}
	for _, mask := range [][]aoe.MAC{nil, {aoeHost, otherAoEHost}} {
		s.change(func(c *membership.Volume) {
			c.Access = membership.Access{Restricted: true, Hosts: membership.Hosts{{MACs: []aoe.MAC{aoeHost}}}}
			c.Control.Mask = mask
		})
		if macs, all := s.v.audience(); all || !slices.Equal(macs, []aoe.MAC{aoeHost}) {
			t.Errorf("mask %v: announced to %v, broadcast: %v", mask, macs, all)
		}
	}
}

func TestWithFurtherShelvesAnAttachWaitsForItsAnnouncement(t *testing.T) {
	s := newAoESubmitter(t)
	shelves := &s.fr.Known.Addresses.Shelves
	shelves.Further = append(shelves.Further, membership.Shelf{})
	s.attach("db")
	before := s.v.Fenced(s.fr)
	s.pass(ms)
	s.expect()
	if before || !s.v.Fenced(s.fr) {
		t.Errorf("confirmed before the announcement: %v, after it: %v", before, s.v.Fenced(s.fr))
	}
}
