package lab

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core/report"
	"clade/membership/plan"
)

// With Spec.PerMachine several nodes play one machine: they share a network namespace with its interfaces and its address, and know each other by the
// machine's name. A fault of a cable hits them all.

// perMachineMax is the most nodes of a machine.
const perMachineMax = 8

// machineStep is the distance between the cluster ports of a machine's nodes, which leaves room for their admin ports.
const machineStep = 10

// members returns the nodes of a new lab, witnesses last. Each witness has a machine of its own.
func (s Spec) members() (out []Member) {
	for i := range s.Nodes + s.Witnesses {
		m := Member{Name: fmt.Sprintf("n%d", i+1), Witness: i >= s.Nodes, Host: i + 1, Rack: s.rackOf(i)}
		if s.PerMachine > 1 && !m.Witness {
			m.Machine, m.Nth = fmt.Sprintf("m%d", i/s.PerMachine+1), i%s.PerMachine
			m.Host -= m.Nth
		}
		out = append(out, m)
	}
	return out
}

// machines returns the number of machines with disks.
func (s Spec) machines() int {
	per := max(s.PerMachine, 1)
	return (s.Nodes + per - 1) / per
}

// Place returns the name of a node's machine, after which its namespace and its cables are named: its own if it is alone there.
func (n *Member) Place() string { return cmp.Or(n.Machine, n.Name) }

// Named returns the indexes of the nodes that a name stands for: that of a node, a machine or a
// rack, or AllNodes.
func Named(nodes []Member, name string) (out []int) {
	for i := range nodes {
		inRack := name != "" && nodes[i].Rack == name
		if name == AllNodes || nodes[i].Name == name || nodes[i].Place() == name || inRack {
			out = append(out, i)
		}
	}
	return out
}

// named is Named, with an error if there is none.
func named(nodes []Member, name string) ([]int, error) {
	if hit := Named(nodes, name); len(hit) > 0 {
		return hit, nil
	}
	var names []string
	for i := range nodes {
		names = append(names, nodes[i].Name)
		if nodes[i].Machine != "" && nodes[i].Nth == 0 {
			names = append(names, nodes[i].Machine)
		}
		if rack := nodes[i].Rack; rack != "" && !slices.Contains(names, "rack "+rack) {
			names = append(names, "rack "+rack)
		}
	}
	return nil, &UsageError{fmt.Errorf("the lab has no node %q: it has %s", name, strings.Join(names, ", "))}
}

// allVote reports whether all nodes vote that shall. One that has just joined does so a moment later: until then the cluster may not bear the loss of
// another. Of three or more racks or machines, none may have half of the votes.
func allVote(s *NodeStatus) bool {
	switch {
	case s.Voters == nil:
		return true
	case len(s.FormerVoters) > 0:
		return false
	case len(s.Racks) >= 3:
		return !slices.ContainsFunc(s.Racks, func(r report.RackStatus) bool { return 2*r.Votes >= len(s.Voters) })
	case len(s.Racks) == 2:
		return len(s.Voters) >= min(len(s.Nodes), 3)
	case len(s.Machines) < 3 || len(s.Machines) == len(s.Nodes):
		return len(s.Voters) == min(len(s.Nodes), plan.DefaultMaxVoters)
	}
	return !slices.ContainsFunc(s.Machines, func(m report.MachineStatus) bool {
		votes := 0
		for _, id := range m.Nodes {
			if slices.Contains(s.Voters, id) {
				votes++
			}
		}
		return 2*votes >= len(s.Voters)
	})
}
