package plan

import (
	"math/bits"
	"slices"

	"clade/membership"
)

// This file says which nodes can serve a volume's hosts. The planner and the status both use it.

// Transports is a set of the protocols by which hosts reach volumes.
type Transports uint8

// The transports.
const (
	AoE Transports = 1 << iota
	NVMe
)

// Offered returns the transports of a node, given whether one of its SAN paths works.
func Offered(n *membership.Node, sanWorks bool) (offered Transports) {
	if n.Witness {
		return 0
	}
	if sanWorks {
		offered |= AoE
	}
	if n.NVMe != "" {
		offered |= NVMe
	}
	return offered
}

// Needed returns the transports that a volume's owner should offer. Those that no node is
// configured for are left out, because snapshots, resyncs and replication need an owner too.
func Needed(s *membership.State, v *membership.Volume) Transports { return configuredIn(s).neededBy(v) }

func configuredIn(s *membership.State) (configured Transports) {
	for i := range s.Nodes {
		configured |= Offered(&s.Nodes[i], s.Nodes[i].SANPaths > 0)
	}
	return configured
}

// neededBy is Needed in a cluster that is configured for t. If that is only AoE, even a volume
// without hosts needs it, to be ready for the first one.
func (t Transports) neededBy(v *membership.Volume) (needed Transports) {
	if t == AoE || v.Access.AdmitsAoE() {
		needed |= AoE
	}
	if v.Access.UsesNVMe() {
		needed |= NVMe
	}
	return needed & t
}

// Serves reports whether a node that offers t may own a volume at all. One of two needed transports
// is enough, so that a dead SAN does not stop the NVMe hosts of a shared volume.
func (t Transports) Serves(needed Transports) bool { return needed == 0 || t&needed != 0 }

// needsSAN reports whether the state of the SAN matters to a volume.
func needsSAN(s *membership.State, v *membership.Volume) bool { return Needed(s, v)&AoE != 0 }

// Coverage says whom a node would serve as the owner of one volume.
type Coverage struct {
	Transports Transports // those that it offers and the volume needs
	Hosts      []string   // those with a live NVMe controller on it; sorted
}

// Includes reports whether c serves everyone whom other serves.
func (c Coverage) Includes(other Coverage) bool {
	return other.Transports&^c.Transports == 0 && c.MissingHost(other) == ""
}

// MissingHost returns a host that only other serves, or "".
func (c Coverage) MissingHost(other Coverage) string {
	for _, host := range other.Hosts {
		if _, ok := slices.BinarySearch(c.Hosts, host); !ok {
			return host
		}
	}
	return ""
}

func (c Coverage) size() int { return bits.OnesCount8(uint8(c.Transports)) + len(c.Hosts) }

// Required returns whom a volume's next owner must serve, given the coverage of all live nodes:
// every connected host or, if no single node reaches them all, those that the owner serves.
func Required(owner Coverage, nodes []Coverage) Coverage {
	widest := owner
	for _, c := range nodes {
		if c.Includes(widest) {
			widest = c
		}
	}
	if slices.ContainsFunc(nodes, func(c Coverage) bool { return !widest.Includes(c) }) {
		return owner
	}
	return widest
}
