package service

import (
	"context"
	"errors"
	"sync"
	"time"

	"clade/cluster/api"
)

// scanWait is how long a node may take to list its devices. The web UI waits 10 s for an answer.
const scanWait = 8 * time.Second

// DiskCandidates lists the blank devices of all nodes that can have disks.
func DiskCandidates(ctx context.Context, s *Service) (*api.DiskCandidates, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, scanWait)
	defer cancel()
	nodes := st.Cluster.Nodes
	found, errs := make([][]api.DiskCandidate, len(nodes)), make([]error, len(nodes))
	var scans sync.WaitGroup
	for i := range nodes {
		switch n := &nodes[i]; {
		case n.Witness || n.Retiring:
		case n.State == "down" && n.ID != st.Cluster.Self:
			errs[i] = errors.New("the node is down")
		default:
			scans.Go(func() { found[i], errs[i] = s.node.BlankDevices(ctx, n.ID) })
		}
	}
	scans.Wait()
	out := &api.DiskCandidates{Devices: []api.DiskCandidate{}, Unknown: []api.UnscannedNode{}}
	for i := range nodes {
		if errs[i] != nil {
			out.Unknown = append(out.Unknown, api.UnscannedNode{Node: nodes[i].Name, Reason: errs[i].Error()})
		}
		for _, d := range found[i] {
			d.Node = nodes[i].Name
			out.Devices = append(out.Devices, d)
		}
	}
	return out, nil
}
