package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/raid"
)

// withRole finds the replicated volume for a command, once its owner is reporting.
func (r *Replication) withRole(ctx context.Context, volume, verb string) (*report.VolumeStatus, error) {
	_, v, err := lookUp(ctx, r.ready, findAlone(verb), volume)
	if err != nil {
		return nil, err
	}
	st, err := r.awaitReported(ctx, v.ID)
	if err != nil {
		return nil, err
	}
	return findAlone(verb)(st, v.Address)
}

// awaitReported waits for the report of a volume's owner. During a failover within the cluster, the
// role and the lag in the status are only estimates.
func (r *Replication) awaitReported(ctx context.Context, id raid.VolumeID) (*Status, error) {
	reported := func(v *report.VolumeStatus) bool { return v.Served() && v.Space != nil && v.Space.Known }
	return r.awaitOwner(ctx, id, reported)
}

// awaitServed precedes a command that needs the owners of some volumes. Without an owner, the
// command would wait for longer than its client does.
func (r *Replication) awaitServed(ctx context.Context, volumes ...*report.VolumeStatus) (err error) {
	for i := 0; i < len(volumes) && err == nil; i++ {
		_, err = r.awaitOwner(ctx, volumes[i].ID, (*report.VolumeStatus).Served)
	}
	return err
}

func (r *Replication) awaitOwner(ctx context.Context, id raid.VolumeID, ready func(*report.VolumeStatus) bool) (
	*Status, error) {
	st, v, err := r.cluster.awaitVolume(ctx, id, ownerWait, ready)
	if err != nil || ready(v) {
		return st, err
	}
	next := "see clade status, then repeat the command"
	if v.Group != "" {
		next += ". " + ifMemberIsLost(v)
	}
	return nil, fail(api.CodeNoAnswer, next, "volume %s is not served", v.Title())
}

// demotion describes the demotion of a volume or group. In a split brain, no promotion can follow.
func demotion(dryRun bool, x *api.Replication) *api.Result {
	result := newResult(dryRun, subject(x)+" is demoted, and hosts can no longer use it.")
	if x.State != api.ReplicationSplitBrain {
		result.Effects = append(result.Effects,
			fmt.Sprintf("To complete the switchover, run on %s: %s", x.Peer, report.PeerCommand(x, "promote")),
			"To undo the demotion, run here: "+report.LinkCommand(x, "promote"))
	}
	return result
}

// Demote makes a primary a replica, after a final recovery point. Repeating it changes nothing.
func (r *Replication) Demote(ctx context.Context, volume string, opt api.DemoteOptions) (*api.Result, error) {
	v, err := r.withRole(ctx, volume, "demote")
	if err != nil {
		return nil, err
	}
	x := v.Replication
	if x.Role == api.RoleReplica {
		return unchanged(opt.DryRun, x), nil
	}
	result := demotion(opt.DryRun, x)
	warnings, err := r.links.CheckDemote(ctx, v.ID, opt.Force)
	if err != nil {
		return nil, err
	}
	result.Warnings = append(result.Warnings, warnings...)
	err = r.cluster.checkClosed(ctx, v, opt.Force, result, "replication", "demote", v.Address)
	if err != nil || opt.DryRun {
		return result, err
	}
	err = r.links.Demote(ctx, v.ID, opt.Force)
	if r.audit(ctx, "replication demote "+v.Address, err); err != nil {
		return nil, err
	}
	result.Replication, err = r.await(ctx, v, hasRole(api.RoleReplica))
	return result, err
}

// subject names the local side of a link at the start of a sentence.
func subject(x *api.Replication) string { return cmp.Or(x.Address, "Group "+x.Group) }

func hasRole(role string) func(*api.Replication) bool {
	return func(x *api.Replication) bool { return x.Role == role }
}

func unchanged(dryRun bool, x *api.Replication) *api.Result {
	result := newResult(dryRun, fmt.Sprintf("%s is already the %s; nothing changes.", subject(x), x.Role))
	result.Replication = x
	if x.Diverged() {
		result.Warnings = append(result.Warnings, fmt.Sprintf("It may lack writes that were made on %s, because the "+
			"two sides have diverged. See: clade replication status", x.Peer))
	}
	return result
}

