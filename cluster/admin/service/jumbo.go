package service

import (
	"context"
	"fmt"
	"strings"
	"time"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
)

// jumboWait is how long the nodes may take to notice a new MTU, and to probe with it.
const jumboWait = 3 * time.Second

func usesJumboFrames(s *report.Status) bool { return s.SectorCount >= membership.JumboSectors }

// checkJumboFrames returns an error unless jumbo frames pass between the storage nodes.
func (s Settings) checkJumboFrames(ctx context.Context) error {
	if err := s.cluster.node.Barrier(ctx); err != nil {
		return err
	}
	st, _, err := s.cluster.await(ctx, jumboWait, func(st *Status) bool { return jumboObstacle(&st.Cluster) == nil })
	if err != nil {
		return err
	}
	return jumboObstacle(&st.Cluster)
}

// jumboObstacle says why jumbo frames could stop a node from serving, or returns nil.
func jumboObstacle(s *report.Status) error {
	if usesJumboFrames(s) {
		return nil
	}
	var down, small, lost []string
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Witness {
			continue
		}
		if n.State != "up" || n.HeardNs < 0 {
			down = append(down, n.Name)
			continue
		}
		for path, p := range n.Paths {
			port := fmt.Sprintf("%s (SAN path %d)", n.Name, path)
			switch {
			case !p.Carrier:
				down = append(down, port)
			case p.Jumbo == wire.JumboUntried:
				small = append(small, port)
			case p.Jumbo != wire.JumboPasses:
				lost = append(lost, port)
			}
		}
	}
	switch {
	case len(down) > 0:
		return fail(api.CodeConflict, "Retry when all nodes and SAN paths are up: clade status",
			"jumbo frames cannot be tested on what is down: %s", strings.Join(down, ", "))
	case len(small) > 0:
		return fail(api.CodeConflict, "Raise it there, also for the next boot: ip link set INTERFACE mtu 9000",
			"the MTU is below %d on %s", aoe.MTUFor(membership.JumboSectors), strings.Join(small, ", "))
	case len(lost) > 0:
		return fail(api.CodeConflict, "Set MTU 9000 on every switch port of the SAN, and retry.",
			"jumbo frames do not reach all other nodes from %s", strings.Join(lost, ", "))
	}
	return nil
}
