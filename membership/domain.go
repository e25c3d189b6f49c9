package membership

import (
	"fmt"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// A volume's failure domain is a guarantee about all its extents: no two shards of an extent are in
// the same domain. Every command that places a shard or moves a disk preserves it. If nodes turn
// out to share a machine, the volumes that violate the guarantee are downgraded to DomainNode, and
// the status names them.

// Valid returns an error if there is no such failure domain.
func (d FailureDomain) Valid() error {
	if d != DomainRack && d != DomainMachine && d != DomainNode && d != DomainDisk {
		return fmt.Errorf("failure domain %q: choose rack, machine, node or disk: %w", d, ErrInvalid)
	}
	return nil
}

// SpansMachines reports whether the domain keeps the shards of an extent on different machines.
func (d FailureDomain) SpansMachines() bool { return d == DomainRack || d == DomainMachine }

// Kind returns the failure domain as the allocator names it.
func (d FailureDomain) Kind() placement.Domain { return placement.Domain(d) }

// of returns the node that represents the failure domain of node n. The disks of all nodes with the
// same result are in one domain.
func (d FailureDomain) of(s *State, n raid.NodeID) raid.NodeID {
	if d == DomainRack {
		return Racks(s.Nodes).Of(n)
	}
	if d == DomainMachine {
		return Machines(s.Nodes).Of(n)
	}
	return n
}

// Joins reports whether two different disks, on nodes a and b, are in the same failure domain.
func (d FailureDomain) Joins(s *State, a, b raid.NodeID) bool {
	switch {
	case d == DomainDisk:
		return false
	case d == DomainRack && a != b:
		return s.Node(a).InRackOf(s.Node(b))
	case d == DomainMachine && a != b:
		return s.Node(a).Beside(s.Node(b))
	}
	return a == b
}

// Count returns the number of distinct racks, machines or nodes among the given nodes.
func (d FailureDomain) Count(s *State, nodes []raid.NodeID) int {
	all := make([]raid.NodeID, len(nodes))
	for i, n := range nodes {
		all[i] = d.of(s, n)
	}
	slices.Sort(all)
	return len(slices.Compact(all))
}

// Noun returns the domain's name for messages. If no machine has several nodes, DomainMachine is
// called "node".
func (d FailureDomain) Noun(s *State) string {
	if d == DomainMachine && !Machines(s.Nodes).Shared() {
		return string(DomainNode)
	}
	return string(d)
}

// Text names the failure domain of a node's disks: "node n1", "machine m1", "rack a".
func (d FailureDomain) Text(s *State, n raid.NodeID) string {
	if rack := Racks(s.Nodes).Name(n); d == DomainRack && rack != "" {
		return "rack " + rack
	}
	if d.SpansMachines() && len(Machines(s.Nodes).With(n)) > 1 {
		return "machine " + Machines(s.Nodes).Name(n)
	}
	return "node " + s.NodeName(n)
}

// nodesWith returns the node of each disk in only, or of every disk if only is empty.
func nodesWith(all []Disk, only raid.DiskSet) (out []raid.NodeID) {
	for i := range all {
		if d := &all[i]; len(only) == 0 || slices.Contains(only, d.ID) {
			out = append(out, d.Node)
		}
	}
	return out
}

// domain returns the failure domain of the new volume. The default is the machine. Disks count
// whether or not they work now, so that a failure never weakens a new volume. With too few machines
// the default is the node, as in releases that did not know machines: people try Clade on one
// machine, and their scripts must keep working. But an operator who has named several machines must
// ask for the weaker domain explicitly. With enough named racks, the default is the rack.
func (c *Create) domain(s *State) FailureDomain {
	if c.Domain != "" {
		return c.Domain
	}
	if !s.Has(capMachines) {
		return DomainNode
	}
	nodes := nodesWith(s.Disks, c.offered(s))
	if c.prefersRacks(s, nodes) {
		return DomainRack
	}
	named := slices.ContainsFunc(nodes, func(id raid.NodeID) bool {
		n := s.Node(id)
		return n != nil && n.Machine.Named
	})
	if machines := DomainMachine.Count(s, nodes); machines >= c.Layout.Width() || (machines > 1 && named) {
		return DomainMachine
	}
	return DomainNode
}

// raiseDomains upgrades volumes of earlier releases to DomainMachine when the cluster reaches
// capMachines. No node has reported its machine yet, so the guarantee holds.
func (*SetFeatureLevel) raiseDomains(s *State) {
	for _, v := range s.Volumes {
		if v.Domain == DomainNode {
			w := *v
			w.Domain = DomainMachine
			s.putVolume(&w)
		}
	}
}

// lowerDomains downgrades volumes to DomainNode if they have two shards of an extent on one
// machine, now that the machine of node n is known. They can still grow and use spares, and no data
// migrates until an operator asks for it.
func (n *Node) lowerDomains(s *State) {
	disks := s.DisksOf(n.ID)
	if len(Machines(s.Nodes).With(n.ID)) < 2 {
		return
	}
	for _, v := range s.Volumes {
		if v.Domain == DomainMachine && !v.Separating && slices.ContainsFunc(disks, v.Uses) &&
			v.Concentration(s, DomainMachine).Shards > 1 {
			w := *v
			w.Domain = DomainNode
			s.putVolume(&w)
		}
	}
}

// Concentration identifies the node or machine with the most shards of one extent.
type Concentration struct {
	Shards int
	Node   raid.NodeID // that node, or a node on that machine
}

// Concentration returns the machine or node that has the most shards of one extent, before or after
// the migrations in progress.
func (v *Volume) Concentration(s *State, d FailureDomain) Concentration {
	most := Concentration{Shards: 1}
	if d == DomainDisk || len(s.Disks) == 0 {
		return most
	}
	in := make(map[raid.DiskID]raid.NodeID, len(s.Disks))
	for i := range s.Disks {
		in[s.Disks[i].ID] = d.of(s, s.Disks[i].Node)
	}
	places := make([]raid.NodeID, 0, v.Data.Layout.Width())
	count := func(shards []raid.Placement) {
		places = places[:0]
		for _, p := range shards {
			at, n := in[p.Disk], 1
			for _, other := range places {
				if other == at {
					n++
				}
			}
			places = append(places, at)
			if at != 0 && n > most.Shards {
				most = Concentration{n, at}
			}
		}
	}
	extents := v.allExtents()
	for i := range extents {
		count(extents[i].Shards)
	}
	for _, t := range v.Destinations() {
		shards := v.shardsAfter(t)
		count(shards)
	}
	return most
}

// SetDomain changes a volume's failure domain. Shards that share one of the new domains are then
// separated online. After the last migration the leader repeats the command, which clears
// Volume.Separating. The command also spreads the shards over the racks: see Choice.PerRack.
type SetDomain struct {
	Vol    raid.VolumeID `json:"vol"`
	Domain FailureDomain `json:"domain"`
	Was    FailureDomain `json:"was,omitempty"` // if set, the volume must have this domain now
}

// CommandType returns the tag on the wire.
func (*SetDomain) CommandType() string { return "set_domain" }

func (c *SetDomain) needs() Capability {
	if c.Domain == DomainRack || c.Was == DomainRack {
		return capRacks
	}
	return capMachines
}

// Text names the volume and the domain.
func (c *SetDomain) Text(s *State) string {
	return fmt.Sprintf("volume domain %s %q", s.VolumeName(c.Vol), c.Domain)
}

func (c *SetDomain) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(capMachines):
		return void("set_domain: %w", ErrNotRelease)
	case !s.Has(c.needs()):
		return Result{Err: FitsLevel(c, s.FeatureLevel)}
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	case c.Was != "" && c.Was != v.Domain:
		return void("volume %q has the failure domain %s: %w", v.Name, v.Domain, ErrTerm)
	}
	if err := c.Domain.Valid(); err != nil {
		return Result{Err: err}
	}
	l := v.Data.Layout
	if n := c.Domain.Count(s, nodesWith(s.Disks, nil)); c.Domain != DomainDisk && n < l.Width() {
		return void("volume %q: layout %d+%d needs disks on %d different %ss, there are %d: %w; add a %[5]s first%[8]s",
			v.Name, l.K, l.M, l.Width(), c.Domain, n, ErrTooFewDomains, c.Domain.SpreadAdvice(v.Name))
	}
	w := *v
	w.Domain, w.Separating = c.Domain, v.Concentration(s, c.Domain).Shards > 1
	if c.Was == "" {
		w.Choice.HadRackDomain, w.Choice.DefaultRack = false, false
		w.Choice.SurvivedRack = survivesRack(s, &w)
		Racks(s.Nodes).spreadOverRacks(s, &w)
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// legacyLimits returns the limit on shards per machine with which a volume grows below
// capMachineSpread: new extents are no more crowded than the existing ones.
func (v *Volume) legacyLimits(s *State) []int {
	if v.Domain != DomainNode || s.Has(capMachineSpread) || !Machines(s.Nodes).Shared() {
		return nil
	}
	return []int{v.Concentration(s, DomainMachine).Shards}
}
