package admin

import (
	"context"
	"net/http"

	"golang.org/x/sync/errgroup"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
)

// parallelLists is well below the number of requests that a node's core accepts at a time.
const parallelLists = 32

// allSnapshots asks the owners of all volumes for their snapshots, which saves a client one
// connection for each volume. A volume that does not answer has an error in its row.
func (s *Server) allSnapshots(w http.ResponseWriter, req *http.Request, usage bool) {
	ctx, cancel := context.WithTimeout(req.Context(), lowlevel.AllSnapshotsTimeout)
	defer cancel()
	state, err := s.node.State(ctx)
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	rows := make([]lowlevel.VolumeSnapshots, len(state.Volumes))
	var group errgroup.Group
	group.SetLimit(parallelLists)
	// Volumes that are not served come last, so that waiting for them does not delay the others.
	for _, served := range []bool{true, false} {
		for i, v := range state.Volumes {
			if v.Pool != nil && v.Data.Active == served { // only a volume with a pool has snapshots
				group.Go(func() error {
					rows[i] = s.snapshotsOf(ctx, state, v, usage)
					return nil
				})
			}
		}
	}
	_ = group.Wait() // the errors are in the rows
	out := []lowlevel.VolumeSnapshots{}
	for _, row := range rows {
		if len(row.Snapshots) > 0 || row.Error != "" {
			out = append(out, row)
		}
	}
	answer(w, http.StatusOK, out)
}

func (s *Server) snapshotsOf(ctx context.Context, state *membership.State, v *membership.Volume,
	usage bool) lowlevel.VolumeSnapshots {
	row := lowlevel.VolumeSnapshots{ID: v.ID(), Address: state.Address(v.Slot), Name: v.Name}
	list := &wire.SnapshotRequest{Op: wire.SnapshotList, Usage: usage}
	reply, err := outcome(s.node.Command(ctx, wire.AdminRequest{Kind: "snapshot", Vol: v.ID(), Snapshot: list}))
	switch {
	case err == nil:
		row.Snapshots = reply.Snapshots.Snapshots
	case refusal.CodeOf(err) != refusal.NotFound: // otherwise it has just been deleted
		row.Error = err.Error()
	}
	return row
}
