package report

import (
	"fmt"
	"slices"
	"strings"

	"clade/cluster/refusal"
	"clade/membership"
)

// RefusedKey is the key of the problem that this node was removed, or is not admitted.
const RefusedKey = "refused"

// admissionProblems reports why this node is not a working member.
func (w *View) admissionProblems(out *Status) {
	if w.Log.Hangs {
		out.add("log", "free up space on the file system of its data directory, or repair it; the node then resumes "+
			"automatically", "this node cannot write its Raft log, so it neither votes nor serves volumes").urgent()
	}
	if p := w.Refused; p != nil {
		out.add(p.Key, p.Do, "%s", p.What).urgent()
	}
}

// nodeProblems reports a missing quorum and missing nodes.
func (w *View) nodeProblems(out *Status) {
	moved := out.Leader == 0 && w.leaderProblems(out)
	if count := membership.AwaitedNodes(w.State); count > 0 {
		out.add("awaited-nodes", "start all machines that --peers lists; their logs say what they wait for",
			"the cluster still waits for %d of its machines, so volumes have no default layout", count).after(RebootNs)
	}
	out.quorumNotices()
	out.addressProblems()
	refused := w.Refused != nil
	for i := range out.Nodes {
		x := &out.Nodes[i]
		before := len(out.Problems)
		switch {
		case x.State == "up":
		case w.replaced(x):
			out.add(nodeKey(x), "nothing: it is removed as soon as its successor runs and votes",
				"node %s was replaced, and has yet to leave the cluster", x.Name).after(RebootNs)
		case x.ID != out.Self && moved:
			out.add(nodeKey(x), "start it, unless it runs at another address", "node %s does not answer at %s", x.Name,
				x.Addr)
		case x.ID != out.Self && w.heardOnSAN(x):
			out.add(nodeKey(x), clusterNetworkAdvice, "node %s is cut off from the cluster network; it still runs, "+
				"and is heard on the SAN", x.Name).among("nodes are cut off from the cluster network", x.Name).
				Briefly("node " + x.Name + " is cut off from the cluster network").stage(stageCutOff)
		case x.ID != out.Self && w.lagging(x):
			out.add(nodeKey(x), "see what else uses its CPUs (top), and look for packet loss on its cluster network",
				"node %s is down: it is connected, but responds too slowly", x.Name).
				among("nodes are connected, but respond too slowly", x.Name).stage(stageLagging)
		case x.ID != out.Self && x.State == "booting":
			out.add(nodeKey(x), "nothing: it is admitted as soon as a majority of the voters answers",
				"node %s runs, but is not admitted to the cluster yet", x.Name)
		case x.ID != out.Self && out.Leader != 0 && holdsNoData(out, x):
			out.add(nodeKey(x), out.startAdvice(x), "node %s is %s; no volume has data on it", x.Name, x.State).
				among("empty nodes are down", x.Name).
				OrIf("it is lost permanently: " + refusal.Command("node", "remove", x.Name))
		case x.ID != out.Self && out.Leader != 0:
			state := x.State
			if x.Draining && !w.State.Node(x.ID).DrainedToStop() {
				state += ", and was drained for maintenance"
			}
			out.add(nodeKey(x), out.startAdvice(x), "node %s is %s", x.Name, state).among("nodes are down", x.Name).
				OrIf("it is running, check its cluster network",
					"it is lost permanently, "+out.replacementAdvice(x))
		case x.ID != out.Self:
			out.add(nodeKey(x), out.startAdvice(x), "node %s is %s", x.Name, x.State).among("nodes are down", x.Name)
		case !refused: // this node itself: it runs, since it answers
			out.add(nodeKey(x), "nothing: it is admitted as soon as a majority of the voters answers", "node %s is %s",
				x.Name, x.State)
		}
		if len(out.Problems) > before && out.Problems[before].Stage == 0 {
			out.Problems[before].stage(stageUnusable)
		}
	}
}

// replaced reports whether a node is only the placeholder that holds a vote for its successor.
func (w *View) replaced(x *NodeStatus) bool {
	row := w.State.Node(x.ID)
	return row != nil && row.Successor != 0
}

// addressProblems reports running nodes with the same address. One of them has taken it while the
// other was down, and no node can connect to that one.
func (s *Status) addressProblems() {
	users := map[string]string{}
	for i := range s.Nodes {
		x := &s.Nodes[i]
		if x.State != "up" || x.Addr == "" {
			continue
		}
		if other, used := users[x.Addr]; used {
			s.add(nodeKey(x)+"-address", "correct advertise in config.toml of one of them, and restart that node",
				"nodes %s and %s both advertise the cluster address %s", other, x.Name, x.Addr)
		}
		users[x.Addr] = x.Name
	}
}

