package sim

import (
	"testing"

	"clade/aoe/initiator"
	"clade/membership"
)

// nvmeScenario runs a script with two idle NVMe hosts, whose closes are lost. The first host has
// the grant.
func nvmeScenario(t *testing.T, script func(w *world, first, second *session)) {
	t.Helper()
	tweak := func(s *shape) {
		calm(3, 2, 1)(s)
		s.spares, s.afterNs = 0, 100*ms
		s.initiators = []initiatorShape{{nvme: true, mtu: 9000}, {nvme: true, mtu: 9000}}
	}
	scenario(t, tweak, func(w *world) {
		for _, d := range w.fabric.devices {
			d.closeLoss, d.keepAliveNs, d.reconnectNs = 1, 20*second, 0
			d.restart(forever)
			d.session.stopped = true
		}
		w.sleep(second)
		s := w.clients[0].sessions[0]
		s.complete(s.writeOf(0, 8))
		script(w, s, w.clients[1].sessions[0])
	})
}

func (s *session) complete(op *initiator.Op) {
	s.begin(op)
	s.c.w.await("the host's requests complete", 5*second, func() bool { return len(s.out) == 0 })
	if op.Err != nil {
		s.c.w.fail("%s: %v", op.Kind, op.Err)
	}
}

// abandonWrite leaves a write in the network, and has the host retry it. release delivers it.
func (s *session) abandonWrite() (release func()) {
	c := s.nvme.bestPath()
	c.io.toNode.stall(forever / 2)
	s.begin(s.writeOf(0, 8))
	c.abandon("a write is late")
	return func() {
		c.io.toNode.stall(0)
		s.c.w.sleep(300 * ms)
	}
}

func (w *world) handTo(h *host) {
	v := w.newestState().Slot(0)
	w.operate("handoff", &membership.Handoff{Vol: v.ID(), Epoch: v.Data.Epoch, Target: h.id()})
	w.await("the handoff", 5*second, func() bool { return w.unserved() == "" && w.owner() == h })
	w.sleep(50 * ms)
}

func TestNoGhostWriteAfterOwnershipReturns(t *testing.T) {
	nvmeScenario(t, func(w *world, s, reader *session) {
		a := w.owner()
		s.nvme.reconnectNs = 10 * second
		release := s.abandonWrite()
		w.handTo(w.others(a)[0])
		w.idle()
		s.complete(s.writeOf(0, 8))
		w.handTo(a)
		release()
		reader.complete(reader.readOf(0, 8))
	})
}

func TestNoGhostWriteOnAnOldConnection(t *testing.T) {
	nvmeScenario(t, func(w *world, s, reader *session) {
		release := s.abandonWrite()
		w.idle()
		s.complete(s.writeOf(0, 8))
		release()
		reader.complete(reader.readOf(0, 8))
	})
}

// The whole cluster is frozen with its clocks, so the epoch and the lease survive. Only the wall
// clock shows that the write in the socket is old.
func TestNoGhostWriteOfADeadHost(t *testing.T) {
	nvmeScenario(t, func(w *world, s, survivor *session) {
		for _, h := range w.hosts {
			h.freeze(2*second, true)
			h.proc.input(h.proc.node.ClockJumped)
		}
		s.begin(s.writeOf(0, 8))
		w.fabric.resetHost(s.c, 3*second)
		w.sleep(deadHostNs)
		survivor.complete(survivor.writeOf(0, 8))
		w.sleep(300 * ms)
		survivor.complete(survivor.readOf(0, 8))
	})
}

func TestADeadHostsLimitedWritesStayAheadOfTheSurvivors(t *testing.T) {
	nvmeScenario(t, func(w *world, s, survivor *session) {
		limit := &membership.SetLimit{Vol: s.nvme.mount.volume, IOPS: new(uint32(30))}
		w.operate(limit.CommandType(), limit)
		const blocks = 120
		for block := range uint64(blocks) {
			s.begin(s.writeOf(block*sectorsEach, sectorsEach))
		}
		w.sleep(ms)
		w.fabric.resetHost(s.c, 12*second)
		w.sleep(deadHostNs)
		const last = (blocks - 1) * sectorsEach
		survivor.complete(survivor.writeOf(last, sectorsEach))
		w.sleep(5 * second)
		survivor.complete(survivor.readOf(last, sectorsEach))
	})
}

func TestAShortPauseCausesNoPathError(t *testing.T) {
	nvmeScenario(t, func(w *world, _, s *session) {
		before := s.nvme.pathErrors
		s.complete(s.writeOf(0, 8)) // the first since its connect
		limit := &membership.SetLimit{Vol: s.nvme.mount.volume, IOPS: new(uint32(100))}
		w.operate(limit.CommandType(), limit)
		for block := range uint64(20) {
			s.begin(s.writeOf(block*sectorsEach, sectorsEach))
		}
		w.sleep(ms)
		w.owner().freeze(150*ms, false)
		s.complete(s.writeOf(20*sectorsEach, 8))
		if n := s.nvme.pathErrors - before; n > 0 {
			w.fail("%d path errors", n)
		}
	})
}

func TestNVMeSeeds(t *testing.T) {
	var total totals
	for i, set := range []featureSet{featAccess | featGrow, featSnap | featRecover, featGroup, featControl,
		featNoSAN | featClone} {
		total.run(t, firstSeeds[genNVMe]+uint64(i), options{features: featNVMe | set, only: true})
	}
	for _, event := range []string{"NVMe host reset", "NVMe write arrives after its retry"} { // not in every run
		for total.faults[event] == 0 && total.seeds < 30 {
			total.run(t, firstSeeds[genSalvage]+uint64(total.seeds), options{features: featNVMe, only: true})
		}
		total.expect(t, event)
	}
	total.expect(t, "NVMe read", "NVMe write", "NVMe discard", "NVMe host fenced")
}

func TestSameSeedSameHistoryOverNVMe(t *testing.T) {
	o := options{features: featNVMe | featAccess, only: true}
	if a, b := runSeed(t, firstSeeds[genNVMe], o), runSeed(t, firstSeeds[genNVMe], o); a.hash != b.hash {
		t.Errorf("hash %016x, then %016x", a.hash, b.hash)
	}
}
