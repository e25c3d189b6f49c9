package report

import (
	"fmt"
	"slices"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// MachineStatus is one machine with its nodes.
type MachineStatus struct {
	Name  string        `json:"name"`         // the one that an operator gave it, or else its host name
	ID    string        `json:"id,omitempty"` // as in NodeStatus.Machine
	Nodes []raid.NodeID `json:"nodes"`
	Stop  *StopStatus   `json:"stop,omitempty"` // whether all its nodes may stop together; nil: none is up
}

// MachineOf returns the machine of a node; nil if the status lists no machines.
func (s *Status) MachineOf(id raid.NodeID) *MachineStatus {
	for i := range s.Machines {
		if slices.Contains(s.Machines[i].Nodes, id) {
			return &s.Machines[i]
		}
	}
	return nil
}

// MachineWarning says why a machine should not be stopped now, and for how long; "" if it may.
func (s *Status) MachineWarning(m *MachineStatus) string { return s.warning("machine "+m.Name, m.Stop) }

func machineKey(m *MachineStatus) string { return fmt.Sprintf("machine-%d", m.Nodes[0]) }

// machines lists the machines, unless nothing is to be said of them: each has one node, and none
// has a name.
func (s *Status) machines(state *membership.State) {
	all := membership.Machines(state.Nodes)
	if !all.Shared() && !slices.ContainsFunc(state.Nodes, func(n membership.Node) bool { return n.Machine.Named }) {
		return
	}
	for i := range state.Nodes {
		if n := &state.Nodes[i]; all.Of(n.ID) == n.ID {
			s.Machines = append(s.Machines,
				MachineStatus{Name: all.Name(n.ID), ID: n.MachineID(), Nodes: all.With(n.ID)})
		}
	}
	for i, v := range state.Volumes {
		if v.Domain.SpansMachines() && !v.Separating {
			continue
		}
		if c := v.Concentration(state, membership.DomainMachine); c.Shards > 1 {
			s.Volumes[i].Crowded = &Crowded{Machine: all.Name(c.Node), Shards: c.Shards}
		}
	}
}

// Crowded names the machine with the most shards of one extent of a volume.
type Crowded struct {
	Machine string `json:"machine"`
	Shards  int    `json:"shards"` // 2 or more
}

// machineProblems reports as one problem what affects all nodes of a machine. The nodes' own
// problems become its effects.
func (s *Status) machineProblems() {
	for i := range s.Machines {
		m := &s.Machines[i]
		if len(m.Nodes) < 2 || s.Leader == 0 {
			continue
		}
		all := func(is func(*NodeStatus) bool) bool {
			return !slices.ContainsFunc(m.Nodes, func(id raid.NodeID) bool { return !is(s.Node(id)) })
		}
		switch {
		case all(func(x *NodeStatus) bool { return x.State == "down" }):
			s.add(machineKey(m), "start that machine, or repair its cluster network; its nodes start with it",
				"machine %s is down", m.Name).
				among("machines are down", m.Name)
			s.blame(machineKey(m), m, "")
		case all(func(x *NodeStatus) bool { return x.Draining && !x.Leaving && !x.Retiring }):
			undo := refusal.Command("drain", "--undo", "--machine", s.Node(m.Nodes[0]).Name)
			s.add(machineKey(m)+"-drain", undo+" when the work is done", "machine %s is draining", m.Name)
			s.blame(machineKey(m)+"-drain", m, "-drain")
		}
	}
}

// blame names the cause of one problem of each node of a machine.
func (s *Status) blame(cause string, m *MachineStatus, suffix string) {
	for _, id := range m.Nodes {
		if i := slices.IndexFunc(s.Problems, func(p Problem) bool { return p.Key == NodeKey(id)+suffix }); i >= 0 {
			s.Problems[i].Cause = cause
		}
	}
}

// startAdvice says how a node is started.
func (s *Status) startAdvice(x *NodeStatus) string {
	if m := s.MachineOf(x.ID); m != nil && len(m.Nodes) > 1 {
		return "on its machine: systemctl start clade, or for an additional node there: " +
			refusal.Shell("systemctl", "start", "clade@"+x.Name)
	}
	return "on that machine: systemctl start clade"
}

// machineNotices reports what the failure of one machine would stop, where the number of nodes
// hides that risk.
func (s *Status) machineNotices(state *membership.State) {
	if len(s.Machines) == 2 && len(s.Nodes) > 2 {
		s.choice("two-machines",
			"add a third machine, or a witness on one, which only votes and needs no disks: clade join --witness",
			"the nodes run on two machines: if one with half of the votes or more fails, no volume is served")
	}
	s.unnamedNotices(state)
	var stops, weaker, parting []*VolumeStatus
	for i, mv := range state.Volumes {
		switch v, parity := &s.Volumes[i], mv.Data.Layout.M; {
		case mv.Separating:
			parting = append(parting, v)
		case v.Crowded == nil || parity == 0 || mv.Domain == membership.DomainDisk:
		case v.Crowded.Shards > parity:
			stops = append(stops, v)
		default:
			weaker = append(weaker, v)
		}
	}
	if len(parting) > 0 {
		s.inform("parting",
			"nothing; if this lasts, the disks that could take them lack free space, or migrations are paused",
			"shards of %s have yet to be moved apart; until then, fewer machines or racks may fail", addresses(parting))
	}
	if all := slices.Concat(stops, weaker); len(s.Machines) == 1 && len(all) > 0 {
		s.choice("one-machine",
			"nothing, for a trial. If these are several machines, write a name of its own into config.toml on each, "+
				"as in machine = \"server1\", and restart the nodes. Otherwise add machines, then: "+
				refusal.Command("volume", "domain", all[0].Address, "machine"),
			"all %d nodes run on one machine: "+
				"parity protects %s against the failure of a disk or a node, not against that of the machine",
			len(s.Nodes), addresses(all))
		return
	}
	if len(stops) > 0 {
		s.choice("shards-on-one-machine", s.separationAdvice(state, stops),
			"the failure of one machine would stop %s: machine %s has %d shards of an extent of %s",
			addresses(stops), stops[0].Crowded.Machine, stops[0].Crowded.Shards, stops[0].Address)
	}
	if len(weaker) > 0 {
		s.choice("shards-share-machines", s.separationAdvice(state, weaker),
			"fewer machines than nodes may fail simultaneously for %s: machine %s has %d shards of an extent of %s",
			addresses(weaker), weaker[0].Crowded.Machine, weaker[0].Crowded.Shards, weaker[0].Address)
	}
}

// unnamedNotices finds an additional node that was not told the name of its machine. It counts as a
// separate machine, so it may get a second shard of an extent.
func (s *Status) unnamedNotices(state *membership.State) {
	for i := range state.Nodes {
		n := &state.Nodes[i]
		k := slices.IndexFunc(state.Nodes, func(o membership.Node) bool { return o.Machine.Named && o.Host == n.Host })
		if k >= 0 && n.Host != "" && n.Machine.Name != "" && !n.Machine.Named {
			o := &state.Nodes[k]
			do := fmt.Sprintf("if it is the same, write machine = %q into its config.toml, otherwise another name; "+
				"then restart it", o.Machine.Name)
			s.choice("unnamed-"+n.Name, do, "node %s has the host name of %s, but counts as another machine than %s",
				n.Name, o.Name, o.Machine.Name)
		}
	}
}

// separationAdvice says how volumes get their shards onto different machines.
func (s *Status) separationAdvice(state *membership.State, volumes []*VolumeStatus) string {
	var nodes []raid.NodeID
	for i := range state.Disks {
		nodes = append(nodes, state.Disks[i].Node)
	}
	v := volumes[0]
	do := "to move the shards apart while they are served: " +
		refusal.Command("volume", "domain", v.Address, "machine")
	if len(volumes) > 1 {
		do += ", and likewise for the others"
	}
	if has, needs := membership.DomainMachine.Count(state, nodes), state.Volume(v.ID).Data.Layout.Width(); has < needs {
		return fmt.Sprintf("layout %s needs disks on %d machines, there are %d: add machines; then, %s", v.Layout,
			needs, has, do)
	}
	return do
}

func addresses(volumes []*VolumeStatus) string {
	all, names := make([]string, len(volumes)), map[string]string{}
	for i, v := range volumes {
		all[i], names[v.Address] = v.Address, v.Name
	}
	return listVolumes(all, names)
}
