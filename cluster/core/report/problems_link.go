package report

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/raid"
)

// badLink is a bad connection between two nodes, or SAN path, as one end of it says.
type badLink struct{ a, b *NodeStatus }

// ends returns the nodes at the ends of bad links, and the one that all of these have in common. It
// is nil if there is none, or if there is one link only: either end may be the cause then.
func ends(all []*NodeStatus, links []badLink) (at []*NodeStatus, common *NodeStatus) {
	for _, x := range all {
		n := 0
		for _, l := range links {
			if l.a == x || l.b == x {
				n++
			}
		}
		if n > 0 {
			at = append(at, x)
		}
		if n == len(links) && common == nil {
			common = x
		}
	}
	if len(at) == 2 {
		common = nil
	}
	return at, common
}

// noticeableLoss is the percentage of packets lost between nodes at which hosts notice the loss.
const noticeableLoss = 5

// linkFault is what may be wrong with connections between nodes. back is what the other end says.
type linkFault struct {
	name string
	is   func(r, back wire.LinkReport) bool
	tell func(links []wire.LinkReport, between string) (what, do string, bad bool)
}

var linkFaults = []linkFault{{
	"loss",
	func(r, _ wire.LinkReport) bool { return r.Lost > 0 },
	func(links []wire.LinkReport, between string) (what, do string, bad bool) {
		most := slices.MaxFunc(links, func(a, b wire.LinkReport) int { return int(a.Lost) - int(b.Lost) }).Lost
		return fmt.Sprintf("%d %% of the packets %s are lost", most, between),
			"see which interface or switch port counts errors or drops: ip -s link, ethtool -S", most >= noticeableLoss
	},
}, {
	"pace", // loss makes a link slow, too
	func(r, back wire.LinkReport) bool { return r.MBs > 0 && r.Lost == 0 && back.Lost == 0 },
	func(links []wire.LinkReport, between string) (what, do string, bad bool) {
		least := slices.MinFunc(links, func(a, b wire.LinkReport) int { return int(a.MBs) - int(b.MBs) })
		return fmt.Sprintf("the network %s carries %d MB a second, but %d MB between others", between, least.MBs,
				least.Others),
			"see at which speed the interfaces and switch ports run (ethtool), and who else uses them", true
	},
}}

// linkProblems reports connections between nodes that lose packets, or are much slower than others.
// It returns for which nodes that explains why requests to their volumes wait, and the key of the
// problem.
func (w *View) linkProblems(out *Status) map[raid.NodeID]string {
	var all []*NodeStatus
	for i := range out.Nodes {
		if out.Nodes[i].State == "up" {
			all = append(all, &out.Nodes[i])
		}
	}
	explains := map[raid.NodeID]string{}
	for i := range linkFaults {
		key, at := w.linksWith(out, all, &linkFaults[i])
		for _, x := range at {
			explains[x.ID] = key
		}
	}
	return explains
}

// link returns what a node says of its connection to another one; zero: it is good, as far as that
// node knows.
func (w *View) link(from, to *NodeStatus) wire.LinkReport {
	if h := w.heard(from.ID); h != nil {
		if i := slices.IndexFunc(h.Said.Links, func(r wire.LinkReport) bool { return r.Node == to.ID }); i >= 0 {
			return h.Said.Links[i]
		}
	}
	return wire.LinkReport{}
}

// linksWith reports the links with a fault in one problem: that of the node which all of them have
// in common, or else of the pair. If hosts notice it, it returns the problem's key and the nodes at
// the ends.
func (w *View) linksWith(out *Status, all []*NodeStatus, fault *linkFault) (key string, hurts []*NodeStatus) {
	var links []badLink
	var said []wire.LinkReport
	for _, x := range all {
		for _, y := range all {
			if r := w.link(x, y); x != y && fault.is(r, w.link(y, x)) {
				links, said = append(links, badLink{x, y}), append(said, r)
			}
		}
	}
	if len(links) == 0 {
		return "", nil
	}
	at, common := ends(all, links)
	key, between := "links-"+fault.name, "between "+nodeNames(at)
	if common != nil {
		key, between = nodeKey(common)+"-"+fault.name, fmt.Sprintf("between node %s and the others", common.Name)
	}
	what, do, bad := fault.tell(said, between)
	var quiet Quiet
	if fault.name == "pace" && !slices.ContainsFunc(links, func(l badLink) bool { return l.a.Rack == l.b.Rack }) {
		bad, quiet = false, QuietChoice // the network between racks is often slower than within one, by design
	}
	hurt := slices.ContainsFunc(at, func(x *NodeStatus) bool { return w.heard(x.ID).Waited >= strainTimes })
	if !bad && !hurt {
		out.notice(key, do, "%s", what).after(hourNs).quiet(quiet)
		return "", nil
	}
	out.add(key, do, "%s", what)
	return key, at
}
