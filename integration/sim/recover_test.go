package sim

import (
	"fmt"
	"slices"
	"testing"

	"clade/aoe/initiator"
)

// TestAnAnsweredSettingOutlivesAllLogs: in the moment in which an initiator is told that a config string is set all power is lost, and no data directory is left.
// The cluster is founded anew from its disks alone.
func TestAnAnsweredSettingOutlivesAllLogs(t *testing.T) {
	tweak := func(s *shape) {
		calm(3, 1, 2)(s)
		s.recovers, s.afterNs = true, 300*ms
	}
	scenario(t, tweak, func(w *world) {
		r := &recovery{w: w, rnd: newRandom(w.shape.seed, "recover")}
		for i := range 3 {
			w.sleep(600 * ms)
			s := w.clients[0].sessions[0]
			body, err := initiator.ConfigRequest(initiator.ConfigForceSet, fmt.Appendf(nil, "string %d", i))
			if err != nil {
				panic(err)
			}
			op := &initiator.Op{Kind: initiator.OpConfig, Request: body}
			s.begin(op)
			w.await("the string is set", 5*second, func() bool { return !slices.Contains(s.out, op) })
			w.loseAllLogs()
			if !r.recover(w.hosts) {
				w.fail("all disks are there, and the cluster is not founded anew")
			}
			for _, h := range w.hosts {
				h.start()
			}
			w.served(20 * second)
		}
	})
}
