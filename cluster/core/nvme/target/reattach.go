package target

import (
	"slices"

	"clade/cluster/core/nvme"
)

// Linux ignores a namespace while another subsystem has the same NGUID. So when a host connects to
// a volume's new attachment, the ended one withdraws its namespace, and the new one has the host
// scan again. That notice is repeated, because the host connects to one node after the other.
const (
	rescanFirstNs = 250 * ms
	rescanLastNs  = 16 * second
)

// supersede is called when a host has connected to s.
func (t *Target) supersede(s *subsystem) {
	duplicate := false
	for _, old := range t.presence.ended[s.volume.ID] {
		if old.HostNQN == s.HostNQN {
			duplicate = true
			old.superseded = true
			t.announceNamespace(old)
		}
	}
	ended := func(x nvme.Session) bool { return x.State == nvme.SessionEnded && x.Host == s.HostName }
	for reported := range t.node.PeerSessions(s.volume.ID) {
		duplicate = duplicate || slices.ContainsFunc(reported, ended)
	}
	if duplicate {
		t.rescanAfter(s, rescanFirstNs)
	}
}

func (t *Target) rescanAfter(s *subsystem, delayNs int64) {
	s.rescan.fire = func() {
		t.announceNamespace(s)
		if delayNs < rescanLastNs {
			t.rescanAfter(s, 2*delayNs)
		}
	}
	t.timers.set(&s.rescan, t.now+delayNs)
}
