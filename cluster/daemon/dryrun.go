package daemon

import (
	"cmp"
	"context"
	"math"

	"clade/cluster/core"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// Plan is the dry run of Runtime.Command: it runs the checks of a request, and changes nothing.
// For a command about migrations, it returns the migrations that would exist afterwards.
func (x Moves) Plan(ctx context.Context, q wire.AdminRequest) ([]report.Move, error) {
	if err := q.Parse(); err != nil {
		return nil, refusal.New("", "%v", err)
	}
	if q.Kind == "snapshot" || q.Kind == wire.KindGroup || q.Kind == "delete" {
		q.DryRun = true // the owner or the leader checks it
		return []report.Move{}, refusalIn(x.Node.Admin(ctx, q))
	}
	if q.Command == nil {
		return nil, refusal.New("", "a request of kind %q has no dry run", q.Kind)
	}
	if err := x.catchUp(ctx); err != nil {
		return nil, err
	}
	w, err := x.foresee(ctx, q.Command)
	if err != nil {
		return nil, err
	}
	return report.Foreseen(w), nil
}

// catchUp fails if the cluster could not commit a command now. Otherwise it returns when this node
// has applied all earlier commands: a node does that before it denies that a volume exists.
func (x Moves) catchUp(ctx context.Context) error {
	reply, err := x.Node.Admin(ctx, wire.AdminRequest{Kind: "scrub", Vol: raid.VolumeID(math.MaxUint32)})
	if reply.Code == refusal.NotFound {
		return err
	}
	return refusalIn(reply, err)
}

// refusalIn returns the error of a request, or the one in its reply.
func refusalIn(reply wire.AdminReply, err error) error {
	if err == nil && reply.Err != "" {
		return refusal.WithCode(reply.Code, refusal.New("", "%s", reply.Err))
	}
	return err
}

// foresee returns the cluster as it would be after a command, or the command's refusal. It works
// outside of the core, because planning takes a while in a large cluster.
func (x Moves) foresee(ctx context.Context, c membership.Body) (*report.View, error) {
	r := x.Node
	w, err := inbox.Ask(ctx, &r.inbox, func() *report.View { return r.node.View(clock.BootNs()) })
	if err != nil {
		return nil, err
	}
	switch c := c.(type) {
	case *membership.Create:
		c.Prefer(w.State, w.Reach)
	case membership.AccessChange:
		c.After(w.State.Applied)
		var open error
		open, err = inbox.Ask(ctx, &r.inbox, func() error { return core.CheckOpenElsewhere(r.node, c) })
		err = cmp.Or(err, open)
	case *membership.NodeLeave:
		err = mayLeave(w, c.Node)
	case *membership.NodeRetire:
		if !c.Undo {
			err = mayLeave(w, c.Node)
		}
	case *membership.Handoff:
		if !c.Rest {
			err = refusal.New("", "a handoff to another node has no dry run")
		}
	case *membership.DiskEvacuate, *membership.VolumeMove, *membership.SetMoving, *membership.SetDraining,
		*membership.GroupDelete, *membership.SetDelete, *membership.DiskRemove, *membership.Force,
		*membership.DiskSetState, *membership.DiskForget, *membership.NodeKey, *membership.HostRemove,
		*membership.TokenRevoke, *membership.HostAdd, *membership.GroupRemove, *membership.GroupSchedule,
		*membership.ShelfRetire, *membership.DiskDismiss, *membership.KeepSide, *membership.Grow:
	default: // Runtime.Command or the leader may check more than the state does
		err = refusal.New("", "the command %s has no dry run", c.CommandType())
	}
	if err != nil {
		return nil, err
	}
	if w.State, err = plan.DryRun(w.State, c); err != nil {
		return nil, refusal.WithCode(refusal.CodeOf(err), refusal.New("", "%v", err))
	}
	return w, nil
}
