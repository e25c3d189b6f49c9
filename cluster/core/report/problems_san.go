package report

import (
	"fmt"
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
)

// sanProblems reports what is wrong on the SAN.
func (w *View) sanProblems(out *Status) {
	w.Conflicts.problems(w.State, out)
	w.otherProblems(out)
	w.hostProblems(out)
	paths := 0
	for i := range out.Nodes {
		if x := &out.Nodes[i]; x.State == "up" {
			out.pathProblems(x, w.State.Addresses())
			paths = max(paths, len(x.Paths))
		}
	}
	w.markDeadSAN(out)
	for p := range paths {
		w.hearingProblems(out, p)
		out.sizeProblems(p)
	}
}

// hasCarrier reports whether a running node is connected to any SAN path.
func hasCarrier(x NodeStatus) bool {
	return x.State == "up" && slices.ContainsFunc(x.Paths, func(p wire.PathReport) bool { return p.Carrier })
}

// DeadSANKey is the key of the problem that no node has a SAN path left.
const DeadSANKey = "san-down"

// markDeadSAN reports a SAN that no node can use, as the one cause of the problems of all paths. It
// marks the volumes that only AoE hosts use. These keep their owners and disks, so their health
// stays.
func (w *View) markDeadSAN(out *Status) {
	needsSAN := func(v *membership.Volume) bool { return plan.Needed(w.State, v)&plan.AoE != 0 }
	if out.Leader == 0 || slices.ContainsFunc(out.Nodes, hasCarrier) ||
		!slices.ContainsFunc(w.State.Volumes, needsSAN) {
		return
	}
	for i := range out.Volumes {
		if v := &out.Volumes[i]; v.Served() && plan.Needed(w.State, w.State.Volumes[i]) == plan.AoE {
			v.Condition = Unreachable
		}
	}
	if deadPathKey(out.Problems) == "" {
		return
	}
	do := "correct the SAN interfaces"
	for i := range out.Problems {
		p := &out.Problems[i]
		if !p.deadPath {
			continue
		}
		p.Cause, p.deadPath = DeadSANKey, false
		if p.Do == cableAdvice || p.Do == cablesAdvice {
			do = "check the SAN's switch, then the cables"
		} else {
			p.fallback = p.Do
		}
	}
	out.add(DeadSANKey, do, "no node has a working SAN path, so %s", sanOutage).
		Briefly("no node has a working SAN path").urgent().risking(sanOutage).deadPath = true
}

const (
	cableAdvice  = "check its cable or switch port"
	sanOutage    = "AoE hosts cannot reach any volume"
	cablesAdvice = "check its network cards, cables and switch ports"
)

// carrierProblem reports a SAN path without a carrier. The loss of a node's last path is worse than
// that of its first.
func (s *Status) carrierProblem(x *NodeStatus, path int) {
	p := s.add(PathKey(x.ID, path), cableAdvice, "node %s has no carrier on SAN path %d", x.Name, path).
		among(fmt.Sprintf("nodes have no carrier on SAN path %d", path), x.Name)
	p.deadPath = true
	if sanWorks(x.Paths) {
		p.risking("hosts have one path less")
		return
	}
	p.risking("AoE hosts cannot reach it").stage(1)
	if len(x.Paths) > 1 {
		p.Briefly("node " + x.Name + " has no working SAN path left").Do = cablesAdvice
	}
}

// interfaceProblem reports a SAN path that is down because of its interface, not its cable.
func (s *Status) interfaceProblem(x *NodeStatus, p int) {
	name := x.Paths[p].Interface
	what, do := "cannot be opened", "see the node's log: journalctl -u clade"
	switch x.Paths[p].Fault {
	case wire.InterfaceMissing:
		what = "does not exist"
		do = "find its name with ip link, correct san in the node's config.toml, and restart the node. " +
			"A MAC address in san survives the renaming of an interface"
	case wire.InterfaceDisabled:
		what, do = "is administratively down", "on the node: "+refusal.Shell("ip", "link", "set", name, "up")
	}
	cause := fmt.Sprintf("%d: the interface %s %s", p, name, what)
	problem := s.add(PathKey(x.ID, p), do, "node %s cannot use SAN path %s", x.Name, cause).
		among("nodes cannot use SAN path "+cause, x.Name)
	problem.deadPath = true
	if !sanWorks(x.Paths) {
		problem.stage(1)
	}
}

// pathProblems reports the SAN paths of a node that carry no volume, or not every one.
func (s *Status) pathProblems(x *NodeStatus, addresses membership.Addresses) {
	for p := range x.Paths {
		path := &x.Paths[p]
		switch {
		case !path.Carrier && path.Fault != "":
			s.interfaceProblem(x, p)
		case !path.Carrier:
			s.carrierProblem(x, p)
		case !path.MTUOK:
			s.add(fmt.Sprintf("%s-mtu-%d", nodeKey(x), p),
				fmt.Sprintf("raise the MTU of the interface to %d", aoe.MTUFor(s.SectorCount)),
				"node %s cannot serve volumes: the MTU of SAN path %d is too small for frames with %d sectors", x.Name,
				p, s.SectorCount)
		}
		for _, u := range path.Unreached {
			slot, _ := addresses.SlotOf(u.MAC)
			at := addresses.Text(slot)
			say := s.add
			if u.Age > unreachedNs { // the volume has moved, so it is unknown whether this is still so
				say = s.notice
			}
			say(fmt.Sprintf("%s-mac-%s", nodeKey(x), u.MAC),
				"let its switch port accept more MAC addresses (port security, MAC filters); then: "+
					refusal.Command("handoff", at, x.Name),
				"node %s does not receive frames to %s, a MAC of volume %s, on SAN path %d, but receives others",
				x.Name, u.MAC, at, p).
				among(fmt.Sprintf("volumes have MACs whose frames do not reach node %s on SAN path %d, "+
					"though others do", x.Name, p), at)
		}
		if path.Promiscuous {
			s.inform(fmt.Sprintf("%s-promiscuous-%d", nodeKey(x), p),
				"nothing; if its CPUs are busy, use another network card, or volumes with fewer MACs",
				"node %s: the interface of SAN path %d dropped frames to volumes, "+
					"so it receives all frames now (promiscuous mode). "+
					"Its card may have a small or slow MAC filter", x.Name, p)
		}
	}
}

