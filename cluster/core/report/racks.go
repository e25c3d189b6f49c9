package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// RackStatus is one rack with its nodes.
type RackStatus struct {
	Name string `json:"name"`
	// Unnamed says that this is a machine without a rack, which counts as a rack of its own. Name
	// is then that of the machine.
	Unnamed bool          `json:"unnamed,omitempty"`
	State   string        `json:"state"` // up, down, or partial if only some of its nodes are up
	Nodes   []raid.NodeID `json:"nodes"`
	Votes   int           `json:"votes"`
	Stop    *StopStatus   `json:"stop,omitempty"` // whether it may fail or be stopped now; nil: it is down

	Preferred bool `json:"preferred,omitempty"` // an operator wants it to win a cut between two racks
	Winner    bool `json:"winner,omitempty"`    // it continues during the present cut
}

// Text names the rack in a sentence.
func (r *RackStatus) Text() string {
	if r.Unnamed {
		return "machine " + r.Name
	}
	return "rack " + r.Name
}

// RackShare names the rack with the most shards of one extent of a volume.
type RackShare struct {
	Rack   string `json:"rack"`
	Shards int    `json:"shards"` // 2 or more
	// Weakened says that this rack's failure would stop the volume, which used to tolerate that.
	Weakened bool `json:"weakened,omitempty"`
}

// Racks lists the racks of a cluster. It is empty unless an operator has named one.
type Racks []RackStatus

// Of returns the rack of a node, or nil.
func (r Racks) Of(id raid.NodeID) *RackStatus {
	for i := range r {
		if slices.Contains(r[i].Nodes, id) {
			return &r[i]
		}
	}
	return nil
}

// Names returns the names that operators have given.
func (r Racks) Names() (names []string) {
	for i := range r {
		if !r[i].Unnamed {
			names = append(names, r[i].Name)
		}
	}
	return names
}

// Find returns the rack with a name. Its error lists the racks that exist.
func (r Racks) Find(name string) (*RackStatus, error) {
	i := slices.IndexFunc(r, func(x RackStatus) bool { return x.Name == name && !x.Unnamed })
	if i >= 0 {
		return &r[i], nil
	}
	next := "the racks are: " + strings.Join(r.Names(), ", ")
	if len(r) == 0 {
		next = "no rack has been named yet: clade node set NODE --rack NAME"
	}
	return nil, refusal.WithCode(refusal.NotFound, refusal.New(next, "there is no rack %.80q", name))
}

// rackReport adds what concerns racks to a status. Its methods do nothing in a cluster without
// named racks.
type rackReport struct {
	out   *Status
	state *membership.State
}

// list fills in the racks, and how crowded they are.
func (r rackReport) list() {
	all, out := membership.Racks(r.state.Nodes), r.out
	if !all.Named() {
		return
	}
	for _, n := range all {
		if all.Of(n.ID) != n.ID {
			continue
		}
		x := RackStatus{Name: cmp.Or(n.Rack, membership.Machines(all).Name(n.ID)), Unnamed: n.Rack == "",
			State: "partial", Nodes: all.With(n.ID)}
		x.Preferred = !x.Unnamed && n.Rack == r.state.Rooms.Preferred
		x.Winner = !x.Unnamed && n.Rack == r.state.Rooms.Winner
		for _, id := range x.Nodes {
			if slices.Contains(r.state.Voters.Cur, id) {
				x.Votes++
			}
		}
		if r.every(&x, func(n *NodeStatus) bool { return n.State == "up" }) {
			x.State = "up"
		} else if r.every(&x, func(n *NodeStatus) bool { return n.State == "down" }) {
			x.State = "down"
		}
		out.Racks = append(out.Racks, x)
	}
	slices.SortStableFunc(out.Racks, func(a, b RackStatus) int { return cmp.Compare(a.Name, b.Name) })
	space := r.state.Space()
	for i, v := range r.state.Volumes {
		if most := space.MostInRack(v); most.Shards > 1 {
			out.Volumes[i].InRack = &RackShare{Rack: out.Racks.Of(most.Node).Name, Shards: most.Shards,
				Weakened: v.Choice.SurvivedRack && most.Shards > v.Data.Layout.M}
		}
	}
}

