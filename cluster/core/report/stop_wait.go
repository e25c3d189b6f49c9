package report

import (
	"fmt"
	"slices"

	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// StopQuorumNs is how long a node that waits to stop keeps waiting without a connected majority.
const StopQuorumNs = 10e9

// stopTermNs is how long a node that is not needed waits for a lease term, which may be imminent.
const stopTermNs = 5e9

// StopView is the input of StopWait.Step.
type StopView struct {
	View      *View
	Term      raid.Term              // of this process; 0: none
	Permitted bool                   // the cluster has recorded that this process stops
	InUse     map[raid.VolumeID]bool // by hosts, directly or through a clone
}

// StopWait decides when a node that was told to stop may do so (A.8).
type StopWait struct {
	// Shutdown says that the machine is shutting down. The node then also waits for volumes that
	// can never be served without it, because their hosts may be shutting down too.
	Shutdown bool

	quorumNs int64 // when a majority was last connected
	spareNs  int64 // since when the node has seemed not to be needed; 0: it is needed
}

// StopStep is the result of StopWait.Step.
type StopStep struct {
	Done    bool                 // the node stops now
	Waits   string               // why it is needed, if it is
	Propose *membership.NodeStop // may be nil
}

// Step judges the cluster. The caller repeats it until it is done. It is as slow as Judge.
func (x *StopWait) Step(input *StopView) StopStep {
	w := input.View
	s := w.State
	connected := func(id raid.NodeID) bool { return id == w.Self || w.alive(id) || slices.Contains(w.Connected, id) }
	if x.quorumNs == 0 || s.Voters.Majority(connected) {
		x.quorumNs = w.NowNs
	}
	row := s.Node(w.Self)
	useless := row == nil || len(input.InUse) == 0 || w.NowNs-x.quorumNs >= StopQuorumNs
	if input.Permitted || useless || w.Log.Outdated {
		return StopStep{Done: true}
	}
	request := membership.StopRequest{Term: input.Term, Waits: x.reason(input)}
	step := StopStep{Waits: request.Waits}
	if step.Waits != "" {
		x.spareNs = 0
	} else if !x.confirmed(w) {
		return step
	}
	if input.Term == 0 { // it can get no permission, but no node counts on it until it has a term
		step.Done = step.Waits == "" && w.NowNs-x.spareNs >= stopTermNs
	} else if row.Stop != request {
		step.Propose = &membership.NodeStop{Node: w.Self, StopRequest: request, Basis: membership.StopBasis(s)}
	}
	return step
}

// confirmed reports whether the nodes that count as up have been heard since this one seemed not
// to be needed. A node that has just died still counts as up for a moment.
func (x *StopWait) confirmed(w *View) bool {
	if x.spareNs == 0 {
		x.spareNs = w.NowNs
	}
	return !slices.ContainsFunc(w.Heard, func(h Heard) bool {
		return h.Node != w.Self && w.alive(h.Node) && h.AtNs <= x.spareNs
	})
}

// reason says which volumes in use need this node, and until when. It returns "" if none does.
func (x *StopWait) reason(input *StopView) string {
	w := input.View
	status := Judge(w)
	s := w.standing(status)
	self := []raid.NodeID{w.Self}
	with, without := s.remaining(nil), s.remaining(self)
	own := w.State.DisksOf(w.Self)
	var needy []string
	temporary := true
	for i, row := range w.State.Volumes {
		v := &s.volumes[i]
		if !input.InUse[row.ID()] || v.servedBy(without, self) {
			continue
		}
		// A volume that is down may be back in a moment, unless this node has no part in that.
		involved := v.servedBy(with, nil) || len(without) == 0 || len(v.all.And(own)) > 0 || row.Data.Owner == w.Self
		tolerant := v.toleratesLossOf(w.State, w.Self)
		if involved && (tolerant || x.Shutdown) {
			needy = append(needy, v.address)
			temporary = temporary && tolerant
		}
	}
	if len(needy) == 0 {
		return ""
	}
	text := "the hosts of " + status.outageText(&StopStatus{Volumes: needy}) + " have disconnected"
	if temporary {
		text += ", or " + s.waitFor(func(id raid.NodeID) bool { return id != w.Self })
	}
	return fmt.Sprintf("until %.*s", membership.MaxStopReasonBytes/2, text)
}

// toleratesLossOf reports whether the volume is served without a node when all others work.
func (v *volumeStanding) toleratesLossOf(s *membership.State, id raid.NodeID) bool {
	equipped := func(n membership.Node) bool { return n.ID != id && plan.Offered(&n, n.SANPaths > 0).Serves(v.needs) }
	return s.Voters.Majority(func(voter raid.NodeID) bool { return voter != id }) &&
		v.keeps(v.all, []raid.NodeID{id}) && slices.ContainsFunc(s.Nodes, equipped)
}

// stopWaitProblems reports the nodes that wait before they stop.
func (w *View) stopWaitProblems(out *Status) {
	for i := range w.State.Nodes {
		if n := &w.State.Nodes[i]; n.StopWaits() != "" && w.Up(n.ID) {
			out.add(NodeKey(n.ID)+"-stop", "wait: it stops at the latest when its --stop-wait has passed. "+
				"To stop it now, which stalls those hosts, send it SIGINT: systemctl kill -s INT clade",
				"node %s was told to stop, but keeps serving %s", n.Name, n.StopWaits())
		}
	}
}
