package report

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
)

// unreachable finds volumes that are served, but that no host can reach: the SAN drops frames to
// their MACs at their owner, and does so at each node that could serve them instead. Hypervisors do
// that to machines that receive or send under other MACs than their own.
func (w *View) unreachable(out *Status) {
	for i := range out.Volumes {
		v, r := &out.Volumes[i], w.ownerReport(i)
		if r == nil || !r.Unreached || (v.Health != "healthy" && v.Health != "degraded") {
			continue
		}
		if plan.Needed(w.State, w.State.Volumes[i]) != plan.AoE {
			continue
		}
		if !slices.ContainsFunc(w.State.Nodes, func(x membership.Node) bool { return w.reaches(&x, v.Slot) }) {
			v.Health, v.Unreached = "down", true
		}
	}
}

// reaches reports whether, as far as is known, frames to a volume would arrive at a node.
func (w *View) reaches(x *membership.Node, slot membership.Slot) bool {
	ofSlot := func(u wire.UnreachedMAC) bool {
		served, ours := w.State.Addresses().SlotOf(u.MAC)
		return ours && served == slot
	}
	h := w.heard(x.ID)
	return !x.Witness && h != nil && w.nodeState(x) == "up" &&
		slices.ContainsFunc(h.Said.Paths, func(p wire.PathReport) bool {
			return p.Carrier && p.MTUOK && !slices.ContainsFunc(p.Unreached, ofSlot)
		})
}

// hears reports whether a node receives another one's beacons on a SAN path.
func (w *View) hears(x, y *NodeStatus, path int) bool {
	return !slices.ContainsFunc(w.heard(x.ID).Said.Silent, func(q wire.SilenceReport) bool {
		return q.Node == y.ID && int(q.Path) == path && q.Ns > unheardNs
	})
}

// parts divides nodes into those that hear each other on a SAN path, directly or through others. A
// node alone is no part: it is deaf.
func (w *View) parts(all []*NodeStatus, path int) (out [][]*NodeStatus) {
	rest := slices.Clone(all)
	for len(rest) > 0 {
		part := []*NodeStatus{rest[0]}
		rest = rest[1:]
		for i := 0; i < len(part); i++ {
			rest = slices.DeleteFunc(rest, func(y *NodeStatus) bool {
				joined := w.hears(part[i], y, path) || w.hears(y, part[i], path)
				if joined {
					part = append(part, y)
				}
				return joined
			})
		}
		if len(part) > 1 {
			out = append(out, part)
		}
	}
	return out
}

// splitProblem reports a SAN whose halves do not hear each other, as when the link between two
// switches is down: a host finds the volumes of its half.
func (w *View) splitProblem(out *Status, all []*NodeStatus, path int) {
	parts := w.parts(all, path)
	if len(parts) < 2 {
		return
	}
	where, text := "the SAN", ""
	if w.SAN.Paths > 1 {
		where = fmt.Sprintf("SAN path %d", path)
	}
	for i, p := range parts {
		if i > 0 {
			text += "; "
		}
		slices.SortFunc(p, func(a, b *NodeStatus) int { return int(a.ID) - int(b.ID) })
		text += nodeNames(p)
	}
	count := fmt.Sprint(len(parts))
	if len(parts) == 2 {
		count = "two"
	}
	p := out.add(fmt.Sprintf("san-split-%d", path),
		"check the link between their switches, and that all ports are in the same VLAN",
		"%s is in %s parts: %s. There a host reaches only the volumes that nodes of its part serve", where, count, text)
	if w.SAN.Paths < 2 {
		p.urgent()
	}
}
