package target

import "clade/cluster/core/nvme"

// The node decides and enforces reservations (front/reservation.go). The target treats their
// commands like writes (N16): an abandoned Register could otherwise arrive late, and undo a fence.
// Report needs the grant too. It thereby ends the grant of an abandoned controller, so a command
// that has failed there either shows in the report, or never takes effect.

func (r *Request) needsGrant() bool {
	return r.Op == OpWrite || r.Op == OpReservation
}

func decodeReservation(c *controller, entry *nvme.Command, data []byte) (Request, nvme.Status) {
	q, status := entry.Reservation(data)
	q.Host, q.HostID = c.subsystem.HostName, c.hostID
	return Request{Op: OpReservation, Reservation: &q}, status
}

// abortPreempted ends what a host had sent before it lost its registration, unless that has been
// admitted (N18). Its other reservation commands continue, so that it learns who has won.
func (t *Target) abortPreempted(s *subsystem) {
	t.revoke(s)
	for _, c := range s.controllers {
		for _, cmd := range c.commands {
			q := cmd.request.Reservation
			if cmd.held && (q == nil || q.MayRegister()) {
				t.drop(cmd)
			}
		}
	}
}
