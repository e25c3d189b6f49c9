package report

import (
	"fmt"
	"strings"

	"clade/cluster/refusal"
	"clade/membership"
)

// Behind returns the names of the nodes that run an older release than this one. The upgrade cannot
// be finished before they are upgraded.
func (s *Status) Behind() (names []string) {
	for i := range s.Nodes {
		if s.Nodes[i].MaxFeature < membership.MaxFeatureLevel {
			names = append(names, s.Nodes[i].Name)
		}
	}
	return names
}

// upgradeNotice reports an upgrade in progress. The cluster works meanwhile, but without what the
// new release adds.
func (s *Status) upgradeNotice() {
	if s.FeatureLevel == 0 || s.FeatureLevel >= membership.MaxFeatureLevel {
		return
	}
	if behind := s.Behind(); len(behind) > 0 {
		s.inform("upgrade", "upgrade these nodes, one after the other; see: clade upgrade status",
			"an upgrade is in progress; nodes with the previous release: %s",
			strings.Join(behind, ", "))
		return
	}
	s.choice("upgrade", "clade upgrade finish", "all nodes run the new release, but its new features stay off until "+
		"the upgrade is finished; until then nodes can be downgraded")
}

// outdatedProblem names the nodes for which a cluster waits before it raises its feature level.
func (w *View) outdatedProblem(out *Status) {
	var awaited []string
	for i := range out.Nodes {
		n := &out.Nodes[i]
		keyUnknown := !w.State.Has(membership.CapKeys) && n.State != "up"
		if n.MaxFeature < membership.MinServingLevel || keyUnknown {
			awaited = append(awaited, n.Name)
		}
	}
	what := fmt.Sprintf("no volume is served until the cluster has raised its feature level from %d to %d",
		w.State.FeatureLevel, membership.MinServingLevel)
	do := "nothing: that happens automatically once there is a quorum"
	if len(awaited) > 0 {
		what += "; it waits for " + strings.Join(awaited, ", ")
		do = "install this release on those nodes, and restart them; remove one that is permanently lost: " +
			refusal.Command("node", "remove", awaited[0])
	}
	out.add("outdated", do, "%s", what).urgent()
	out.Health = "down"
}
