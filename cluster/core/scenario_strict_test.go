package core

import (
	"testing"

	"clade/aoe"
	"clade/cluster/core/front"
	"clade/membership"
	"clade/raid"
)

// The owner of a strict volume is paused, with its clock, while another host takes over the
// reservation. When it resumes, it must not answer from its stale reservation without the disks'
// confirmation (C18).
func TestAStaleReservationRejectsNoRequest(t *testing.T) {
	l := runningLab(t, 3)
	l.must(1, &membership.Create{Slot: 1, Name: "v", SizeBytes: 8 << 20, Layout: raid.Layout{K: 1, M: 2, UnitBytes: 4096}, Strict: true})
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	x, y := l.station(1), l.station(2)
	x.ask(aoe.AppendReserveRequest(nil, x.header(1), aoe.ReserveForce, []aoe.MAC{x.mac}))
	if r := y.ask(y.readRequest(1, 0)); !r.Failed || r.Error != aoe.ErrorReserved {
		t.Fatalf("reserved for another host: failed %v, error %d", r.Failed, r.Error)
	}
	if r := y.ask(aoe.AppendReserveRequest(nil, y.header(1), aoe.ReserveRead, nil)); r.Failed {
		t.Fatalf("the reservation cannot be read: error %d", r.Error)
	}
	owner := l.server(1)
	owner.paused = true
	stood := l.now
	if r := y.ask(aoe.AppendReserveRequest(nil, y.header(1), aoe.ReserveForce, []aoe.MAC{y.mac})); r.Failed {
		t.Fatalf("the reservation cannot be forced: error %d", r.Error)
	}
	y.put(1, 0, 2)
	l.wakeUnaware(owner, stood, y.readRequest(1, 0), y.write(1, 0, 3), aoe.AppendReserveRequest(nil, y.header(1), aoe.ReserveRead, nil))
}

// The volume grows while its previous owner is paused, and a host uses the new space (C18).
func TestAStaleSizeRejectsNoRequest(t *testing.T) {
	const sectors = 8 << 20 / 512
	l := runningLab(t, 3)
	l.must(1, &membership.Create{Slot: 1, Name: "v", SizeBytes: 8 << 20, Layout: raid.Layout{K: 1, M: 1, UnitBytes: 4096}, Strict: true})
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	x := l.station(1)
	if a, _ := aoe.ParseATA(x.ask(x.readRequest(1, sectors)).Frame); a.Feature != aoe.ErrRegNotFound {
		t.Fatalf("a read beyond the end: error register %#x", a.Feature)
	}
	owner := l.server(1)
	other := owner.id%3 + 1
	owner.paused = true
	stood := l.now
	x.put(1, 0, 2)
	l.must(other, &membership.Grow{Vol: owner.node.State().Slot(1).ID(), SizeBytes: 16 << 20})
	l.until("it has grown", func() bool { return l.box(other).node.State().Slot(1).SizeBytes() == 16<<20 })
	l.wakeUnaware(owner, stood, x.readRequest(1, sectors), x.write(1, sectors, 3))
}

// A volume that becomes strict while it is served must not answer from its cache after a pause.
func TestStrictTakesEffectWhileServing(t *testing.T) {
	l := runningLab(t, 3)
	id := l.must(1, &membership.Create{Slot: 1, Name: "v", SizeBytes: 8 << 20,
		Layout: raid.Layout{K: 1, M: 2, UnitBytes: 4096}}).Volume
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	x := l.station(1)
	x.put(1, 0, 1)
	l.must(1, &membership.SetStrict{Vol: id, On: true})
	l.pass(second)
	x.put(1, 0, 2)
	x.ask(x.readRequest(1, 0))
	owner := l.server(1)
	owner.paused = true
	stood := l.now
	x.put(1, 0, 3)
	l.wakeUnaware(owner, stood, x.readRequest(1, 0))
}

// wakeUnaware resumes a previous owner as if no time had passed during its pause, and sends it
// requests. It must answer none.
func (l *lab) wakeUnaware(owner *box, stoodNs int64, late ...[]byte) {
	l.t.Helper()
	now := l.now
	l.now = stoodNs + ms
	owner.paused, owner.held = false, nil
	if !owner.node.leaseValidAt(l.now) {
		l.t.Fatal("the previous owner knows that its lease is over: the scenario tests nothing")
	}
	for _, f := range late {
		owner.node.Frames(l.now, []front.SANFrame{{RxNs: l.now, Data: f}})
	}
	owner.ready()
	l.now = now
	l.pass(second)
	for _, h := range l.air {
		for _, f := range late {
			if h.from == owner.id && [4]byte(h.frame[20:24]) == [4]byte(f[20:24]) {
				l.t.Errorf("the previous owner answers command %d from stale state: error %d", f[19], h.frame[15])
			}
		}
	}
}