func (r rackReport) every(rack *RackStatus, is func(*NodeStatus) bool) bool {
	return !slices.ContainsFunc(rack.Nodes, func(id raid.NodeID) bool { return !is(r.out.Node(id)) })
}

// problems reports as one problem what affects a whole rack (P14). The problems of its machines and
// nodes become effects.
func (r rackReport) problems() {
	r.toleranceProblems()
	for i := range r.out.Racks {
		x := &r.out.Racks[i]
		if x.Unnamed || r.out.Leader == 0 {
			continue
		}
		key := "rack-" + x.Name
		switch {
		case x.State == "down":
			r.out.add(key, r.lossAdvice(x), "rack %s is down", x.Name).among("racks are down", x.Name)
			r.blame(key, x, "")
		case r.every(x, func(n *NodeStatus) bool { return n.Draining && !n.Leaving && !n.Retiring }):
			key = "drain-of-" + key
			r.out.add(key, refusal.Command("drain", "--undo", "--rack", x.Name)+" when the work is done",
				"rack %s is draining", x.Name)
			r.blame(key, x, "-drain")
		}
	}
}

// lossAdvice says what to do about a rack that is down.
func (r rackReport) lossAdvice(x *RackStatus) string {
	do, first := "restore its power and its cluster network, and start its machines", r.out.Node(x.Nodes[0]).Name
	if !slices.ContainsFunc(r.out.Disks, func(d DiskStatus) bool {
		return d.UsedMiB > 0 && !d.Emptying && slices.Contains(x.Nodes, d.Node)
	}) {
		return do
	}
	do += ". The data of a whole rack is not rebuilt automatically. If the rack is lost permanently, " +
		"add machines in its place, then: " + refusal.Command("node", "retire", first)
	if len(x.Nodes) > 1 {
		do += ", and likewise for its other nodes"
	}
	return do
}

// blame names the cause of one problem of each node and each machine in a rack.
func (r rackReport) blame(cause string, x *RackStatus, suffix string) {
	effects := map[string]bool{}
	for _, id := range x.Nodes {
		effects[NodeKey(id)+suffix] = true
		if m := r.out.MachineOf(id); m != nil {
			effects[machineKey(m)+suffix] = true
		}
	}
	for i := range r.out.Problems {
		if p := &r.out.Problems[i]; effects[p.Key] && p.Cause == "" {
			p.Cause = cause
		}
	}
}

// verdicts fills in which racks may fail now, from the actual shards and votes (P15).
func (r rackReport) verdicts(s *standing) {
	for i := range r.out.Racks {
		x := &r.out.Racks[i]
		if !slices.ContainsFunc(x.Nodes, func(id raid.NodeID) bool { return s.node(id).up }) {
			continue
		}
		x.Stop = s.stopping(x.Nodes...)
		x.Stop.Warning = r.out.warning(x.Text(), x.Stop)
	}
}

// notices reports what the loss of a rack would stop even if everything else were in order.
func (r rackReport) notices() {
	if len(r.out.Racks) == 2 {
		r.twoRacksNotice()
	}
	if len(r.out.Racks) >= 2 {
		r.shardNotices()
	}
	r.missingRackNotices()
}

