package plan

import (
	"maps"

	"clade/membership"
	"clade/raid"
)

// census summarizes the volumes of one applied state. The leader plans 50 times a second in the
// loop that serves hosts, so it scans the volumes only when the state has changed.
type census struct {
	state   *membership.State
	applied uint64

	owned    map[raid.NodeID]int  // volumes by live owner
	served   map[raid.NodeID]int  // those that are active, by Volume.BalancedAs
	onSAN    map[raid.NodeID]int  // those of the owned volumes that need the SAN
	overNVMe []*membership.Volume // the volumes with NVMe attachments
	// unsettled lists the volumes that lack an owner, are not active yet, or are being handed off.
	unsettled []*membership.Volume
}

// takeCensus updates the census, and forgets what is no longer needed about each volume.
func (p *Planner) takeCensus(s *membership.State, nowNs int64) {
	if p.census.state == s && p.census.applied == s.Applied {
		return
	}
	c := census{state: s, applied: s.Applied, owned: map[raid.NodeID]int{}, served: map[raid.NodeID]int{},
		onSAN: map[raid.NodeID]int{}}
	configured := configuredIn(s)
	for _, v := range s.Volumes {
		lives := s.OwnerLives(v.Data)
		if lives {
			c.owned[v.Data.Owner]++
		}
		if lives && configured.neededBy(v)&AoE != 0 {
			c.onSAN[v.Data.Owner]++
			p.changes.note(v.Data, nowNs)
		}
		if configured&NVMe != 0 && v.Access.UsesNVMe() {
			c.overNVMe = append(c.overNVMe, v)
		}
		if lives && v.Data.Active {
			c.served[v.BalancedAs()]++
			delete(p.tries, v.ID())
		}
		if !v.Resting() && (!lives || !v.Data.Active || v.Handoff != 0) {
			c.unsettled = append(c.unsettled, v)
		}
	}
	p.census = c
	maps.DeleteFunc(p.staleSinceNs, func(id raid.VolumeID, _ int64) bool {
		return s.Volume(id) == nil || !hasStaleDisk(s.Volume(id))
	})
	forgetDeleted(s, p.holds)
	forgetDeleted(s, p.changes)
	forgetDeleted(s, p.tries)
	forgetDeleted(s, p.unreached)
	for _, d := range []doubts{p.doubts, p.cutOff, p.guesses} {
		forgetDeleted(s, d)
	}
}

func forgetDeleted[M ~map[raid.VolumeID]T, T any](s *membership.State, byVolume M) {
	maps.DeleteFunc(byVolume, func(id raid.VolumeID, _ T) bool { return s.Volume(id) == nil })
}
