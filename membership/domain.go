package membership

import (
	"fmt"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// A volume's failure domain is a promise about all its extents: no two shards of one lie in the same domain. Each command that places a shard or
// moves a disk keeps it. If nodes turn out to share a machine, volumes that cannot keep it get the domain node, and status names them.

// Valid returns an error if there is no such failure domain.
func (d FailureDomain) Valid() error {
	if d != DomainMachine && d != DomainNode && d != DomainDisk {
		return fmt.Errorf("failure domain %q: choose machine, node or disk: %w", d, ErrInvalid)
	}
	return nil
}

// Kind returns the failure domain as the allocator names it.
func (d FailureDomain) Kind() placement.Domain { return placement.Domain(d) }

// of returns the node that stands for the failure domain of node n: the disks of all nodes with the same result lie in one domain.
func (d FailureDomain) of(s *State, n raid.NodeID) raid.NodeID {
	if d == DomainMachine && !mutated("N1") {
		return Machines(s.Nodes).Of(n)
	}
	return n
}

// Joins reports whether two different disks, of nodes a and b, lie in one failure domain.
func (d FailureDomain) Joins(s *State, a, b raid.NodeID) bool {
	switch {
	case d == DomainDisk:
		return false
	case d == DomainMachine && a != b && !mutated("N1"):
		return s.Node(a).Beside(s.Node(b))
	}
	return a == b
}

// Count returns the number of machines or nodes that some nodes make up.
func (d FailureDomain) Count(s *State, nodes []raid.NodeID) int {
	all := make([]raid.NodeID, len(nodes))
	for i, n := range nodes {
		all[i] = d.of(s, n)
	}
	slices.Sort(all)
	return len(slices.Compact(all))
}

// Noun returns the domain's word for people. Where each node has a machine of its own, that is "node".
func (d FailureDomain) Noun(s *State) string {
	if d == DomainMachine && !Machines(s.Nodes).Shared() {
		return string(DomainNode)
	}
	return string(d)
}

// Text names the failure domain of a node's disks: "node n1", "machine m1".
func (d FailureDomain) Text(s *State, n raid.NodeID) string {
	if d == DomainMachine && len(Machines(s.Nodes).With(n)) > 1 {
		return "machine " + Machines(s.Nodes).Name(n)
	}
	return "node " + s.NodeName(n)
}

// nodesWith returns the node of each of the disks in only; of all disks if that is empty.
func nodesWith(all []Disk, only raid.DiskSet) (out []raid.NodeID) {
	for i := range all {
		if d := &all[i]; len(only) == 0 || slices.Contains(only, d.ID) {
			out = append(out, d.Node)
		}
	}
	return out
}

// domain returns the failure domain of the new volume. The default is the machine. Disks count whether they work now or not, so that a failure never
// weakens a new volume. With too few machines the default is the node, as in releases that knew no machines: people try Clade on one machine, and
// their scripts have to keep working. But an operator who has named several machines means them, and has to ask for less.
func (c *Create) domain(s *State) FailureDomain {
	if c.Domain != "" {
		return c.Domain
	}
	if !s.Has(CapMachines) {
		return DomainNode
	}
	nodes := nodesWith(s.Disks, c.Disks)
	named := slices.ContainsFunc(nodes, func(id raid.NodeID) bool { n := s.Node(id); return n != nil && n.Machine.Named })
	if machines := DomainMachine.Count(s, nodes); machines >= c.Layout.Width() || machines > 1 && named {
		return DomainMachine
	}
	return DomainNode
}

// raiseDomains gives volumes of former releases the domain machine, when the cluster reaches the level that knows it. No node has told its machine
// yet, so the promise holds.
func (*SetFeatureLevel) raiseDomains(s *State) {
	for _, v := range s.Volumes {
		if v.Domain == DomainNode {
			w := *v
			w.Domain = DomainMachine
			s.putVolume(&w)
		}
	}
}

// lowerDomains gives the domain node to the volumes that have two shards of an extent on one machine now that node n is known to run there. They can
// still grow and get spares, and no data move before an operator asks for it.
func (n *Node) lowerDomains(s *State) {
	disks := s.DisksOf(n.ID)
	if len(Machines(s.Nodes).With(n.ID)) < 2 {
		return
	}
	for _, v := range s.Volumes {
		if v.Domain == DomainMachine && !v.Separating && slices.ContainsFunc(disks, v.Uses) && v.Concentration(s, DomainMachine).Shards > 1 {
			w := *v
			w.Domain = DomainNode
			s.putVolume(&w)
		}
	}
}

// Concentration is the place with the most shards of one extent.
type Concentration struct {
	Shards int
	Node   raid.NodeID // that node, or one on that machine
}

// Concentration returns the machine or node that has the most shards of an extent, before or after the moves that are under way.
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
			if places = append(places, at); at != 0 && n > most.Shards {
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

// SetDomain changes a volume's failure domain. Shards that share one of the new domains then move apart while they are served. Repeated after the
// last move, it ends Volume.Separating: the leader does that.
type SetDomain struct {
	Vol    raid.VolumeID `json:"vol"`
	Domain FailureDomain `json:"domain"`
	Was    FailureDomain `json:"was,omitempty"` // if set, the command has no effect on a volume with another domain
}

// CommandType returns the tag on the wire.
func (*SetDomain) CommandType() string { return "set_domain" }

func (*SetDomain) needs() Capability { return CapMachines }

// Text names the volume and the domain.
func (c *SetDomain) Text(s *State) string {
	return fmt.Sprintf("volume domain %s %q", s.VolumeName(c.Vol), c.Domain)
}

func (c *SetDomain) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(CapMachines):
		return void("set_domain: %w", ErrNotRelease)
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
		return void("volume %q: layout %d+%d needs disks on %d different %ss, there are %d: %w; add a %[5]s first",
			v.Name, l.K, l.M, l.Width(), c.Domain, n, ErrNoSpace)
	}
	w := *v
	w.Domain, w.Separating = c.Domain, v.Concentration(s, c.Domain).Shards > 1
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// legacyLimits returns the limit on shards per machine with which a volume grows below
// CapMachineSpread: new extents are no more crowded than the existing ones.
func (v *Volume) legacyLimits(s *State) []int {
	if v.Domain != DomainNode || s.Has(CapMachineSpread) || !Machines(s.Nodes).Shared() {
		return nil
	}
	return []int{v.Concentration(s, DomainMachine).Shards}
}