// twoRacksNotice names the racks that have half of the votes or more (P13).
func (r rackReport) twoRacksNotice() {
	var needed []string
	for i := range r.out.Racks {
		x := &r.out.Racks[i]
		if !r.state.Voters.Majority(func(id raid.NodeID) bool { return !slices.Contains(x.Nodes, id) }) {
			needed = append(needed, x.Text())
		}
	}
	r.out.Notices = slices.DeleteFunc(r.out.Notices, func(p Problem) bool { // they advise the same
		return p.Key == "two-nodes" || p.Key == "two-machines"
	})
	r.out.choice("two-racks",
		"add a witness in a third place, which only votes and needs no disks: clade join --witness --rack NAME",
		"there are only two racks: if %s fails, the cluster has no quorum, and no volume is served",
		strings.Join(needed, " or "))
}

// shardNotices names the volumes that a rack's failure would stop, and those whose shards could be
// spread more evenly (P11).
func (r rackReport) shardNotices() {
	var stops, uneven []*VolumeStatus
	space := r.state.Space()
	for i, v := range r.state.Volumes {
		x, l := &r.out.Volumes[i], v.Data.Layout
		switch {
		case x.InRack == nil || l.M == 0 || v.Separating || x.InRack.Weakened:
		case x.InRack.Shards > l.M:
			stops = append(stops, x)
		case x.InRack.Shards > (l.Width()+len(r.out.Racks)-1)/len(r.out.Racks) &&
			x.InRack.Shards > space.Lasting(r.state, v).LeastPerRack(v.Domain, l.Width()):
			uneven = append(uneven, x)
		}
	}
	example := func(v *VolumeStatus) string {
		return fmt.Sprintf("%s has %d shards of an extent of %s (%s)", v.InRack.Rack, v.InRack.Shards, v.Address,
			v.Layout)
	}
	if len(stops) > 0 {
		do, _ := r.spreadAdvice(space, stops)
		r.out.choice("shards-in-one-rack", do,
			"the failure of one rack would stop %s: rack %s", addresses(stops), example(stops[0]))
	}
	if len(uneven) > 0 {
		do, _ := r.spreadAdvice(space, uneven)
		r.out.choice("shards-share-racks", do,
			"the shards of %s could be spread over more racks: rack %s", addresses(uneven), example(uneven[0]))
	}
}

// spreadAdvice says how the first of some volumes gets its shards spread over the racks.
// sameDomain reports that the advice is to set the failure domain that the volume already has.
func (r rackReport) spreadAdvice(space membership.Space, volumes []*VolumeStatus) (do string, sameDomain bool) {
	x, v := volumes[0], r.state.Volume(volumes[0].ID)
	l := v.Data.Layout
	least := space.Lasting(r.state, v).LeastPerRack(v.Domain, l.Width())
	spread := "to spread the shards while they are served: "
	switch limit := v.Choice.PerRack; {
	case v.WantsLayout() || v.MissingParity() > 0:
		do = "wait until its layout has changed"
	case least <= l.M && limit > 0 && limit <= l.M && limit < x.InRack.Shards:
		do = "its shards are spread automatically as soon as all racks are in service and have free space. " +
			"If a rack is full (clade disk list), add a disk there"
	case least == 1:
		do = spread + refusal.Command("volume", "domain", x.Address, "rack")
		sameDomain = v.Domain == membership.DomainRack
	case least <= l.M:
		do = spread + refusal.Command("volume", "domain", x.Address, string(v.Domain))
		sameDomain = true
	case len(v.Choice.Disks) > 0:
		do = "choose disks in more racks: " + refusal.Command("volume", "migrate", x.Address, "--disks", "LIST")
	default:
		do = "add machines in another rack"
		if x.Class.Specific() && len(r.out.Classes) > 0 && space.LeastPerRack(v.Domain, l.Width()) <= l.M {
			do = fmt.Sprintf("add disks of class %s to the machines that have none", x.Class)
		}
		if layout, ok := space.Lasting(r.state, v).RackLayout(membership.DomainMachine); ok {
			do += ", or change to a layout that survives: " +
				refusal.Command("volume", "migrate", x.Address, "--layout", layout.Shards())
		}
	}
	if len(volumes) > 1 {
		do = "for " + x.Address + ", " + do
	}
	return do, sameDomain
}