// leaderProblems reports why there is no leader, and whether this node's new address may be why.
func (w *View) leaderProblems(out *Status) (moved bool) {
	if len(out.Nodes) == 0 {
		out.add("quorum", "wait; if this lasts, check that a majority of the other nodes is up and can reach this one",
			"this node has joined, but has not received the cluster metadata yet").urgent()
		return false
	}
	there := w.countAnswering(out.Nodes)
	if w.majorityAnswers(out.Nodes) {
		w.electionProblem(out, there)
		return false
	}
	row := w.State.Node(w.Self)
	moved = there == 1 && len(out.Nodes) > 1 && row != nil && row.Addr != w.Addr
	start := "start more nodes; on each: systemctl start clade"
	if moved {
		start = "check that this node reaches the others"
	}
	if w.SAN.HearsQuorum && !moved {
		w.cutOffProblem(out)
		return false
	}
	self, running := out.Node(out.Self), w.cutOffNodes(out)
	alone := there == 1 && self != nil
	// Its own cables may be the cause, unless a working SAN is silent: then the others are off.
	blind := alone && w.othersMayHaveQuorum(out) && len(out.Nodes) > 2 && (len(running) > 0 || !sanWorks(self.Paths))
	meanwhile, ifAlone := "; until then no volume is served, and hosts keep trying", ""
	if blind {
		meanwhile = ""
		ifAlone = "only " + self.Name + " is cut off, the others still serve the volumes: check its cluster cable"
	}
	var p *Problem
	if len(running) > 0 && !moved {
		p = out.add("quorum", clusterNetworkAdvice+meanwhile, "no quorum: the cluster network has failed; "+
			"%d of %d nodes can be heard there, but the SAN also carries frames from %s", there, len(out.Nodes),
			nodeNames(running)).urgent().Briefly("no quorum: the cluster network has failed").OrIf(ifAlone)
	} else {
		p = out.add("quorum", start+". A majority of the voters must be up"+meanwhile,
			"no quorum: %d of %d nodes can be heard", there, len(out.Nodes)).urgent().stage(stageUnusable)
		if blind {
			p.Briefly("no quorum: node " + self.Name + " hears no other node")
		}
		switch {
		case len(running) > 0:
		case alone && len(self.Paths) > 0 && !sanWorks(self.Paths):
			// Its own cables are the likely cause. A recovery would fork a working cluster.
			p.OrIf(ifAlone)
		default:
			p.OrIf("they are running, check the cluster network",
				"the data directories of a majority are lost permanently, stop all nodes, then: clade recover")
		}
	}
	if blind {
		p.risking("no volume is served, unless only " + self.Name + " is cut off").blind = true
	}
	if moved {
		out.add("moved", "if the other nodes have new addresses, too, "+
			"add these to config.toml of each node, then restart it: "+peersLine(out),
			"the address of this node has changed from %s to %s, and no other node answers at its previous address",
			row.Addr, w.Addr).urgent()
	}
	return moved
}

// countAnswering counts the nodes that answer while there is no leader. Nodes that have just
// started send no heartbeats, as they have no term yet, but they are connected.
func (w *View) countAnswering(nodes []NodeStatus) int {
	count := 0
	for i := range nodes {
		x := &nodes[i]
		if x.State == "down" && slices.Contains(w.Connected, x.ID) {
			x.State = "booting"
		}
		if x.State != "down" {
			count++
		}
	}
	return count
}

// peersLine returns the line that config.toml needs when all nodes have moved. The operator fills
// in their hosts.
func peersLine(s *Status) string {
	var addrs []string
	for _, x := range s.Nodes {
		if x.ID != s.Self && x.Addr != "" {
			port := x.Addr[strings.LastIndexByte(x.Addr, ':')+1:]
			addrs = append(addrs, fmt.Sprintf("%q", "NEW-HOST-OF-"+x.Name+":"+port))
		}
	}
	return "peers = [" + strings.Join(addrs, ", ") + "]"
}

// quorumNotices reports a quorum that tolerates no loss; only another node helps.
func (s *Status) quorumNotices() {
	if len(s.Nodes) == 2 {
		s.choice("two-nodes", "add a third node, or a witness, which only votes and needs no disks: "+
			"clade join --witness",
			"of two nodes both must be up: if either fails, no volume is served")
	}
}

func nodeKey(x *NodeStatus) string { return NodeKey(x.ID) }

func (w *View) drainProblems(out *Status) {
	for i := range out.Nodes {
		out.drainProblem(&out.Nodes[i])
	}
}

// drainProblem reports a node that is draining or leaving. One that is leaving cannot be called
// back.
func (s *Status) drainProblem(x *NodeStatus) {
	key := nodeKey(x) + "-drain"
	switch {
	case x.State != "up" || !x.Draining:
	case x.Retiring && (!x.Leaving || x.Owns == 0): // it is among the moves
	case x.Leaving && x.Owns > 0:
		s.add(key, "if this lasts, no other node can take them: "+
			"start one that has a SAN interface or NVMe/TCP paths from their hosts, "+
			"or undo another drain: clade drain NODE --undo",
			"node %s is leaving, and still serves %d volumes", x.Name, x.Owns).after(RebootNs)
	case x.Leaving:
		s.add(key, "nothing: it is removed as soon as the voters agree", "node %s is leaving", x.Name).after(RebootNs)
	default:
		s.add(key, refusal.Command("drain", "--undo", x.Name)+" when the work is done",
			"node %s is draining", x.Name).quiet(QuietChoice)
	}
}
