package sim

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
)

// stopper does what the daemon does after SIGTERM, without a time limit.
type stopper struct {
	p       *process
	wait    report.StopWait
	step    report.StopStep
	drainNs int64 // from the permission to the exit
}

func (h *host) terminate(drainNs int64) *stopper {
	s := &stopper{p: h.proc, drainNs: drainNs}
	s.p.input(s.judge)
	return s
}

func (s *stopper) judge(nowNs int64) {
	p := s.p
	if s.step = s.wait.Step(p.node.StopView(nowNs)); s.step.Done {
		p.note("it may stop")
		p.node.AnnounceStop(nowNs)
		p.after(s.drainNs, func() { p.h.crash(true, forever/2) })
		return
	}
	if c := s.step.Propose; c != nil { // the daemon judges outside the core's goroutine
		p.after(p.rnd.delay(5*ms), func() { p.input(func(nowNs int64) { p.node.ProposeStop(nowNs, c) }) })
	}
	p.after(100*ms, func() { p.input(s.judge) })
}

// lightly is calm with little load, for stories that last many seconds.
func lightly(nodes, k, m int) func(*shape) {
	return func(s *shape) {
		calm(nodes, k, m)(s)
		s.initiators = s.initiators[:1]
		s.initiators[0].thinkNs = 100 * ms
	}
}

func (w *world) acceptsWrites(when string) {
	newPredictor(w).write(when, func(*volumeShape) bool { return true })
}

// expectStopped lets time pass, and then demands that count nodes were allowed to stop.
func (w *world) expectStopped(afterNs int64, count int, all ...*stopper) {
	w.sleep(afterNs)
	stopped := slices.DeleteFunc(slices.Clone(all), func(s *stopper) bool { return !s.step.Done })
	if len(stopped) != count {
		w.fail("%d nodes stop, want %d", len(stopped), count)
	}
}

// restartInTurn restarts each node when it has stopped. The volume is served throughout.
func (w *world) restartInTurn(all ...*stopper) {
	exited := func(s *stopper) bool { return s.p.dead }
	for len(all) > 0 {
		w.heal()
		w.await("the next node stops", 20*second, func() bool { return slices.ContainsFunc(all, exited) })
		all = slices.DeleteFunc(all, exited)
		w.acceptsWrites("a node had permission to stop")
	}
}

func TestOnlyTheNodesThatCanBeSparedStop(t *testing.T) {
	withWitness := func(s *shape) {
		lightly(3, 1, 1)(s)
		s.witness = true
	}
	for _, tweak := range []func(*shape){lightly(3, 2, 1), lightly(5, 3, 2), lightly(5, 4, 1), withWitness} {
		scenario(t, tweak, func(w *world) {
			w.sleep(2 * second)
			var all []*stopper
			for _, h := range w.hosts[:w.shape.nodes] {
				all = append(all, h.terminate(second))
			}
			w.expectStopped(2*second, w.shape.volumes[0].m, all...)
			w.acceptsWrites("the needed nodes wait")
			w.restartInTurn(all...)
		})
	}
}

func TestANodeWaitsThroughAnElectionButNotWithoutAMajority(t *testing.T) {
	scenario(t, lightly(3, 2, 1), func(w *world) {
		w.sleep(2 * second)
		w.hosts[2].halt(true)
		w.sleep(second)
		s := w.hosts[1].terminate(0)
		w.sleep(second)
		explains := func(p report.Problem) bool {
			return strings.Contains(p.What, "n2 was told to stop") && strings.Contains(p.What, "or n3 is back")
		}
		if problems := newPredictor(w).status().Problems; !slices.ContainsFunc(problems, explains) {
			w.fail("status does not say why: %+v", problems)
		}
		w.hosts[0].powerLoss(2 * second)
		w.expectStopped(report.StopQuorumNs+second, 0, s)
		w.acceptsWrites("a needed node waits")
		w.hosts[0].halt(false)
		w.expectStopped(report.StopQuorumNs-second, 0, s)
		w.expectStopped(2*second, 1, s)
	})
}

func TestAStoppingNodeDoesNotCountOnOneThatHasJustDied(t *testing.T) {
	for dead := range 3 { // one of them leads
		scenario(t, lightly(3, 2, 1), func(w *world) {
			w.sleep(2 * second)
			w.hosts[dead].halt(false)
			w.sleep(10 * ms)
			s := w.hosts[(dead+1)%3].terminate(0)
			w.expectStopped(2*second, 0, s)
			w.restartInTurn(s)
		})
	}
}

func TestAPermissionEndsWithItsTerm(t *testing.T) {
	scenario(t, lightly(3, 2, 1), func(w *world) {
		w.sleep(2 * second)
		first := w.hosts[2].terminate(forever / 2)
		w.expectStopped(300*ms, 1, first)
		next := w.hosts[1].terminate(0)
		w.expectStopped(2*second, 0, next)
		w.hosts[2].pause(2 * second) // with another term, it would seem to be back
		w.expectStopped(8*second, 0, next)
		w.hosts[2].crash(false, 100*ms)
		w.restartInTurn(next)
	})
}

func TestAVolumeWithoutParityDelaysOnlyAShutdown(t *testing.T) {
	scenario(t, lightly(3, 3, 0), func(w *world) {
		w.sleep(2 * second)
		s := w.hosts[2].terminate(0)
		s.wait.Shutdown = true
		w.expectStopped(second, 0, s)
		s.wait.Shutdown = false
		w.expectStopped(second, 1, s)
	})
}

func TestSiteOffEndsTheWait(t *testing.T) {
	scenario(t, lightly(3, 2, 1), func(w *world) {
		w.sleep(2 * second)
		all := []*stopper{w.hosts[1].terminate(0), w.hosts[2].terminate(0)}
		w.expectStopped(2*second, 1, all...)
		v := w.newestState().Slot(0)
		w.operate("handoff", &membership.Handoff{Vol: v.ID(), Epoch: v.Data.Epoch, Rest: true})
		w.expectStopped(second, 2, all...)
		w.heal()
		w.operate("handoff", &membership.Handoff{Vol: v.ID(), Epoch: v.Data.Epoch})
	})
}

func TestANodeWithoutATermStopsUnlessItIsNeeded(t *testing.T) {
	for _, needed := range []bool{false, true} {
		scenario(t, lightly(3, 2, 1), func(w *world) {
			w.sleep(2 * second)
			h := w.hosts[2]
			h.restartAt(0) // the cluster refuses it
			w.sleep(3 * second)
			stopped := 1
			if needed {
				w.hosts[1].halt(true)
				stopped = 0
			}
			s := h.terminate(0)
			w.expectStopped(7*second, stopped, s)
			h.advertise = ""
			w.heal()
			w.expectStopped(10*second, 1, s)
		})
	}
}
