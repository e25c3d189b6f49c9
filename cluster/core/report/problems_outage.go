package report

import (
	"fmt"
	"slices"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// briefOutageNs is how long a silent node may only be rebooting. Until then 'clade join --replace'
// refuses to take its place, too.
const briefOutageNs = 60e9

// brieflyDown reports whether a node is down, but not known to have been for long.
func (w *View) brieflyDown(x *NodeStatus) bool {
	if x.State != "down" {
		return false
	}
	var heardNs int64
	for _, h := range w.Heard {
		if h.Node == x.ID && h.Said != nil {
			heardNs = max(heardNs, h.AtNs)
		} else if h.Node == w.Self { // it cannot tell what happened before its term
			heardNs = max(heardNs, h.TermNs)
		}
	}
	return heardNs != 0 && w.NowNs-heardNs < briefOutageNs
}

// keepOneRemedy leaves only the advice to start a node that has just gone down. The other remedies
// are for a permanent loss, and some of them cost data.
func (w *View) keepOneRemedy(out *Status) {
	brief := map[string]bool{}
	for i := range out.Nodes {
		brief[nodeKey(&out.Nodes[i])] = w.brieflyDown(&out.Nodes[i])
	}
	for i := range out.Problems {
		if p := &out.Problems[i]; p.fallback != "" && (brief[p.Key] || brief[p.Cause]) {
			p.Do, p.fallback = p.firstRemedy, ""
		}
	}
}

// replacementAdvice says how another machine takes the place of a lost node.
func (s *Status) replacementAdvice(x *NodeStatus) string {
	if !membership.CapReplace.At(s.FeatureLevel) {
		return "replace it with a new node: clade node invite"
	}
	join := []any{"join", "TOKEN", "--replace", "--node", x.Name, "--advertise", x.Addr}
	switch {
	case x.Witness:
		join = append(join, "--witness")
	case s.HasSAN():
		join = append(join, "--san", "INTERFACE", "--disk", "PATH")
	default:
		join = append(join, "--disk", "PATH")
	}
	return "get a TOKEN with: clade node invite. Then run on a reinstalled or new machine with its address: " +
		refusal.Command(join...)
}

// downNodeOf returns the node of a disk if that node is down, or nil.
func (s *Status) downNodeOf(state *membership.State, disk raid.DiskID) *NodeStatus {
	i := slices.IndexFunc(s.Nodes, func(x NodeStatus) bool {
		return x.ID == state.Disk(disk).Node && x.State == "down"
	})
	if i < 0 {
		return nil
	}
	return &s.Nodes[i]
}

// blockedRebuildAdvice is for disks that cannot be rebuilt elsewhere. 'disk replace' needs
// their node.
func (s *Status) blockedRebuildAdvice(state *membership.State, disks raid.DiskSet) string {
	if x := s.downNodeOf(state, disks[0]); x != nil {
		return fmt.Sprintf("bring node %s back, or replace its machine: clade join --help", x.Name)
	}
	return fmt.Sprintf("bring %s back, or replace what is lost permanently: %s", disks.Text(),
		refusal.Command("disk", "replace", disks[0], "PATH"))
}
