package sim

import "testing"

// A node is woken when something comes, or when it wants to be: not at the times that it has put off since, or nobody would notice what it forgets to
// ask for.
func TestATimeThatWasPutOffWakesNobody(t *testing.T) {
	scenario(t, calm(3, 2, 1), func(w *world) {
		queued := make([]bool, len(w.hosts))
		w.runUntil(w.sched.nowNs+second, func() bool {
			for i, h := range w.hosts {
				p := h.proc
				if p == nil {
					continue // a spare one
				}
				if p.queued && !queued[i] && !p.inboxWaits() && p.now()+us < p.nextNs {
					w.fail("node %d is woken for nothing, %d us before it wants to be", i+1, (p.nextNs-p.now())/us)
				}
				queued[i] = p.queued
			}
			return false
		})
	})
}

// Otherwise the machine would run before its second freeze ends, which sets its clock back.
func TestAFreezeOutlastsTheTimerOfAnEarlierOne(t *testing.T) {
	scenario(t, calm(3, 2, 1), func(w *world) {
		h := w.hosts[0]
		h.freeze(second, true)
		h.powerLoss(0)
		w.sleep(500 * ms)
		h.freeze(second, true)
		if w.sleep(600 * ms); !h.frozen {
			w.fail("the machine has resumed early")
		}
		w.sleep(second)
	})
}
