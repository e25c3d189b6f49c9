package sim

import (
	"clade/membership"
	"clade/membership/consensus"
)

// In runs with restores, nodes refuse those whom they know to be replaced, as package mesh does.

// refuses reports whether a process refuses a caller. The caller then compares their histories, and
// exits if it is merely obsolete.
func (p *process) refuses(caller *process) bool {
	if !caller.h.replacedIn(p.node.State()) {
		return false
	}
	history := p.node.History()
	caller.input(func(now int64) {
		caller.node.MeetHistory(now, history)
		caller.after(ms, func() {
			if caller.node.Divergence() == nil {
				caller.w.count.hit("replaced node exits")
				caller.h.halt(false)
			}
		})
	})
	return true
}

func (h *host) replacedIn(s *membership.State) bool {
	n := s.Node(h.id())
	return h.w.shape.features.has(featRestore) && (s.Former(h.id()) || (n != nil && n.Successor != 0))
}

// raftOptions dates the commands of runs with restores, whose histories are also compared by time.
func (w *world) raftOptions() (opt consensus.Options) {
	if w.shape.features.has(featRestore | featCuts) {
		opt.Observer = commandClock{w}
	}
	return opt
}

// commandClock implements consensus.Observer.
type commandClock struct{ w *world }

func (c commandClock) WallMs(membership.Body) int64 { return 1e12 + c.w.sched.nowNs/ms }

func (commandClock) Restored(*membership.State) {}

func (commandClock) Applied(*membership.State, *membership.Result, []byte) {}
