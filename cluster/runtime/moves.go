package runtime

import (
	"context"
	"encoding/json"

	"clade/cluster/clock"
	"clade/cluster/inbox"
	"clade/cluster/refusal"
	"clade/cluster/report"
	"clade/cluster/wire"
	"clade/membership"
	"clade/raid"
)

// foresee returns the cluster as it would be after a command about moves, or a refusal if these could not end. It plans outside of the core, as that takes
// a while in a large cluster.
func foresee(ctx context.Context, r *Runtime, c membership.Body) (*report.View, error) {
	w, err := inbox.Ask(ctx, &r.inbox, func() *report.View { return r.node.View(clock.BootNs()) })
	if err != nil {
		return nil, err
	}
	if retire, ok := c.(*membership.NodeRetire); ok && !retire.Undo {
		if err := mayLeave(w, retire.Node); err != nil {
			return nil, err
		}
	}
	if w.State, err = membership.Foresee(w.State, c); err != nil {
		return nil, refusal.WithCode(refusal.CodeOf(err), refusal.New("", "%v", err))
	}
	return w, nil
}

// rememberChoice tells the cluster that an operator has named the disks of a volume that was just created or enlarged, so that it is not spread over others.
// The command itself cannot tell: the node narrows the disks of a new volume, too.
func rememberChoice(ctx context.Context, r *Runtime, q *wire.AdminRequest, vol raid.VolumeID) {
	switch q.Command.(type) {
	case *membership.Create, *membership.Grow:
	default:
		return
	}
	var typed struct {
		Disks raid.DiskSet `json:"disks"`
	}
	if json.Unmarshal(q.Body, &typed) != nil || len(typed.Disks) == 0 {
		return
	}
	if s, err := r.State(ctx); err != nil || !membership.MovesMade(s) {
		return
	}
	if _, err := r.proposeCommand(ctx, &membership.VolumeMove{Vol: vol, Disks: typed.Disks, Add: true}); err != nil {
		r.log.Warn("the cluster has not noted the disks that were chosen for a volume, and may spread it over others: clade volume move VOLUME --disks",
			"volume", vol, "err", err)
	}
}
