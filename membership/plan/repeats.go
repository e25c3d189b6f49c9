package plan

import (
	"cmp"
	"maps"

	"clade/membership"
	"clade/membership/consensus"
)

// made is a recent decision.
type made struct {
	atNs      int64
	awaitsLog bool   // see oncePerEpoch
	logEnd    uint64 // the last index of the Raft log at the following pass; 0: there was none yet
}

// once reports whether a decision was not made in the last proposeAgainNs, and remembers it.
func (p *Planner) once(nowNs int64, key string) bool {
	if p.made[key] != nil {
		return false
	}
	p.made[key] = &made{atNs: nowNs}
	return true
}

// oncePerEpoch is once for a change of a volume's owner, which is also not repeated while it may be
// waiting in the Raft log. Such changes come in hundreds, so repeats would keep a slow log from
// ever catching up.
func (p *Planner) oncePerEpoch(nowNs int64, kind string, v *membership.Volume) bool {
	key := epochKey(kind, v)
	first := p.once(nowNs, key)
	p.made[key].awaitsLog = true
	return first
}

func epochKey(kind string, v *membership.Volume) string { return keyOf(kind, v.ID(), v.Data.Epoch) }

// forgetDecisions forgets the decisions that may be repeated.
func (p *Planner) forgetDecisions(log *consensus.View, nowNs int64) {
	maps.DeleteFunc(p.made, func(_ string, m *made) bool {
		m.logEnd = cmp.Or(m.logEnd, log.Last)
		return nowNs-m.atNs >= proposeAgainNs && (!m.awaitsLog || log.Applied >= min(m.logEnd, log.Last))
	})
}
