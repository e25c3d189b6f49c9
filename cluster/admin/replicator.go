package admin

import (
	"context"

	"clade/cluster/clock"
	"clade/cluster/replicator"
	"clade/cluster/report"
)

// newReplicator returns this node's part in replication to other clusters.
func newReplicator(s *Server) *replicator.Service {
	status := func(ctx context.Context) (*report.Status, error) {
		st, err := s.node.Status(ctx)
		if err != nil {
			return nil, err
		}
		return st.Status, nil
	}
	node := replicator.Node{ID: s.node.Identity().Node, Admin: s.node.Admin, State: s.node.State, Status: status}
	return replicator.New(node, replicator.Options{Listen: s.opt.Config.Admin.Peer, ClusterAddr: s.node.Addr(),
		Wall: clock.Wall, Log: s.log})
}
