package admin

import (
	"context"

	"clade/cluster/core/report"
	"clade/cluster/local/clock"
	"clade/cluster/remote"
)

// newReplicator returns this node's part in replication to other clusters.
func newReplicator(s *Server) *remote.Service {
	status := func(ctx context.Context) (*report.Status, error) {
		st, err := s.node.Status(ctx)
		if err != nil {
			return nil, err
		}
		return st.Status, nil
	}
	node := remote.Node{ID: s.node.Identity().Node, Admin: s.node.Admin, State: s.node.State, Status: status}
	return remote.New(node, remote.Options{Listen: s.opt.Config.Admin.Peer, ClusterAddr: s.node.Addr(),
		Wall: clock.Wall, Log: s.log})
}
