package core

import (
	"slices"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func reservationCommand(action membership.ReservationAction, key, other uint64) (nvme.Command, []byte) {
	return nvme.NewReservation(membership.ReservationRequest{Action: action, Key: key, OtherKey: other,
		Type: membership.WriteExclusiveAllRegistrants})
}

func (p *nvmePath) register(key uint64) uint16 {
	return p.io.send(reservationCommand(membership.ReservationRegister, 0, key))
}

func (p *nvmePath) preempt(key, victim uint64) uint16 {
	return p.io.send(reservationCommand(membership.ReservationPreempt, key, victim))
}

func (p *nvmePath) report() uint16 {
	return p.io.send(reservationCommand(membership.ReservationReport, 0, 0))
}

func (p *nvmePath) expect(id uint16, want nvme.Status) {
	p.t.Helper()
	if got := p.await(id); got != want {
		p.t.Fatalf("%v, want %v", got, want)
	}
}

func (p *nvmePath) expectKeys(report uint16, want ...uint64) {
	p.t.Helper()
	p.expect(report, nvme.Success)
	r, err := nvme.ParseReservationReport(p.io.data[report])
	same := func(x membership.Registrant, key uint64) bool { return x.Key == key }
	if err != nil || !slices.EqualFunc(r.Registrants, want, same) {
		p.t.Fatalf("the report is %+v, want the keys %v: %v", r, want, err)
	}
}

func (p *nvmePath) expectToWait(id uint16, ns int64) {
	p.t.Helper()
	if p.run(ns, func() bool { return p.completed(id) }) {
		p.t.Fatalf("the command has completed too early: %v", p.io.answers[id].Status)
	}
}

// attachDB attaches a second NVMe host to the volume of nvmeLab.
func (l *lab) attachDB(vol raid.VolumeID) {
	l.must(1, &membership.HostAdd{Name: "db", NVMe: membership.NVMeLogin{NQN: "nqn.db", Key: webKey.Reveal()}})
	l.must(1, attach(vol, "db"))
}

// reservedLab has a volume that only its registrants may write: web with key 1, and db with key 2.
type reservedLab struct {
	*lab

	vol     raid.VolumeID
	web, db *nvmePath
}

// newReservedLab gives the volume an owner that does not lead.
func newReservedLab(t *testing.T) *reservedLab {
	l := &reservedLab{}
	l.lab, l.vol, _ = nvmeLab(t)
	l.attachDB(l.vol)
	l.must(1, detach(l.vol, "h1"))
	lead, _ := l.box(1).node.group.Leader()
	l.moveTo(l.vol, 1, lead%3+1)
	l.reconnect()
	l.db.write(0, 1, nvme.Success)
	l.web.expect(l.web.register(1), nvme.Success)
	l.db.expect(l.db.register(2), nvme.Success)
	l.web.expect(l.web.io.send(reservationCommand(membership.ReservationAcquire, 1, 0)), nvme.Success)
	return l
}

func (l *reservedLab) reconnect() {
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	l.web, l.db = l.server(1).path(l.vol), l.server(1).pathOf("db", l.vol)
}

func TestAPreemptedHostStaysFenced(t *testing.T) {
	for name, event := range map[string]func(*reservedLab){
		"failover": func(l *reservedLab) { l.server(1).kill() },
		"power loss": func(l *reservedLab) {
			for _, b := range l.boxes {
				b.kill()
			}
			for _, b := range l.boxes {
				b.start(true)
			}
			l.pass(3 * second)
		},
		"detach of the holder": func(l *reservedLab) {
			l.must(1, detach(l.vol, "web"))
			l.must(1, attach(l.vol, "web"))
		},
		"rollback": func(l *reservedLab) {
			r := l.snap(1, l.vol, wire.SnapshotRequest{Op: wire.SnapshotRollback, Name: "before", Force: true})
			if r.Err != "" {
				l.t.Fatal(r.Err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newReservedLab(t)
			l.mustSnap(l.vol, wire.SnapshotCreate, "before")
			l.web.expect(l.web.preempt(1, 2), nvme.Success)
			event(l)
			l.reconnect()
			l.db.write(0, 2, nvme.ReservationConflict)
			l.db.expect(l.db.io.send(nvme.NewDiscard(nvme.Range{First: 4096, Count: 8})), nvme.ReservationConflict)
			l.db.expect(l.db.io.send(nvme.NewIO(nvme.OpFlush, nvme.Range{}), nil), nvme.ReservationConflict)
			l.db.mustRead(0, 1)
			l.db.expectKeys(l.db.report(), 1)
			l.web.write(0, 3, nvme.Success)
			l.must(l.server(1).id, &membership.ClearReservation{Vol: l.vol})
			l.db.write(0, 4, nvme.Success)
		})
	}
}

func TestOfTwoHostsThatPreemptEachOtherOneWins(t *testing.T) {
	l := newReservedLab(t)
	first, last := l.web.preempt(1, 2), l.db.preempt(2, 1)
	l.web.expect(first, nvme.Success)
	l.db.expect(last, nvme.ReservationConflict)
}

func TestPreemptWaitsForAWriteInFlight(t *testing.T) {
	l := newReservedLab(t)
	l.diskDelayNs = 100 * ms
	l.db.io.send(writeCommand(0, 2))
	preempt, report := l.web.preempt(1, 2), l.web.report()
	l.web.expectToWait(preempt, 40*ms)
	l.web.expectToWait(report, 40*ms)
	l.web.expect(preempt, nvme.Success)
	l.web.expectKeys(report, 1)
	l.web.mustRead(0, 2)
}

// A write to a part of an inherited block has to fetch the rest, which a silent parent never sends.
func TestPreemptDropsWritesThatWaitForAParent(t *testing.T) {
	l := newReservedLab(t)
	l.web.write(0, 1, nvme.Success)
	l.mustSnap(l.vol, wire.SnapshotCreate, "base")
	clone := l.clone(l.vol, cloning("base", 2))
	owner := l.box(l.server(1).id%3 + 1)
	l.moveTo(clone, 2, owner.id)
	l.must(1, attach(clone, "web", "db"))
	l.pass(100 * ms)
	web, db := owner.path(clone), owner.pathOf("db", clone)
	web.expect(web.register(1), nvme.Success)
	db.expect(db.register(2), nvme.Success)
	web.expect(web.io.send(reservationCommand(membership.ReservationAcquire, 1, 0)), nvme.Success)

	l.server(1).loses = func(m *wire.PeerMessage) bool { return m.Fetched != nil }
	write := db.io.send(nvme.NewIO(nvme.OpWrite, nvme.Range{Count: 1}), make([]byte, nvme.BlockBytes))
	db.expectToWait(write, 100*ms)
	began := l.now
	web.expect(web.preempt(1, 2), nvme.Success)
	if took := l.now - began; took > 200*ms {
		t.Errorf("the preemption took %d ms", took/ms)
	}
	l.server(1).loses = nil
	l.pass(2 * second)
	web.mustRead(0, 1)
}

func TestPreemptAndReportWaitForBackups(t *testing.T) {
	l := newReservedLab(t)
	backUp := func() {
		for _, b := range l.boxes {
			b.input(func(now int64) { b.node.Copied(now, []uint64{b.node.group.Applied()}) })
		}
		l.pass(100 * ms)
	}
	next := l.box(l.server(1).id%3 + 1)
	p := next.path(l.vol)
	next.pathOf("db", l.vol)
	backUp()
	l.web.expectToWait(l.web.preempt(1, 2), 100*ms)
	l.moveTo(l.vol, 1, next.id)
	report := p.report()
	p.expectToWait(report, 200*ms)
	backUp()
	p.expectKeys(report, 1)
}

func TestPreemptAbortsHeldCommands(t *testing.T) {
	l := newReservedLab(t)
	l.reconnect() // db has no grant, and answers its challenge only after the preemption
	register, write := l.db.register(2), l.db.io.send(writeCommand(0, 2))
	l.web.expect(l.web.preempt(1, 2), nvme.Success)
	l.db.expect(register, nvme.InternalPathError)
	l.db.expect(write, nvme.InternalPathError)
	l.web.expectKeys(l.web.report(), 1)
}

func TestAcquireEndsWritesThatWaitForTheLimit(t *testing.T) {
	l := newReservedLab(t)
	l.web.expect(l.web.io.send(reservationCommand(membership.ReservationRelease, 1, 0)), nvme.Success)
	l.limit(l.vol, 0, 0.1)
	l.db.write(0, 2, nvme.Success)
	write := l.db.io.send(writeCommand(0, 3))
	l.web.expect(l.web.io.send(nvme.NewReservation(membership.ReservationRequest{Key: 1,
		Action: membership.ReservationAcquire, Type: membership.ExclusiveAccess})), nvme.Success)
	l.db.expect(write, nvme.InternalPathError)
	l.db.expect(l.db.io.send(nvme.NewIO(nvme.OpRead, nvme.Range{Count: 1}), nil), nvme.ReservationConflict)
	l.web.mustRead(0, 2)
}

func TestPreemptSucceedsOnAFullPool(t *testing.T) {
	l := newReservedLab(t)
	l.crowd(0)
	x := &nvmeLoad{opcode: nvme.OpWrite, sectors: 128, stride: 128}
	x.start(l.db, 127)
	x.rate(second)
	if x.rate(second) > 0 {
		t.Fatal("the pool is not full")
	}
	l.web.expect(l.web.preempt(1, 2), nvme.Success)
}

// The Register was sent before the host gave its controller up, but arrives after the report.
func TestAnAbandonedRegisterUndoesNoFence(t *testing.T) {
	l := newReservedLab(t)
	l.web.expect(l.web.preempt(1, 2), nvme.Success)
	l.db.write(0, 2, nvme.ReservationConflict) // the controller has the grant
	abandoned := l.db
	l.reconnect()
	l.db.expectKeys(l.db.report(), 1)
	abandoned.register(2)
	l.pass(second)
	l.web.expectKeys(l.web.report(), 1)
}

func TestReportWaitsForAnUndecidedCommand(t *testing.T) {
	l := newReservedLab(t)
	owner := l.server(1)
	owner.loses = func(m *wire.PeerMessage) bool { return m.Raft != nil }
	l.web.preempt(1, 2)
	owner.input(func(now int64) { owner.node.NVMe().Closed(now, l.web.io.id) })
	report := l.db.report()
	l.db.expectToWait(report, 100*ms)
	owner.loses = nil
	l.db.expectKeys(report, 1)
}

func TestAPausedOwnerSendsNoStaleReport(t *testing.T) {
	l := newReservedLab(t)
	l.must(1, &membership.SetStrict{Vol: l.vol, On: true})
	l.pass(second)
	l.db.expectKeys(l.db.report(), 1, 2)
	stale, owner, stoodNs := l.db, l.server(1), l.now
	owner.paused = true
	l.pass(2 * second)
	l.reconnect()
	l.web.expect(l.web.preempt(1, 2), nvme.Success)
	const id = 1000
	cmd, _ := reservationCommand(membership.ReservationReport, 0, 0)
	owner.node.NVMe().Receive(stoodNs, stale.io.id, stoodNs, cmd.PDU(id, nil))
	l.wakeUnaware(owner, stoodNs)
	stale.expect(id, nvme.InternalPathError)
}

func TestADemotionClearsTheReservation(t *testing.T) {
	l := newReservedLab(t)
	k := l.link(l.vol, 2)
	k.pull(1)
	k.order(0, replication.Request{Op: replication.OpDemote, Force: true})
	for _, vol := range k.vols {
		if r := l.conf(vol).Access.Reservation; r.Type != membership.NotReserved || len(r.Registrants) > 0 {
			t.Errorf("volume %d: %+v", vol, r)
		}
	}
}

func TestReservationsNeedAVolumeWithoutAoEHosts(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	p := l.server(1).path(vol)
	p.expect(p.register(1), nvme.ReservationConflict)
	l.must(1, detach(vol, "h1"))
	p.expect(p.register(1), nvme.Success)
}
