package daemon

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Moves is what a node does for commands that have data move.
type Moves struct{ Node *Runtime }

// rememberChoice tells the cluster that an operator has named the disks of a volume that was just created or enlarged, so that it is not spread over
// others. The command itself cannot tell: the node narrows the disks of a new volume, too.
func (x Moves) rememberChoice(ctx context.Context, q *wire.AdminRequest, vol raid.VolumeID) {
	r := x.Node
	switch q.Command.(type) {
	case *membership.Create, *membership.Grow:
	default:
		return
	}
	var typed struct {
		Disks  raid.DiskSet `json:"disks"`
		Chosen raid.DiskSet `json:"chosen"` // the command has recorded them itself
	}
	if json.Unmarshal(q.Body, &typed) != nil || len(typed.Disks) == 0 || len(typed.Chosen) > 0 {
		return
	}
	if _, err := r.proposeCommand(ctx, &membership.VolumeMove{Vol: vol, Disks: typed.Disks, Add: true}); err != nil {
		r.log.Warn("the disks chosen for a volume were not recorded, so rebalancing may use others: "+
			"clade volume migrate VOLUME --disks",
			"volume", vol, "err", err)
	}
}

// collectMoves returns the metrics of the cluster's moves, summed up by reason.
func collectMoves(s *report.Status) []prometheus.Metric {
	out := []prometheus.Metric{
		gauge("clade_moves", "Unfinished data migrations.", float64(len(s.Moves))),
		gauge("clade_moves_stopped", "1 while an operator has paused all migrations.", b2f(s.Moving.Stopped)),
	}
	var sums []report.Move
	for _, m := range s.Moves {
		i := slices.IndexFunc(sums, func(x report.Move) bool { return x.Reason == m.Reason })
		if i < 0 {
			i, sums = len(sums), append(sums, report.Move{Reason: m.Reason})
		}
		x := &sums[i]
		x.DoneMiB, x.TotalMiB, x.LeftNs, x.Held = x.DoneMiB+m.DoneMiB, x.TotalMiB+m.TotalMiB, x.LeftNs+m.LeftNs, x.Held || m.Held
	}
	for _, m := range sums {
		out = append(out, gauge("clade_move_done_bytes",
			"Shards that have been migrated, by reason.", float64(m.DoneMiB)*regionBytes, "reason", m.Reason),
			gauge("clade_move_total_bytes", "Total number of shards to migrate, by reason.",
				float64(m.TotalMiB)*regionBytes, "reason", m.Reason),
			gauge("clade_move_left_seconds", "Estimated remaining time of migrations, by reason.",
				float64(m.LeftNs)/1e9, "reason", m.Reason),
			gauge("clade_move_held", "1 while a migration is blocked until an operator acts.",
				b2f(m.Held), "reason", m.Reason))
	}
	return out
}
