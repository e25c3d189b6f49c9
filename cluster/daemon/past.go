package daemon

import (
	"fmt"
	"sync"

	"clade/aoe/link"
	"clade/cluster/core"
	"clade/cluster/core/report"
	"clade/cluster/local/clock"
	"clade/membership"
	"clade/raid"
)

// past holds what has happened in the cluster since this process has got its lease term. Before that it reads an old log.
type past struct {
	mu      sync.Mutex
	began   bool
	stories report.Past
}

// follow takes the replicated state when that has changed.
func (p *past) follow(s *membership.State, peers *peers) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.began {
		return
	}
	nowMs := link.RealtimeNs() / 1e6
	p.stories.Step(nowMs, s, func(id raid.NodeID) int64 {
		if t := peers.turnover[id]; t != nil && t.beatNs != 0 {
			return nowMs - (clock.NearBootNs()-t.beatNs)/1e6
		}
		return 0
	})
}

// event takes events that are no change of the state.
func (p *past) event(e *core.Event, shelf uint16) {
	p.mu.Lock()
	defer p.mu.Unlock()
	nowMs := link.RealtimeNs() / 1e6
	switch e.Kind {
	case core.EventBooted:
		p.began = true
	case core.EventLeader:
		if p.began {
			p.stories.Leader(nowMs, e.Node != 0)
		}
	case core.EventOperator:
		p.stories.Did(e.AtMs, e.Text)
	case core.EventRival, core.EventRefused:
		p.stories.Said(nowMs, "", e.Text)
	case core.EventDisk:
		if e.Bad {
			p.stories.Said(nowMs, "", fmt.Sprintf("disk %d: %s", e.Disk, e.Text))
		}
	case core.EventVolume: // the state tells which disks a volume goes on without
		if e.Bad && e.Owner != raid.EventDropped || e.Owner == raid.EventResumed {
			p.stories.Said(nowMs, fmt.Sprintf("e%d.%d", shelf, e.Slot), e.Text)
		}
	default:
	}
}

func (p *past) list(nowMs int64) []report.Story {
	p.mu.Lock()
	stories := p.stories.Clone() // the core may wait for the lock
	p.mu.Unlock()
	return stories.Stories(nowMs)
}
