package plan

import (
	"maps"

	"clade/membership"
)

// Drains and rebalancing hand volumes off in waves. A wave begins when the previous one has ended,
// and no more urgent rule applies. Raft and the journals batch the work of a wave, so it takes
// little longer than one handoff.
const (
	waveVolumes = 64
	waveInUse   = 16 // their hosts pause during the handoff, and the pause grows with the wave
	// takeoverVolumes bounds the takeovers in progress, because each turn of a node visits all of
	// them. Volumes in use wait only for those that have not applied yet.
	takeoverVolumes = 256
	// takeoverPatienceNs keeps takeovers that wait for disks from delaying the others for long.
	takeoverPatienceNs = 500e6
	// headStartNs is how long a large cluster's idle volumes wait for each takeover of a volume in
	// use. Its activation and first requests take 3 ms on a slow CPU.
	headStartNs = 4e6
	// rescanPerVolumeNs spaces the scans of a rule that has found no volume to move. Thousands may
	// wait indefinitely for their NVMe hosts to connect, and checking each takes 1.5 µs.
	rescanPerVolumeNs = 150e3
)

// wave is the last wave of rebalancing. Until it has applied, the counts still show the imbalance.
type wave struct {
	last *membership.Volume // as it was when its handoff was proposed
	atNs int64
}

// pending reports whether the wave may still apply. Raft keeps the order of its proposals.
func (w wave) pending(s *membership.State, nowNs int64) bool {
	if w.last == nil || nowNs-w.atNs >= handoffHoldMinNs {
		return false
	}
	v := s.Volume(w.last.ID())
	return v != nil && v.Data.Epoch == w.last.Data.Epoch
}

// handOffSome applies a rule to its volumes until one, or a whole wave, is handed off. The results
// are those of handOff.
func (p *Planner) handOffSome(cause handoffRule, volumes []*membership.Volume, s *membership.State, h *Health,
	nowNs int64) (out []Decision, wanted bool) {
	owned, inUse := p.census.owned, 0
	if len(volumes) == 0 {
		return nil, false
	}
	if cause.evens { // in any other order, one node could get all the volumes that are in use
		owned = p.census.served
	} else if cause.waves { // a stopping node may not wait for the last wave
		volumes = h.inUseFirst(volumes)
	}
	owned = maps.Clone(owned)
	for _, v := range volumes {
		used := h.inUse(v)
		if used && inUse >= waveInUse {
			continue
		}
		move, wanted := p.handOff(cause, s, h, v, owned, nowNs)
		if !wanted {
			continue
		}
		out, inUse = append(out, move...), inUse+boolRank(used)
		if cause.evens && move != nil {
			p.balancing = wave{v, nowNs}
		}
		if move == nil || !cause.waves || len(out) == waveVolumes {
			return out, true
		}
	}
	return out, len(out) > 0
}

func (h *Health) inUse(v *membership.Volume) bool {
	for i := range h.Nodes {
		if len(h.Nodes[i].Controllers[v.ID()]) > 0 {
			return true
		}
	}
	return h.InUse != nil && h.InUse(v.ID())
}

// inUseFirst returns the volumes that hosts have open, followed by the others.
func (h *Health) inUseFirst(volumes []*membership.Volume) []*membership.Volume {
	var used, idle []*membership.Volume
	for _, v := range volumes {
		if h.inUse(v) {
			used = append(used, v)
		} else {
			idle = append(idle, v)
		}
	}
	return append(used, idle...)
}
