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

// register attaches web over NVMe/TCP, and submits its registration.
func (n *node) register() (handle uint64) {
	n.change(func(c *membership.Volume) {
		c.Access.Restricted, c.Access.Hosts = true, membership.Hosts{{Name: "web", NVMeIndex: 1}}
	})
	handle = n.nextID()
	n.fr.SubmitReservation(n.v.ID, n.v.Epoch, handle,
		membership.ReservationRequest{Host: "web", Action: membership.ReservationRegister})
	return handle
}

func TestAReservationCommandGetsOneResultWhenItsOwnerEnds(t *testing.T) {
	n := newNode(t)
	n.diskStuck = true
	n.send(n.write(0, 8, 1))
	draining, queued := n.register(), n.register()
	n.run(10 * ms)
	if _, withdrawn := n.fr.Withdraw(n.v.ID, queued); !withdrawn {
		t.Error("a queued command cannot be withdrawn")
	}
	n.moveTo(n.v, 2)
	n.turn()
	if len(n.results) != 2 || n.result(draining).Status != hostio.Dropped || n.fr.Stats.DropLease > 0 {
		t.Errorf("results: %+v, %+v", n.results, n.fr.Stats)
	}
}

func TestALostReservationCommandIsProposedAgain(t *testing.T) {
	n := newNode(t, strict, onFurtherShelf)
	n.raftDown = true
	handle := n.register()
	n.run(150 * ms)
	n.proposals, n.raftDown, n.diskStuck = nil, false, true // Raft confirms the epoch, not the disks
	n.run(55 * ms)
	if got := n.result(handle).Status; got != hostio.Done {
		t.Errorf("status %d", got)
	}
}
