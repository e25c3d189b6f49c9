package service

import (
	"context"
	"fmt"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

// ProposalEffects is the dry run of a command that has no route of its own, for a confirmation of
// it. It has only the effects that depend on the cluster's state, and is nil if there are none.
func (s *Service) ProposalEffects(ctx context.Context, command membership.Body) (*api.Result, error) {
	var describe func(*Status) string
	switch c := command.(type) {
	case *membership.SetMoving:
		result, rebalances := newResult(true), func(m *report.Move) bool { return m.Reason == report.MoveSpread }
		return result, s.planMigration(ctx, c, result, rebalances)
	case *membership.DiskSetState:
		describe = func(st *Status) string { return describeDetach(ctx, st.diskByID(c.Disk)) }
	case *membership.DiskForget:
		describe = func(st *Status) string { return describeForget(ctx, st, st.diskByID(c.Disk)) }
	case *membership.Handoff:
		if !c.Rest {
			return nil, nil
		}
		describe = func(st *Status) string { return describeSiteOff(ctx, st) }
	default:
		return nil, nil
	}
	st, err := s.cluster.latest(ctx)
	if err != nil {
		return nil, err
	}
	return newResult(true, describe(st)), nil
}

func describeDetach(ctx context.Context, d *report.DiskStatus) string {
	if d == nil { // the command itself is refused
		return ""
	}
	return itemized(ctx,
		fmt.Sprintf("Without disk %d, these volumes stop: %s.", d.ID, membership.ShortList(d.NeededBy)),
		d.NeededBy)
}

func describeForget(ctx context.Context, st *Status, d *report.DiskStatus) string {
	if d == nil {
		return ""
	}
	var claims []string
	for _, id := range d.Keeps {
		claims = append(claims, fmt.Sprint(id))
	}
	return itemized(ctx, fmt.Sprintf("Disk %d deletes what may be the only copy of %s.", d.ID,
		st.Cluster.KeptText(d.Keeps)), claims)
}

// describeSiteOff describes the whole site, which is switched off with one command for each volume.
func describeSiteOff(ctx context.Context, st *Status) string {
	var claims, used []string
	for i := range st.Cluster.Volumes {
		v := &st.Cluster.Volumes[i]
		claims = append(claims, fmt.Sprint(v.ID))
		if isInUse(v) {
			claims, used = append(claims, fmt.Sprint(v.ID, " is in use")), append(used, v.Address)
		}
	}
	text := fmt.Sprintf("All volumes (%d) stop", len(st.Cluster.Volumes))
	if len(used) > 0 {
		text += ", although hosts use " + membership.ShortList(used)
	}
	return itemized(ctx, text+".", claims)
}
