package sanpaths

import (
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
)

// While a cluster uses small requests, a port whose MTU allows it adds a jumbo probe to each round.
// The result only tells whether jumbo frames may be turned on: a loss moves no volume.

// jumboFreshNs is how long an answered jumbo probe counts: a few rounds.
const jumboFreshNs = second

func (p *port) triesJumbo(s *membership.State) bool {
	return s.SectorCount < membership.JumboSectors &&
		p.frameBytes-aoe.EthernetBytes >= aoe.MTUFor(membership.JumboSectors)
}

// jumbo returns what is known about jumbo frames on a path.
func (w *Watch) jumbo(nowNs int64, s *membership.State, path int) wire.Jumbo {
	if !w.ports[path].triesJumbo(s) {
		return wire.JumboUntried
	}
	passed := false
	for i := range w.links {
		if l := &w.links[i]; l.path == path {
			passed = l.jumboNs != 0 && nowNs-l.jumboNs < jumboFreshNs
			if !passed {
				return wire.JumboLost
			}
		}
	}
	// Every storage node has the first path. On a further path, this node may be alone.
	expected := func(n membership.Node) bool { return w.tests(s, n.ID) && !n.Beside(s.Node(w.cfg.Node)) }
	if !passed && path == 0 && slices.ContainsFunc(s.Nodes, expected) {
		return wire.JumboLost
	}
	return wire.JumboPasses
}
