package sim

import (
	"flag"
	"slices"
	"testing"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/raid"
)

var roundsFlag = flag.Int("rounds", 1, "TestStalls: how often each fault happens")

// linuxHost is a calm cluster of three whose one host has the Linux driver's timing, and writes one large frame at a time.
func linuxHost(s *shape) {
	calm(3, 2, 1)(s)
	s.disk.syncNs, s.afterNs, s.spares = ms, 0, 0
	s.initiators = []initiatorShape{{mode: initiator.ModeLinux, mtu: 9000, depth: 1, sectorsMax: 16, hot: 3, thinkNs: ms}}
}

// longestWait runs for a time, and returns how long the first host has waited at most for one operation.
func (w *world) longestWait(ns int64) (longest int64) {
	w.runUntil(w.sched.nowNs+ns, func() bool {
		for _, op := range w.clients[0].sessions[0].out {
			longest = max(longest, w.sched.nowNs-op.SubmitNs)
		}
		return false
	})
	return longest
}

// lead makes the owner Raft's leader, or another node.
func (w *world) lead(owner bool) {
	next := w.owner()
	if !owner {
		next = w.others(next)[1]
	}
	for _, h := range w.hosts {
		p := h.proc
		p.input(func(int64) { p.node.Group().TransferLeader(next.id()) })
	}
	w.await("it leads", second, next.proc.node.Group().IsLeader)
}

// cutCable takes a host's carrier, which its node notices within 20 ms.
func cutCable(w *world, h *host) {
	h.ports[0].setUp(false)
	w.sched.after(w.rnd.between(0, 20*ms), func() { h.carrier(0, false) })
}

// dropFrames makes the switch lose frames at a host's port.
func dropFrames(lost func(h *host, frame []byte) bool) func(*world, *host) {
	return func(_ *world, h *host) { h.ports[0].drops = func(b []byte) bool { return lost(h, b) } }
}

func sentBy(h *host, frame []byte) bool {
	return frameSrc(frame) == h.macs[0] || slices.Contains(h.proc.joined[0], frameSrc(frame))
}

// repair ends the faults of TestStalls.
func (w *world) repair() {
	for _, h := range w.hosts {
		h.ports[0].drops = nil
		h.carrier(0, true)
	}
}

// TestStalls measures how long a fault of the owner makes a Linux host wait, in simulated time. With -v it prints the table.
func TestStalls(t *testing.T) {
	dead := func(_ *world, h *host) { h.powerLoss(2 * second) }
	paused := func(_ *world, h *host) { h.pause(1200 * ms) }
	deaf := dropFrames(func(h *host, b []byte) bool { return !sentBy(h, b) })
	small := dropFrames(func(_ *host, b []byte) bool { return len(b) > 1514 })
	for _, c := range []struct {
		name            string
		leads, moved    bool // the owner leads Raft; the volume has come to it 300 ms before, because of a cut cable
		fault           func(*world, *host)
		median, longest int64 // in ms
	}{
		{"host dead", false, false, dead, 330, 400},
		{"host dead, it led", true, false, dead, 330, 400},
		{"paused", false, false, paused, 330, 400},
		{"paused, it led", true, false, paused, 330, 400},
		{"cable cut", false, false, cutCable, 130, 200},
		{"cable cut, soon after a move", false, true, cutCable, 150, 200},
		{"deaf on the SAN", false, false, deaf, 700, 800},
		{"deaf on the SAN, soon after a move", false, true, deaf, 700, 800},
		{"mute on the SAN", false, false, dropFrames(sentBy), 700, 800},
		{"small frames only", false, false, small, 700, 800},
		{"small frames only, soon after a move", false, true, small, 700, 800},
		{"frames to its MACs lost", false, false, dropFrames(func(h *host, b []byte) bool {
			return slices.Contains(h.proc.joined[0], frameDst(b)) || frameDst(b) == aoe.ServingMAC(clusterID, simShelf, 0, 0, 0)
		}), 700, 900},
	} {
		var waits []int64
		for seed := range uint64(*roundsFlag) {
			printRun(t, runSeed(t, seed+1, options{quiet: true, nodes: 3, tweak: linuxHost, script: func(w *world) {
				w.sleep(500 * ms)
				w.lead(c.leads)
				w.sleep(2500*ms + w.rnd.between(0, 300*ms)) // the driver's timer needs a thousand answers to settle
				if former := w.owner(); c.moved {
					cutCable(w, former)
					w.await("the volume has moved", second, func() bool { return w.unserved() == "" && w.owner() != former })
					w.repair()
					w.sleep(300*ms + w.rnd.between(0, 100*ms))
				}
				c.fault(w, w.owner())
				waits = append(waits, w.longestWait(1200*ms)/ms)
				w.repair()
			}}))
		}
		slices.Sort(waits)
		median, longest := waits[len(waits)/2], waits[len(waits)-1]
		t.Logf("%-40s median %4d ms, longest %4d ms", c.name, median, longest)
		if longest > c.longest || len(waits) >= 8 && median > c.median {
			t.Errorf("%s: waits of %v ms, want at most %d in the median and %d in all", c.name, waits, c.median, c.longest)
		}
	}
}