const (
	unheardNs     = int64(3e9) // a node that hears no other for this long has lost the SAN
	unheardBootNs = int64(2e9) // a node has just started
	unreachedNs   = int64(10e9)
)

// onPath returns the nodes that should hear each other on a SAN path.
func (w *View) onPath(out *Status, path int) (all []*NodeStatus) {
	for i := range out.Nodes {
		x := &out.Nodes[i]
		h := w.heard(x.ID)
		hasCarrier := x.State == "up" && path < len(x.Paths) && x.Paths[path].Carrier
		if hasCarrier && h != nil && w.NowNs-h.TermNs > unheardBootNs {
			all = append(all, x)
		}
	}
	return all
}

// hearingProblems reports nodes whose interface does not reach the SAN: initiators get no answer
// there, and no volume stays with them.
func (w *View) hearingProblems(out *Status, path int) {
	all := w.onPath(out, path)
	apart := slices.ContainsFunc(all,
		func(x *NodeStatus) bool { return !w.State.Node(x.ID).Beside(w.State.Node(all[0].ID)) })
	if !apart && !slices.ContainsFunc(all,
		func(x *NodeStatus) bool { return x.Paths[path].BeaconAge >= 0 && x.Paths[path].BeaconAge <= unheardNs }) {
		return // the nodes of one machine, which never hear each other through an interface that they share
	}
	deaf := slices.DeleteFunc(slices.Clone(all), func(x *NodeStatus) bool {
		age := x.Paths[path].BeaconAge
		return age >= 0 && age <= unheardNs
	})
	const do = "check that san in its config.toml names the interface to the SAN (ip -br link), " +
		"then its cable and the VLAN of its switch port"
	if len(all) > 1 && len(deaf) == len(all) {
		out.add(fmt.Sprintf("san-apart-%d", path), "on each node, "+do,
			"%s receive no frames from each other on SAN path %d", nodeNames(all), path)
		return
	}
	w.splitProblem(out, all, path)
	w.lossProblem(out, all, path)
	for _, x := range all {
		switch {
		case len(all) < 2:
		case slices.Contains(deaf, x):
			out.add(fmt.Sprintf("%s-deaf-%d", nodeKey(x), path), do,
				"node %s receives no frames from other nodes on SAN path %d", x.Name, path)
		case w.unheard(x, all, path):
			out.add(fmt.Sprintf("%s-mute-%d", nodeKey(x), path),
				"check its cable, its network card and its switch port",
				"no other node receives frames from node %s on SAN path %d", x.Name, path)
		}
	}
}

// unheard reports whether no other node hears a node's beacons.
func (w *View) unheard(x *NodeStatus, all []*NodeStatus, path int) bool {
	return !slices.ContainsFunc(all, func(y *NodeStatus) bool {
		return y != x && w.hears(y, x, path)
	})
}

// sizeProblems reports paths where small frames pass and larger ones are lost: discovery works
// there, and each write hangs.
func (s *Status) sizeProblems(path int) {
	var narrow, some []*NodeStatus
	wide := false
	for i := range s.Nodes {
		if x := &s.Nodes[i]; x.State == "up" && path < len(x.Paths) {
			p := &x.Paths[path]
			wide = wide || p.Full > 0 || p.Clients > 0
			switch {
			case p.SmallOnly > 0 && p.Full == 0 && p.Clients <= 0:
				narrow = append(narrow, x)
			case p.SmallOnly > 0:
				some = append(some, x)
			}
		}
	}
	do := fmt.Sprintf("set the MTU of %%s to at least %d", aoe.MTUFor(s.SectorCount))
	switch {
	case len(narrow) > 0 && wide:
		for _, x := range narrow {
			s.add(fmt.Sprintf("%s-size-%d", nodeKey(x), path),
				fmt.Sprintf(do, "its switch port, and of all switches on the way,"),
				"node %s loses large frames on SAN path %d, and only those: "+
					"hosts find its volumes, but cannot write to them", x.Name, path)
		}
	case len(narrow)+len(some) > 0:
		s.add(fmt.Sprintf("san-size-%d", path), fmt.Sprintf(do, "the switch and its ports"),
			"large frames between %s are lost on SAN path %d, small ones are not: writes may hang",
			nodeNames(append(narrow, some...)), path).urgent()
	}
}

// nodeNames lists nodes as in "n1, n2 and n3".
func nodeNames(nodes []*NodeStatus) string {
	var names []string
	for _, x := range nodes {
		names = append(names, x.Name)
	}
	return enumerate(names)
}

// otherProblems reports volumes that share their address with a target outside of this cluster.
func (w *View) otherProblems(out *Status) {
	for i := range out.Volumes {
		v := &out.Volumes[i]
		for _, o := range w.Conflicts.Others {
			if o.Slot == v.Slot {
				out.add("taken-"+v.Address, "stop that target immediately, or change its address; to see both from "+
					"a host: "+
					refusal.Command("initiator", "discover", "-i", "INTERFACE", v.Address),
					"another target on this SAN (MAC %s) also has the address of %s: "+
						"initiators MIX UP the two, and their data", o.MAC, v.Title()).urgent()
			}
		}
	}
}
