package report

import (
	"fmt"
	"slices"
	"strings"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// StopStatus says whether a node that is up, or all those of a machine or rack, may be stopped
// now in the regular way (systemctl stop).
type StopStatus struct {
	May     bool     `json:"may"`               // every volume that is served now would still be served
	Volumes []string `json:"volumes,omitempty"` // addresses of the volumes that would stop
	// What to wait for until it may: "n3 is back"; empty: waiting does not help.
	After string `json:"after,omitempty"`
	// AtRisk says that Volumes would still be served, but could not repair the bad blocks of a
	// disk.
	AtRisk bool `json:"at_risk,omitempty"`

	// Drained names the other nodes that are drained for maintenance, while it has to wait.
	// A drained node may be switched off at any moment, so it counts as stopped.
	Drained []string `json:"drained,omitempty"`

	Warning string `json:"warning,omitempty"` // all of this as a sentence; empty: it may stop
}

// standing holds everything that a StopStatus depends on. Its methods change nothing.
type standing struct {
	voters  membership.Voters
	nodes   []nodeStanding
	volumes []volumeStanding
	failing raid.DiskSet // disks with so many bad blocks that they must be replaced
}

type nodeStanding struct {
	id      raid.NodeID
	name    string
	up      bool
	drained bool // by an operator, for maintenance
	empty   bool // see holdsNoData
	serves  bool // the node itself is fit to own volumes
	offers  plan.Transports
	peers   []raid.NodeID // connected to it
	reach   raid.DiskSet  // disks that it can use
}

type volumeStanding struct {
	address string
	parent  string // address of the volume that a clone depends on, which is listed before it
	served  bool
	needs   plan.Transports
	owners  []raid.NodeID // see VolumeStatus.PossibleOwners
	whole   raid.DiskSet  // disks that are complete
	all     raid.DiskSet  // all disks of the volume
	// keeps reports whether the disks in, except those of the nodes without, have enough shards of
	// each extent.
	keeps func(in raid.DiskSet, without []raid.NodeID) bool
}

// reachedAt reports whether the volume's hosts could use it on a node.
func (v *volumeStanding) reachedAt(x *nodeStanding) bool {
	return x.serves && x.offers.Serves(v.needs) && (v.owners == nil || slices.Contains(v.owners, x.id))
}

// remaining returns the nodes that would still hear a majority of the voters without some nodes.
func (s *standing) remaining(without []raid.NodeID) (rest []*nodeStanding) {
	stays := func(id raid.NodeID) bool { return !slices.Contains(without, id) }
	for i := range s.nodes {
		x := &s.nodes[i]
		heard := func(v raid.NodeID) bool { return stays(v) && s.hears(x, v, stays) }
		if x.up && stays(x.id) && s.voters.Majority(heard) {
			rest = append(rest, x)
		}
	}
	return rest
}

// servedBy reports whether one of the candidates could serve the volume without some nodes' disks.
func (v *volumeStanding) servedBy(candidates []*nodeStanding, without []raid.NodeID) bool {
	return slices.ContainsFunc(candidates, func(x *nodeStanding) bool {
		return v.reachedAt(x) && v.keeps(v.whole.And(x.reach), without)
	})
}

// stopping says what would happen if some nodes stopped together.
func (s *standing) stopping(ids ...raid.NodeID) *StopStatus {
	out, all := s.without(ids), slices.Clone(ids)
	var drained []string
	for i := range s.nodes {
		if x := &s.nodes[i]; x.drained && !slices.Contains(ids, x.id) {
			all, drained = append(all, x.id), append(drained, x.name)
		}
	}
	if len(drained) > 0 && out.May {
		if out = s.without(all); !out.May {
			out.After, out.AtRisk = "the drain of "+enumerate(drained)+" has ended", false
		}
	}
	if out.After != "" {
		out.Drained = drained
	}
	return out
}

// without says what would happen without some nodes, if all others stayed as they are.
func (s *standing) without(ids []raid.NodeID) *StopStatus {
	stays := func(id raid.NodeID) bool { return !slices.Contains(ids, id) }
	rest := s.remaining(ids)
	out := &StopStatus{May: len(rest) > 0}
	for i := range s.volumes {
		v := &s.volumes[i]
		if v.served && !v.servedBy(rest, ids) {
			out.May = false
			out.Volumes = append(out.Volumes, v.address)
		} else if v.served && v.parent != "" && slices.Contains(out.Volumes, v.parent) {
			out.Volumes = append(out.Volumes, v.address)
		}
	}
	if !out.May && s.toleratesLoss(ids, stays) {
		out.After = s.waitFor(stays)
	}
	if out.May && len(s.failing) > 0 {
		if risky := s.relyOnFailing(ids); len(risky) > 0 {
			return &StopStatus{Volumes: risky, After: areText(s.failing) + " replaced", AtRisk: true}
		}
	}
	return out
}

// relyOnFailing returns the volumes that would depend on a failing disk if some nodes stopped.
func (s *standing) relyOnFailing(ids []raid.NodeID) (addresses []string) {
	for i := range s.volumes {
		v := &s.volumes[i]
		if sound := v.whole.Minus(s.failing); v.served && v.keeps(sound, nil) && !v.keeps(sound, ids) {
			addresses = append(addresses, v.address)
		}
	}
	return addresses
}

// toleratesLoss reports whether the cluster tolerates the loss of some nodes when everything is in
// order. It does not if a layout has no parity, or with two nodes.
func (s *standing) toleratesLoss(ids []raid.NodeID, stays func(raid.NodeID) bool) bool {
	if !s.voters.Majority(stays) {
		return false
	}
	for i := range s.volumes {
		v := &s.volumes[i]
		equipped := func(x nodeStanding) bool { return stays(x.id) && x.serves && x.offers&v.needs == v.needs }
		if v.served && (!v.keeps(v.all, ids) || !slices.ContainsFunc(s.nodes, equipped)) {
			return false
		}
	}
	return true
}

// waitFor says what to wait for until the nodes that do not stay may stop.
func (s *standing) waitFor(stays func(raid.NodeID) bool) string {
	var down, rebuilt []string
	for i := range s.nodes {
		switch x := &s.nodes[i]; {
		case x.up || !stays(x.id):
		case x.empty:
			rebuilt = append(rebuilt, x.name)
		default:
			down = append(down, x.name)
		}
	}
	switch {
	case len(down) == 0 && len(rebuilt) > 0:
		return fmt.Sprintf("%s, which holds no data, is started or replaced (%s)", rebuilt[0],
			refusal.Command("node", "remove", rebuilt[0]))
	case len(down) == 1:
		return down[0] + " is back"
	case len(down) > 1:
		return enumerate(down) + " are back"
	}
	if pairs := s.apart(); len(pairs) > 0 {
		return s.node(pairs[0][0]).name + " and " + s.node(pairs[0][1]).name + " reach each other"
	}
	var behind []string
	for i := range s.volumes {
		if v := &s.volumes[i]; v.served && len(v.whole) < len(v.all) {
			behind = append(behind, v.address)
		}
	}
	switch {
	case len(behind) == 1:
		return behind[0] + " is in sync"
	case len(behind) > 1:
		return fmt.Sprintf("%d volumes are in sync", len(behind))
	}
	for i := range s.volumes {
		if v := &s.volumes[i]; v.served && v.needs&plan.NVMe != 0 && !slices.ContainsFunc(v.owners, stays) {
			return "the hosts of " + v.address + " have a path to another node"
		}
	}
	return "clade status says HEALTHY"
}

// enumerate lists names as in "n1, n2 and n3".
func enumerate(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// hears reports whether a node hears another: directly, or through one other node that stays and
// relays their messages.
func (s *standing) hears(a *nodeStanding, b raid.NodeID, stays func(raid.NodeID) bool) bool {
	return a.id == b || s.linked(a.id, b) ||
		slices.ContainsFunc(a.peers,
			func(via raid.NodeID) bool { return stays(via) && s.linked(a.id, via) && s.linked(via, b) })
}

// linked reports whether two nodes are up and have a connection.
func (s *standing) linked(a, b raid.NodeID) bool {
	x, y := s.node(a), s.node(b)
	return x != nil && y != nil && x.up && y.up && slices.Contains(x.peers, b) && slices.Contains(y.peers, a)
}

// apart returns the pairs of nodes that are up and not connected to each other.
func (s *standing) apart() (out [][2]raid.NodeID) {
	for i := range s.nodes {
		for k := range s.nodes[:i] {
			if a, b := &s.nodes[k], &s.nodes[i]; a.up && b.up && !s.linked(a.id, b.id) {
				out = append(out, [2]raid.NodeID{a.id, b.id})
			}
		}
	}
	return out
}

func (s *standing) node(id raid.NodeID) *nodeStanding {
	for i := range s.nodes {
		if s.nodes[i].id == id {
			return &s.nodes[i]
		}
	}
	return nil
}

// stopProblems fills in which nodes may stop now. HEALTHY includes that each node may stop whose
// loss the cluster tolerates, except during the seconds in which a host connects.
func (w *View) stopProblems(out *Status, due PathDeadlines) {
	w.stopWaitProblems(out)
	s := w.standing(out)
	for _, pair := range s.apart() {
		a, b := out.Node(pair[0]), out.Node(pair[1])
		out.add(apartKey(a.ID, b.ID),
			fmt.Sprintf("check that %s can be reached at %s, and %s at %s; if an address is wrong, correct "+
				"advertise in that node's config.toml and restart it, otherwise repair the network between them",
				a.Name, a.Addr, b.Name, b.Addr),
			"nodes %s and %s do not reach each other: if a node that reaches both stops, volumes may stop too", a.Name,
			b.Name)
	}
	s.judgeNodes(out)
	well := len(out.Problems) == 0
	for i := range out.Nodes {
		x := &out.Nodes[i]
		if well && x.Stop != nil && x.Stop.After != "" && !due.pending(w.NowNs, x.Stop.Volumes) {
			out.add(nodeKey(x)+"-needed", "wait until this message is gone before you stop the node",
				"do not stop node %s now: that would stop %s", x.Name, out.outageText(x.Stop))
		}
	}
	for i := range out.Machines {
		if m := &out.Machines[i]; slices.ContainsFunc(m.Nodes, func(id raid.NodeID) bool { return s.node(id).up }) {
			m.Stop = s.stopping(m.Nodes...)
			m.Stop.Warning = out.MachineWarning(m)
		}
	}
	rackReport{out, w.State}.verdicts(s)
}

// judgeNodes fills in whether each node that is up may stop.
func (s *standing) judgeNodes(out *Status) {
	for i := range out.Nodes {
		if x := &out.Nodes[i]; x.State == "up" {
			x.Stop = s.stopping(x.ID)
			x.Stop.Warning = out.StopWarning(x)
		}
	}
}

// outageText names the volumes that would stop with a node or a machine.
func (s *Status) outageText(stop *StopStatus) string {
	switch n := len(stop.Volumes); {
	case n == 0:
		return "the cluster"
	case n > 1 && n == len(s.Volumes):
		return fmt.Sprintf("all %d volumes", n)
	}
	return listVolumes(stop.Volumes, namesByAddress(s.Volumes))
}

// StopWarning says why a node should not be stopped now, and for how long; "" if it may.
func (s *Status) StopWarning(x *NodeStatus) string { return s.warning(x.Name, x.Stop) }

func (s *Status) warning(name string, stop *StopStatus) string {
	switch {
	case stop == nil || stop.May:
		return ""
	case stop.AtRisk:
		return fmt.Sprintf("do not stop %s before %s: bad blocks in %s could not be repaired meanwhile", name,
			stop.After, s.outageText(stop))
	case stop.After == "":
		return fmt.Sprintf("stopping %s also stops %s", name, s.outageText(stop))
	}
	return fmt.Sprintf("do not stop %s before %s: that would stop %s", name, stop.After, s.outageText(stop))
}

// Node returns the status of a node, nil if there is none.
func (s *Status) Node(id raid.NodeID) *NodeStatus {
	for i := range s.Nodes {
		if s.Nodes[i].ID == id {
			return &s.Nodes[i]
		}
	}
	return nil
}

// standing collects the state of the cluster as far as this node knows it.
func (w *View) standing(st *Status) *standing {
	s := w.State
	out := &standing{voters: s.Voters}
	for i := range st.Disks {
		if d := &st.Disks[i]; d.State == "ok" && d.BadPlaces >= badPlacesMax {
			out.failing = append(out.failing, d.ID)
		}
	}
	var gone raid.DiskSet // the heartbeats of other nodes may still list these disks
	for i := range st.Nodes {
		x := &st.Nodes[i]
		stopping := s.Node(x.ID).Stopping()
		row := nodeStanding{id: x.ID, name: x.Name, up: x.State == "up" && !stopping}
		if !row.up {
			gone = gone.Union(s.DisksOf(x.ID))
		}
		row.drained = x.Draining && !x.Leaving && !x.Retiring && !s.Node(x.ID).DrainedToStop()
		row.empty = x.State != "up" && holdsNoData(st, x)
		if h := w.heard(x.ID); h != nil {
			row.serves, row.peers, row.reach = !x.Witness && !x.Leaving, h.Said.Peers, h.Said.Reach
			row.offers = plan.Offered(s.Node(x.ID), sanWorks(h.Said.Paths))
		}
		out.nodes = append(out.nodes, row)
	}
	for i := range out.nodes {
		out.nodes[i].reach = out.nodes[i].reach.Minus(gone)
	}
	for i := range st.Volumes {
		x, mv := &st.Volumes[i], s.Volume(st.Volumes[i].ID)
		// A drain returns as soon as the last handoff has begun, and must still warn about that
		// volume.
		starting := x.Owner != 0 && !x.Active && mv.Data.EveryExtentKeeps(mv.Whole().And(s.Working()))
		served := x.Served() || starting
		out.volumes = append(out.volumes, volumeStanding{address: x.Address, served: served, whole: mv.Whole(),
			needs: plan.Needed(s, mv), owners: x.PossibleOwners,
			all: mv.Data.Disks(), keeps: func(in raid.DiskSet, without []raid.NodeID) bool {
				for _, id := range without {
					in = in.Minus(s.DisksOf(id))
				}
				return mv.Data.EveryExtentKeeps(in)
			}})
		if mv.Origin.Pins() {
			out.volumes[i].parent = s.Address(s.Volume(mv.Origin.Parent).Slot)
		}
	}
	return out
}

// holdsNoData reports whether a node has disks, and all volumes are on other disks, as after a
// rebuild. A drained node is expected back, so it does not count.
func holdsNoData(s *Status, n *NodeStatus) bool {
	own := func(d DiskStatus) bool { return d.Node == n.ID }
	return len(s.Volumes) > 0 && !n.Draining && slices.ContainsFunc(s.Disks, own) &&
		!slices.ContainsFunc(s.Disks, func(d DiskStatus) bool { return own(d) && d.UsedMiB > 0 })
}
