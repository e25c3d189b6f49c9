package report

import (
	"fmt"
	"slices"
	"strings"

	"clade/membership"
	"clade/raid"
)

// Protection says which failures a volume tolerates now. Commands print it instead of what the
// layout promises, and the simulator tests it by causing those failures.
type Protection struct {
	Disks int // any this many of its disks may fail simultaneously
	// Domains is the same for whole nodes, machines or racks, as Domain says. It is lower than
	// Disks if the cluster would lose its quorum first, or its last node that can serve.
	Domains int
	Domain  membership.FailureDomain

	// Settling says that nothing is down, and that the protection should improve in a moment:
	// a resync is ending, or votes are moving to new nodes.
	Settling bool

	known  bool
	volume *VolumeStatus
	layout raid.Layout
}

// ProtectionOf returns the protection of one of the status's volumes.
func ProtectionOf(s *LocalStatus, v *VolumeStatus) Protection {
	layout, _ := raid.ParseLayout(v.Layout) // Judge has written it
	p := Protection{Domain: v.Domain, volume: v, layout: layout}
	if p.Domain == membership.DomainRack && len(s.Racks) == 0 {
		p.Domain = membership.DomainMachine
	}
	if (p.Domain == membership.DomainMachine && len(s.Machines) == 0) || p.Domain == "" {
		p.Domain = membership.DomainNode
	}
	if v.Parting {
		p.Domain = membership.DomainDisk
	}
	p.known = v.Served() && s.Capacity != nil // older releases report neither capacity nor tolerance
	if !p.known {
		return p
	}
	p.Disks, p.Domains = v.Tolerates, v.Tolerates
	allUp := !slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.State != "up" })
	p.Settling = allUp && len(v.Stale) > 0 && s.allUsable(v.Stale)
	if p.Domain != membership.DomainDisk {
		domains := FailureDomains(s.Status, p.Domain)
		p.Domains = min(p.Disks, sparable(s, v, domains), linkMargin(s.Status, v, p.Domain))
		p.Settling = p.Settling || (allUp && p.Domains < min(p.Disks, (len(domains)-1)/2))
	}
	return p
}

// FailureDomains lists the nodes of each rack or machine, or each node alone.
func FailureDomains(s *Status, domain membership.FailureDomain) (out [][]raid.NodeID) {
	if domain == membership.DomainRack {
		for _, r := range s.Racks {
			out = append(out, r.Nodes)
		}
		return out
	}
	if domain == membership.DomainMachine {
		for _, m := range s.Machines {
			out = append(out, m.Nodes)
		}
		return out
	}
	for i := range s.Nodes {
		out = append(out, []raid.NodeID{s.Nodes[i].ID})
	}
	return out
}

// sparable returns how many failure domains may fail, whichever they are, before the cluster has
// no quorum, or no node that can serve the volume.
func sparable(s *LocalStatus, v *VolumeStatus, domains [][]raid.NodeID) int {
	// margin takes away the domains with the most counted nodes first.
	margin := func(needed int, counts func(*NodeStatus) bool) (failed int) {
		perDomain, left := make([]int, len(domains)), 0
		for i, nodes := range domains {
			for _, id := range nodes {
				if n := s.Node(id); n != nil && n.State == "up" && counts(n) {
					perDomain[i]++
					left++
				}
			}
		}
		slices.Sort(perDomain)
		for _, n := range slices.Backward(perDomain) {
			if left -= n; left >= needed {
				failed++
			}
		}
		return failed
	}
	least := margin(1, v.MayBeOwnedBy)
	for _, voters := range [][]raid.NodeID{s.Voters, s.FormerVoters} {
		if len(voters) > 0 {
			votes := func(n *NodeStatus) bool { return slices.Contains(voters, n.ID) }
			least = min(least, margin(len(voters)/2+1, votes))
		}
	}
	return least
}

// linkMargin bounds the domains that may fail while some nodes do not reach each other. Then the
// quorum and the disks depend on who relays for whom, which only the verdicts on stopping consider.
func linkMargin(s *Status, v *VolumeStatus, domain membership.FailureDomain) int {
	if !slices.ContainsFunc(s.Problems, func(p Problem) bool { return strings.HasPrefix(p.Key, "apart-") }) {
		return len(s.Nodes)
	}
	stops := func(x *StopStatus) bool { return x != nil && slices.Contains(x.Volumes, v.Address) }
	needsNode := slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return stops(n.Stop) })
	needsMachine := domain == membership.DomainMachine &&
		slices.ContainsFunc(s.Machines, func(m MachineStatus) bool { return stops(m.Stop) })
	needsRack := domain == membership.DomainRack &&
		slices.ContainsFunc(s.Racks, func(r RackStatus) bool { return stops(r.Stop) })
	if needsNode || needsMachine || needsRack {
		return 0
	}
	return 1
}

// Reduced reports whether the volume tolerates fewer disk failures than its layout would.
func (p Protection) Reduced() bool { return p.known && p.Disks < p.layout.M }

// Text describes the protection in one sentence without a period.
func (p Protection) Text() string {
	anyOf := func(n int, what string) string {
		if n == 1 {
			return fmt.Sprintf("any one of its %d %ss may fail", p.layout.Width(), what)
		}
		return fmt.Sprintf("any %d of its %d %ss may fail simultaneously", n, p.layout.Width(), what)
	}
	switch v := p.volume; {
	case !p.known:
		return "its redundancy is unknown for now: see clade status"
	case p.Reduced() && len(v.Stale) > 0:
		return degradedText(v)
	case p.Reduced():
		return fmt.Sprintf("volume %s (%s) %s now: see clade status", v.Address, v.Name, redundancyLeft(v))
	case p.Disks == 0:
		return "no disk may fail"
	case p.Domain == membership.DomainDisk:
		return anyOf(p.Disks, "disk")
	case p.Domains == p.Disks:
		return anyOf(p.Disks, string(p.Domain)) + ", disks included"
	case p.Domains == 0:
		return fmt.Sprintf("%s, but the failure of a %s can stop it: see clade status",
			anyOf(p.Disks, "disk"), p.Domain)
	}
	return fmt.Sprintf("%s, but only %s: the cluster needs the others", anyOf(p.Disks, "disk"),
		count(uint64(p.Domains), string(p.Domain)))
}

// Served reports whether a node serves the volume with enough disks.
func (v *VolumeStatus) Served() bool {
	return v.Health == "healthy" || v.Health == "degraded" || v.Health == "receiving"
}
