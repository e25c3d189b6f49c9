package report

import (
	"fmt"

	"clade/membership"
)

// roomsCutKey is the key of the problem that the two rooms do not reach each other.
const roomsCutKey = "racks-cut"

// roomsProblem reports a cut between the rooms, as the cause of the broken connections.
func (r rackReport) roomsProblem() {
	other := membership.RoomsOf(r.state).Opposite(r.state.Rooms.Winner)
	if other == nil {
		return
	}
	winner, _ := r.out.Racks.Find(r.state.Rooms.Winner) // rooms are named racks
	loser, _ := r.out.Racks.Find(other.Name)
	across := map[string]bool{}
	for _, a := range winner.Nodes {
		for _, b := range loser.Nodes {
			across[apartKey(min(a, b), max(a, b))] = true
		}
	}
	cut := false
	for i := range r.out.Problems {
		if p := &r.out.Problems[i]; across[p.Key] || across[p.Cause] {
			p.Cause = roomsCutKey
			cut = true
		}
	}
	if !cut { // the winner stays recorded for a moment after a cut has ended
		return
	}
	served := 0
	for i := range r.out.Volumes {
		if v := &r.out.Volumes[i]; v.Served() && r.out.Racks.Of(v.Owner) == winner {
			served++
		}
	}
	r.out.add(roomsCutKey,
		fmt.Sprintf("repair the cluster network between the racks. Keep rack %s running until rack %s is resynced",
			winner.Name, loser.Name),
		"racks %s and %s do not reach each other: rack %s continues, and serves %d of %d volumes",
		winner.Name, loser.Name, winner.Name, served, len(r.out.Volumes))
}