// starve lets a host's process run for 2 ms of each 100, until a time.
func (h *host) starve(untilNs int64) {
	if h.w.sched.nowNs < untilNs {
		h.proc.stop(98 * ms)
		h.w.sched.after(100*ms, func() { h.starve(untilNs) })
	}
}

func TestWeakOwnersGiveUpTheirVolumes(t *testing.T) {
	for name, weaken := range map[string]func(*world, *host){
		"starved": func(w *world, h *host) { h.starve(w.sched.nowNs + 10*second) },
		"lossy":   dropFrames(func(h *host, _ []byte) bool { return h.w.rnd.chance(0.3) }),
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, linuxHost, func(w *world) {
				w.sleep(3 * second)
				weak := w.owner()
				weaken(w, weak)
				w.await("another node owns the volume", 7*second, func() bool { return w.unserved() == "" && w.owner() != weak })
				epoch := w.newestState().Slot(0).Data.Epoch
				if w.sleep(3 * second); w.newestState().Slot(0).Data.Epoch != epoch {
					w.fail("the volume has moved again")
				}
				w.repair()
			})
		})
		t.Run("all "+name, func(t *testing.T) {
			scenario(t, linuxHost, func(w *world) {
				w.sleep(3 * second)
				epoch := w.newestState().Slot(0).Data.Epoch
				for _, h := range w.hosts {
					weaken(w, h)
				}
				if w.sleep(10 * second); w.newestState().Slot(0).Data.Epoch != epoch {
					w.fail("the volume has moved")
				}
				w.repair()
			})
		})
	}
}

// TestAPauseOfAllNodesMovesNoVolume: they share a machine, which its hypervisor stops for longer than any lease.
func TestAPauseOfAllNodesMovesNoVolume(t *testing.T) {
	scenario(t, linuxHost, func(w *world) {
		w.sleep(2 * second)
		epoch := w.newestState().Slot(0).Data.Epoch
		for _, h := range w.hosts {
			h.proc.stop(700*ms + w.rnd.between(0, 40*ms))
		}
		if w.sleep(2 * second); w.newestState().Slot(0).Data.Epoch != epoch {
			w.fail("the volume has moved")
		}
	})
}

// TestANetworkThatStallsMovesAVolumeOnce: the node learns that it needs a longer promise.
func TestANetworkThatStallsMovesAVolumeOnce(t *testing.T) {
	scenario(t, linuxHost, func(w *world) {
		w.sleep(500 * ms)
		w.lead(false)
		h := w.owner()
		stall := func() raid.Term {
			w.sleep(1500 * ms)
			w.cutAll(h.index, true)
			w.sleep(350 * ms)
			w.cutAll(h.index, false)
			w.sleep(300 * ms)
			return h.proc.bootedTerm
		}
		if first := stall(); stall() != first {
			w.fail("the second stall has ended a term, too")
		}
	})
}
