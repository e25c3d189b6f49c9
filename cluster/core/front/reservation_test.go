package front

import (
	"testing"

	"clade/cluster/core/hostio"
	"clade/membership"
	"clade/raid"
)

// Unless the barrier succeeds, a write of the preempted host may still take effect.
func TestAPreemptionFailsWithItsBarrier(t *testing.T) {
	s := newSubmitter(t)
	s.attach("db", "web") // hosts are looked up in a sorted list
	s.write(1, db, 1)
	s.fr.SubmitReservation(s.v.ID, s.v.Epoch, 2,
		membership.ReservationRequest{Host: "web", Action: membership.ReservationPreempt})
	s.fr.stepReservations(s.v)
	s.change(func(c *membership.Volume) {
		c.Access.Decision = membership.ReservationDecision{Index: 1, Outcome: membership.ReservationDone}
	})
	s.fr.stepReservations(s.v)
	for i := range s.fr.tokens.rows {
		if s.fr.tokens.rows[i].reserves {
			s.fr.finish(s.v, raid.Completion{Token: uint64(i), Kind: raid.DoneDropped})
		}
	}
	s.fr.stepReservations(s.v)
	s.expect(hostio.Result{Handle: 2, Status: hostio.Dropped})
}
