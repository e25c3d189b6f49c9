package report

import (
	"fmt"
	"slices"

	"clade/raid"
)

const slowLogAdvice = "look for other users of the disks that hold the data directories (iostat -x), " +
	"raise the limits of these disks, or move the directories to faster ones"

// majorityAnswers reports whether enough voters are there to elect a leader.
func (w *View) majorityAnswers(nodes []NodeStatus) bool {
	return w.State.Voters.Majority(func(id raid.NodeID) bool {
		return slices.ContainsFunc(nodes, func(x NodeStatus) bool { return x.ID == id && x.State != "down" })
	})
}

// electionProblem reports a majority without a leader. Programs know any lack of a leader by the
// key "quorum".
func (w *View) electionProblem(out *Status, answering int) {
	what := fmt.Sprintf("no leader yet: %d of %d nodes can be heard, and are electing one", answering, len(out.Nodes))
	var times []string
	for i := range out.Nodes {
		if x := &out.Nodes[i]; x.LogWriteNs > 0 {
			times = append(times, latencyText(x.LogWriteNs)+" on "+x.Name)
		}
	}
	if len(times) > 0 {
		what += "; a write to the Raft log takes " + enumerate(times)
	}
	out.add("quorum", "wait: an election needs several writes to the Raft log on each node", "%s", what).urgent().
		OrIf("these are slow, "+slowLogAdvice, "they are fast, look for packet loss between the nodes")
}

// logWrites fills in how long the nodes' Raft logs take, and reports the slow ones.
func (w *View) logWrites(out *Status) {
	var slow []string
	for i := range out.Nodes {
		x := &out.Nodes[i]
		log := w.Log.LogTimes // this node sends no heartbeats while it has no term
		if x.ID != w.Self {
			if !w.alive(x.ID) || w.heard(x.ID).Load == nil {
				continue
			}
			log = w.heard(x.ID).Load.Log
		}
		x.LogWriteNs = log.LastNs
		if log.Slow() {
			slow = append(slow, latencyText(log.LeastNs)+" on "+x.Name)
		}
	}
	if len(slow) > 0 && out.Leader != 0 {
		p := out.notice("slow-logs", slowLogAdvice,
			"slow system disks delay failovers and commands: a write to the Raft log takes %s", enumerate(slow)).
			after(hourNs)
		out.Bottlenecks = append(out.Bottlenecks, Bottleneck{Resource: ResourceLog, What: p.What})
	}
}
