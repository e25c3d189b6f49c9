package membership

import "clade/raid"

// DefaultLayout returns the layout that a new volume gets in a cluster with n failure domains. It
// leaves a domain out where that tolerates as many failures, so that a rebuild has a destination.
// Only proposers use it, so any release may change it.
func DefaultLayout(n int) raid.Layout {
	switch {
	case n >= 6:
		return raid.Layout{K: 4, M: 2}
	case n == 5:
		return raid.Layout{K: 3, M: 2}
	case n >= 3:
		return raid.Layout{K: 2, M: 1}
	case n == 2:
		return raid.Layout{K: 1, M: 1}
	}
	return raid.Layout{K: 1}
}

// RackLayout returns the default layout among those that survive the loss of a rack on these disks,
// and whether there is one (P12). It prefers the layout that the disks would have without racks.
func (s Space) RackLayout(domain FailureDomain) (raid.Layout, bool) {
	usual := DefaultLayout(domain.Kind().Count(s))
	for _, l := range []raid.Layout{usual, {K: 3, M: 2}, {K: 2, M: 1}, {K: 2, M: 2}, {K: 1, M: 1}} {
		if s.LeastPerRack(domain, l.Width()) <= l.M {
			return l, true
		}
	}
	return raid.Layout{}, false
}

// Defaults returns the layout and the failure domain that a new volume gets on these disks.
func (s Space) Defaults(state *State) (raid.Layout, FailureDomain) {
	domain := DomainMachine
	for _, narrower := range []FailureDomain{DomainNode, DomainDisk} {
		if domain.Kind().Count(s) < 2 {
			domain = narrower
		}
	}
	layout := DefaultLayout(domain.Kind().Count(s))
	nodes := []raid.NodeID(nil)
	for i := range s {
		nodes = append(nodes, s[i].Node)
	}
	named := Racks(state.Nodes).CountNamed(nodes)
	if l, ok := s.RackLayout(domain); ok && named > 1 {
		layout = l
	}
	if named > 1 && named >= layout.Width() {
		domain = DomainRack
	}
	return layout, domain
}