// Promote makes a replica the primary. Without force, the other side must have been demoted.
func (r *Replication) Promote(ctx context.Context, volume string, opt api.PromoteOptions) (*api.Result, error) {
	if opt.At != "" && !opt.Force {
		return nil, invalid("promoting an older snapshot discards writes, so it needs force")
	}
	v, err := r.withRole(ctx, volume, "promote")
	if err != nil {
		return nil, err
	}
	x := v.Replication
	switch {
	case x.Role == api.RolePrimary && opt.At != "":
		return nil, fail(api.CodeConflict, "to return to a snapshot: "+
			refusal.Command("snapshot", "rollback", v.Address+"@"+opt.At), "volume %s is already primary", v.Address)
	case x.Role == api.RolePrimary:
		return unchanged(opt.DryRun, x), nil
	}
	result := newResult(opt.DryRun,
		fmt.Sprintf("%s is primary. No writes were lost. %s is now its replica.", v.Address, report.FarSide(x)))
	what := "replication promote " + v.Address
	if opt.Force {
		if opt.At, err = r.describeForced(ctx, v, opt.At, result); err != nil {
			return nil, err
		}
		what += fmt.Sprintf(" --force, with data that is %s old", report.SecondsText(*result.DataAgeSeconds))
	}
	if v.Access == report.AccessNobody {
		result.Effects = append(result.Effects,
			"No host may use it yet: "+refusal.Command("volume", "attach", v.Address, "HOST"))
	}
	if opt.DryRun {
		return result, r.links.CheckPromote(ctx, v.ID, opt.Force, opt.At)
	}
	err = r.links.Promote(ctx, v.ID, opt.Force, opt.At)
	if r.audit(ctx, what, err); err != nil {
		return nil, err
	}
	// A stopped replica becomes a volume without a role.
	_, v, err = r.cluster.awaitVolume(ctx, v.ID, peerWait, func(v *report.VolumeStatus) bool {
		return v.Replication == nil || v.Replication.Role == api.RolePrimary
	})
	if err != nil {
		return nil, err
	}
	result.Replication = v.Replication
	return result, nil
}

// describeForced says in the result how old the data of a forced promotion is. at is the name or id
// of a snapshot, or empty for the newest point; describeForced returns its name.
func (r *Replication) describeForced(ctx context.Context, v *report.VolumeStatus, at string, result *api.Result) (
	string, error) {
	x := v.Replication
	age, source := x.LagSeconds, "its newest recovery point"
	if at != "" {
		_, _, snapshot, err := r.cluster.findSnapshot(ctx, r.cluster.status, v.Address, at)
		if err != nil {
			return "", err
		}
		at, source = snapshot.Name, "snapshot "+snapshot.Name
		if at != x.CurrentPoint {
			age = max(age, time.Since(time.UnixMilli(snapshot.CreatedMs)).Seconds())
		}
	}
	describeForcedPoint(result, x, source, age, x.Own && (at == "" || at == x.CurrentPoint))
	return at, nil
}

