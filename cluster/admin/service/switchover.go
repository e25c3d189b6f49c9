package service

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/report"
)

// findWithRoles is findWhole for a command that depends on the members' roles.
func (r *Replication) findWithRoles(ctx context.Context, ref Ref, verb string) (*replicated, error) {
	it, err := r.findWhole(ctx, ref, verb)
	if err == nil {
		it, err = r.cluster.awaitOwners(ctx, it, isReported)
	}
	if err != nil {
		return nil, err
	}
	return it, r.checkSubject(ctx, it, ref, verb)
}

// unchanged is the result of a command for a volume or group that already has the wanted role.
func unchanged(dryRun bool, it *replicated) *api.Result {
	x := it.link
	result := newResult(dryRun, fmt.Sprintf("%s is already the %s; nothing changes.", it.subject(), x.Role))
	result.Replication = x
	if x.Diverged() {
		result.Warnings = append(result.Warnings, fmt.Sprintf("It may lack writes that were made on %s, because the "+
			"two sides have diverged. See: clade replication status", x.Peer))
	}
	return result
}

// checkUnused refuses a command while hosts have a member open, unless despite accepts that member.
// The result then gets one warning for all members that have the same hosts. Commands ask the peer
// first, so that nobody unmounts a volume in vain.
func (r *Replication) checkUnused(ctx context.Context, it *replicated, verb string, result *api.Result,
	despite func(*report.VolumeStatus) bool) error {
	open := map[string][]string{} // the members' addresses, by their hosts
	for _, v := range it.members {
		if v.Reservation != nil {
			result.Warnings = append(result.Warnings, "The NVMe reservation of volume "+v.Name+" is cleared. "+
				"Detach the hosts that must stay fenced before you promote it again.")
		}
		users, err := r.cluster.overriddenUsers(ctx, v, despite(v), it.words(verb)...)
		if err != nil {
			return err
		}
		for _, hosts := range users {
			open[hosts] = append(open[hosts], v.Address)
		}
	}
	for _, hosts := range slices.Sorted(maps.Keys(open)) {
		result.Warnings = append(result.Warnings, inUseWarning(strings.Join(open[hosts], ", "), hosts))
	}
	return nil
}

// Demote makes a primary a replica, after a final recovery point. Repeating it changes nothing.
func (r *Replication) Demote(ctx context.Context, ref Ref, opt api.DemoteOptions) (*api.Result, error) {
	it, err := r.findWithRoles(ctx, ref, "demote")
	if err != nil {
		return nil, err
	}
	if it.all(isReplica) {
		return unchanged(opt.DryRun, it), nil
	}
	blockers, err := r.links.CheckDemote(ctx, it.id, opt.Force)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun, it.subject()+" is demoted, and hosts can no longer use it.")
	result.Blockers = blockers
	result.Warnings = append(result.Warnings, blockers...)
	if x := it.link; x.State != api.ReplicationSplitBrain { // otherwise no promotion can follow
		result.Effects = append(result.Effects,
			fmt.Sprintf("To complete the switchover, run on %s: %s", x.Peer, report.PeerCommand(x, "promote")),
			"To undo the demotion, run here: "+it.command("promote"))
	}
	err = r.checkUnused(ctx, it, "demote", result, func(*report.VolumeStatus) bool { return opt.Force })
	if err != nil || opt.DryRun {
		return result, err
	}
	if err := r.audited(ctx, it, "demote", "", r.links.Demote(ctx, it.id, opt.Force)); err != nil {
		return nil, err
	}
	result.Replication, err = r.cluster.awaitRunning(ctx, it, func(x *api.Replication) bool {
		return x.Role == api.RoleReplica
	})
	return result, err
}

// Resync keeps the present contents as a snapshot, and makes this side a replica of the other.
func (r *Replication) Resync(ctx context.Context, ref Ref, opt api.DemoteOptions) (*api.Result, error) {
	it, err := r.findWithRoles(ctx, ref, "resync")
	if err != nil {
		return nil, err
	}
	warnings, err := r.links.CheckResync(ctx, it.id, opt.Force)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun, fmt.Sprintf("%s becomes a replica, and receives the contents of %s. "+
		"Its present contents are kept as a snapshot.", it.subject(), report.FarSide(it.link)))
	result.Warnings = append(result.Warnings, warnings...)
	despiteHosts := func(v *report.VolumeStatus) bool { return opt.Force || openOnlyBeforeOutage(v) }
	if err := r.checkUnused(ctx, it, "resync", result, despiteHosts); err != nil || opt.DryRun {
		return result, err
	}
	result.UndoSnapshot, err = r.links.Resync(ctx, it.id, slices.ContainsFunc(it.members, despiteHosts))
	if err := r.audited(ctx, it, "resync", "", err); err != nil {
		return nil, err
	}
	x, err := r.cluster.awaitRunning(ctx, it, following)
	if err != nil {
		return nil, err
	}
	describeResync(result, it, x)
	return result, nil
}

// following reports whether a resync has found its common point, or is receiving. The other side
// must stay primary until then, and the operator's next command may demote it.
func following(x *api.Replication) bool {
	return x.Role == api.RoleReplica && (x.State == api.ReplicationIdle || x.State == api.ReplicationReceiving) &&
		!x.Damaged
}

// describeResync says how far a resync has come. x is the replication after the command.
func describeResync(result *api.Result, it *replicated, x *api.Replication) {
	kept := ""
	if result.UndoSnapshot != "" {
		kept = fmt.Sprintf(" Its previous contents are kept as %s@%s.", cmp.Or(x.Address, x.Group), result.UndoSnapshot)
	}
	progress := "Receiving the differences."
	switch {
	case x.Message != "":
		progress = "Nothing is being received: " + x.Message + "."
	case x.Damaged:
		progress = "Its repair needs a full transfer, which continues in the background."
	case it.link.Damaged:
		progress = "It has been repaired."
	}
	result.Effects = []string{fmt.Sprintf("%s is now a replica.%s %s", it.subject(), kept, progress)}
	result.Replication = x
	if !following(x) || (x.Transfer != nil && x.Transfer.Full) {
		result.Warnings = append(result.Warnings, fmt.Sprintf("Before a switchover, wait for the resync on %s: %s",
			x.Peer, report.PeerCommand(x, "sync")))
	}
}

// openOnlyBeforeOutage reports whether a volume counts as open only on hosts that have been silent
// since the nodes were restarted. Hosts that fail together with their site never close it.
func openOnlyBeforeOutage(v *report.VolumeStatus) bool {
	if len(openOverNVMe(v)) > 0 {
		return false
	}
	open := slices.DeleteFunc(slices.Clone(v.Clients), func(c report.ClientStatus) bool { return !c.Open || c.Former })
	return len(open) > 0 && !slices.ContainsFunc(open, func(c report.ClientStatus) bool { return c.HeardAgeNs >= 0 })
}
