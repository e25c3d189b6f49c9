package membership

import (
	"fmt"
	"slices"
	"strings"
)

// MinServingLevel is the lowest feature level at which this release serves volumes. It still
// applies the commands of all lower levels, which any Raft log may contain. A cluster below this
// level runs only Raft, until it has raised itself: see cluster/daemon/raise.go.
const MinServingLevel = 15

// CheckWhileOutdated returns an error unless a cluster below MinServingLevel accepts a command. It
// accepts what keeps Raft running, and what replaces or removes a missing node and its disks.
func (s *State) CheckWhileOutdated(b Body) error {
	typ := b.CommandType()
	family, _, _ := strings.Cut(typ, "_")
	if slices.Contains([]string{"node", "disk", "voters"}, family) ||
		slices.Contains([]string{"feature_level", "set_draining", "await_nodes", "barrier", "note"}, typ) {
		return nil
	}
	return fmt.Errorf("the cluster is at %w %d, and accepts this change only when all nodes run this release; "+
		"see: clade status", ErrFeature, s.FeatureLevel)
}

// NodesBelow returns the names of the nodes whose release does not know a feature level.
func (s *State) NodesBelow(level int) (names []string) {
	for i := range s.Nodes {
		if s.Nodes[i].MaxFeature < level {
			names = append(names, s.Nodes[i].Name)
		}
	}
	return names
}