// describeForcedPoint describes the forced promotion of data that is not the other side's newest.
// own says that the data is this side's own, from before its resync.
func describeForcedPoint(result *api.Result, x *api.Replication, source string, age float64, own bool) {
	data := fmt.Sprintf("the data of %s, which is %s old.", source, report.SecondsText(age))
	if own {
		data = "the data that it had before its resync."
	} else if age < 0 {
		data = fmt.Sprintf("the data of %s. Its age is unknown, because a clock was set back.", source)
	}
	result.DataAgeSeconds, result.Effects = &age, []string{subject(x) + " is primary, with " + data}
	if x.Damaged {
		result.Warnings = append(result.Warnings,
			"The replica is damaged: some of its blocks cannot be read, or differ from the primary's.")
	}
	switch {
	case x.State == api.ReplicationStopped:
	case own:
		result.Warnings = append(result.Warnings, fmt.Sprintf("If %s is primary too, status will show a split brain.",
			report.FarSide(x)))
	case x.State == api.ReplicationDemoted || x.State == api.ReplicationSending: // so neither side was primary
		result.Warnings = append(result.Warnings, fmt.Sprintf("If %s has later writes, they are missing here. If "+
			"status shows a split brain or asks for a resync, run there: %s", report.FarSide(x),
			report.PeerCommand(x, "resync")))
	default:
		result.Warnings = append(result.Warnings, fmt.Sprintf("Later writes to %s are missing here. Keep hosts away "+
			"from it, and when %s is reachable, run there: %s", report.FarSide(x), x.Peer,
			report.PeerCommand(x, "resync")))
	}
}

// Resync keeps a volume's contents as a snapshot, and makes it a replica of the other side.
func (r *Replication) Resync(ctx context.Context, volume string, opt api.DemoteOptions) (*api.Result, error) {
	v, err := r.withRole(ctx, volume, "resync")
	if err != nil {
		return nil, err
	}
	warnings, err := r.links.CheckResync(ctx, v.ID, opt.Force)
	if err != nil {
		return nil, err
	}
	opt.Force = opt.Force || openOnlyBeforeOutage(v)
	result := newResult(opt.DryRun, fmt.Sprintf("%s becomes a replica, and receives the contents of %s. "+
		"Its present contents are kept as a snapshot.", v.Address, report.FarSide(v.Replication)))
	result.Warnings = append(result.Warnings, warnings...)
	err = r.cluster.checkClosed(ctx, v, opt.Force, result, "replication", "resync", v.Address)
	if err != nil || opt.DryRun {
		return result, err
	}
	result.UndoSnapshot, err = r.links.Resync(ctx, v.ID, opt.Force)
	if r.audit(ctx, "replication resync "+v.Address, err); err != nil {
		return nil, err
	}
	kept := ""
	if result.UndoSnapshot != "" {
		kept = fmt.Sprintf(" Its previous contents are kept as %s@%s.", v.Address, result.UndoSnapshot)
	}
	x, err := r.await(ctx, v, following)
	if err != nil {
		return nil, err
	}
	describeResync(result, kept, v.Replication, x)
	return result, nil
}

// following reports whether a resync has found its common point, or is receiving. The other side
// must stay primary until then, and the operator's next command may demote it.
func following(x *api.Replication) bool {
	return x.Role == api.RoleReplica && (x.State == api.ReplicationIdle || x.State == api.ReplicationReceiving) &&
		!x.Damaged
}

// describeResync says how far a resync has come. kept is a sentence about its snapshot, or empty.
func describeResync(result *api.Result, kept string, before, x *api.Replication) {
	progress := "Receiving the differences."
	switch {
	case x.Message != "":
		progress = "Nothing is being received: " + x.Message + "."
	case x.Damaged:
		progress = "Its repair needs a full transfer, which continues in the background."
	case before.Damaged:
		progress = "It has been repaired."
	}
	result.Effects = []string{fmt.Sprintf("%s is now a replica.%s %s", subject(x), kept, progress)}
	result.Replication = x
	if !following(x) || x.Transfer != nil && x.Transfer.Full {
		result.Warnings = append(result.Warnings, fmt.Sprintf("Before a switchover, wait for the resync on %s: %s",
			x.Peer, report.PeerCommand(x, "sync")))
	}
}

// openOnlyBeforeOutage reports whether a volume counts as open only on hosts that have been silent
// since the nodes were restarted. Hosts that fail together with their site never close it.
func openOnlyBeforeOutage(v *report.VolumeStatus) bool {
	open := slices.DeleteFunc(slices.Clone(v.Clients), func(c report.ClientStatus) bool { return !c.Open || c.Former })
	return len(open) > 0 && !slices.ContainsFunc(open, func(c report.ClientStatus) bool { return c.HeardAgeNs >= 0 })
}
