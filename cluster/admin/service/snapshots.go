package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/membership"
	"clade/raid/blockmap"
)

func snapshotOf(st *Status, v *report.VolumeStatus, x *wire.Snapshot) *api.Snapshot {
	out := &api.Snapshot{ID: x.ID, Name: x.Name, Volume: v.Name, CreatedMs: x.CreatedMs,
		SizeBytes: x.SizeBytes, WrittenBytes: x.WrittenBytes, Scheduled: x.Scheduled,
		Temporary: x.Temporary, Received: x.Received, GroupSnapshotID: x.Set, Group: x.Group}
	out.BackupBase = slices.Contains(x.PinnedBy, "backup")
	out.Clones = append([]string{}, x.Clones...)
	if x.Slot != nil {
		out.Export = &api.Export{Slot: *x.Slot, Address: report.SlotsOf(&st.Cluster).Address(*x.Slot)}
	}
	return out
}

// findSnapshot finds a volume, and its snapshot by name or else by id.
func (g gateway) findSnapshot(ctx context.Context, read func(context.Context) (*Status, error),
	volume, name string) (*Status, *report.VolumeStatus, *wire.Snapshot, error) {
	st, v, err := lookUp(ctx, read, findVolume, volume)
	if err != nil {
		return nil, nil, nil, err
	}
	has, err := g.node.Snapshots(ctx, v.ID)
	if err != nil {
		return nil, nil, nil, err
	}
	x := cmp.Or(first(has.Snapshots, func(x *wire.Snapshot) bool { return x.Name == name }),
		first(has.Snapshots, func(x *wire.Snapshot) bool { return x.ID == name }))
	if x == nil {
		return nil, nil, nil, fail(api.CodeNotFound, "", "volume %s has no snapshot %.300q", v.Name, name)
	}
	return st, v, x, nil
}

// askOwner has the volume's owner execute a request, and returns the snapshot that it has created.
func (g gateway) askOwner(ctx context.Context, v *report.VolumeStatus, q wire.SnapshotRequest) (wire.Snapshot, error) {
	reply, err := g.execute(ctx, wire.AdminRequest{Kind: "snapshot", Vol: v.ID, Snapshot: &q})
	if err != nil || reply.Snapshots == nil || len(reply.Snapshots.Snapshots) == 0 {
		return wire.Snapshot{}, err
	}
	return reply.Snapshots.Snapshots[0], nil
}

// Snapshots lists a volume's snapshots, oldest first.
func (s *Service) Snapshots(ctx context.Context, volume string) ([]api.Snapshot, error) {
	st, v, err := lookUp(ctx, s.cluster.about(volume).status, findVolume, volume)
	if err != nil {
		return nil, err
	}
	has, err := s.node.Snapshots(ctx, v.ID)
	if err != nil {
		return nil, err
	}
	return collect(has.Snapshots, func(x *wire.Snapshot) api.Snapshot { return *snapshotOf(st, v, x) }), nil
}

// Snapshot returns one snapshot.
func (s *Service) Snapshot(ctx context.Context, volume, name string) (*api.Snapshot, error) {
	st, v, x, err := s.cluster.findSnapshot(ctx, s.cluster.about(volume).status, volume, name)
	if err != nil {
		return nil, err
	}
	return snapshotOf(st, v, x), nil
}

// CreateSnapshot creates a snapshot, or returns the existing one of that name and false.
func (s *Service) CreateSnapshot(ctx context.Context, volume string, spec api.SnapshotSpec) (
	_ *api.Snapshot, created bool, _ error) {
	if err := checkSnapshotName(spec.Name); err != nil {
		return nil, false, err
	}
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return nil, false, err
	}
	x, err := s.cluster.askOwner(ctx, v, wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: spec.Name})
	if rejectedAs(err, refusal.Exists) && !spec.Exclusive {
		existing, err := s.Snapshot(ctx, volume, spec.Name)
		return existing, false, err
	}
	if err != nil {
		return nil, false, err
	}
	return snapshotOf(st, v, &x), true, nil
}

func checkSnapshotName(name string) error {
	if err := blockmap.CheckName(name); err != nil {
		return invalid("%v", err)
	}
	if name == "." || name == ".." || (addressPattern.MatchString(name) && name[0] == 'e') {
		return invalid("the name %q would be mistaken for a path or an address", name)
	}
	return nil
}

func createdText(x *wire.Snapshot) string {
	return timetext.UTC(time.UnixMilli(x.CreatedMs))
}

// DeleteSnapshot deletes a snapshot.
func (s *Service) DeleteSnapshot(ctx context.Context, volume, name string, opt api.ActionOptions) (*api.Result, error) {
	st, v, x, err := s.cluster.findSnapshot(ctx, s.cluster.about(volume).latest, volume, name)
	if err != nil {
		return nil, err
	}
	if err := NewGroups(s).checkDeletesNoPoint(ctx, st, v, x); err != nil {
		return nil, err
	}
	return deleteSnapshot(ctx, s.cluster, st, v, x, opt)
}

func deleteSnapshot(ctx context.Context, cluster gateway, st *Status, v *report.VolumeStatus, x *wire.Snapshot,
	opt api.ActionOptions) (*api.Result, error) {
	live := except(slices.Clone(x.Clones), v.TrashedClones)
	if err := CheckNoClones(fmt.Sprintf("snapshot %q", x.Name), live); err != nil {
		return nil, err
	}
	if len(x.Clones) > 0 {
		purge := []any{"volume", "delete", "--purge"}
		for _, clone := range x.Clones {
			purge = append(purge, clone)
		}
		return nil, fail(api.CodeInUse, "wait until they expire, or delete them permanently: "+
			refusal.Command(purge...),
			"snapshot %q is in use by clones in the trash", x.Name)
	}
	if export := snapshotOf(st, v, x).Export; export != nil {
		return nil, fail(api.CodeInUse,
			"to unexport it first: "+refusal.Command("snapshot", "unexport", export.Address),
			"snapshot %q is exported as %s", x.Name, export.Address)
	}
	result := newResult(opt.DryRun,
		fmt.Sprintf("Snapshot %s@%s of %s is permanently deleted.", v.Name, x.Name, createdText(x)),
		"The volume and its other snapshots are not affected.")
	q := wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: x.Name, ID: x.ID}
	_, err := cluster.act(ctx, wire.AdminRequest{Kind: "snapshot", Vol: v.ID, Snapshot: &q}, result)
	return result, err
}

// Rollback returns a volume to a snapshot. The previous contents become another snapshot.
func (s *Service) Rollback(ctx context.Context, volume, name string, opt api.RollbackOptions) (*api.Result, error) {
	if err := checkSnapshotName(opt.UndoPrefix + "20261225-183000-10"); err != nil { // the owner adds the time
		return nil, err
	}
	st, v, x, err := s.cluster.findSnapshot(ctx, s.cluster.about(volume).latest, volume, name)
	if err != nil {
		return nil, err
	}
	if v.IsReplica() {
		return nil, fail(api.CodeConflict, "to use this snapshot in a failover: "+
			report.LinkCommand(v.Replication, "promote", "--force", "--at", x.Name),
			"volume %s is a replica, which only replication may change", v.Address)
	}
	if err := NewGroups(s).checkRestoresNoPoint(ctx, st, v, x); err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun,
		fmt.Sprintf("Volume %s (%s) returns to snapshot %s of %s.", v.Name, v.Address, x.Name, createdText(x)),
		"Its previous contents are kept as a new snapshot, and newer snapshots remain.")
	if v.Space != nil && v.Space.Receiving {
		result.Effects[1] = "The unfinished copy that it is receiving is discarded."
	}
	err = s.cluster.checkClosed(ctx, v, opt.Force, result, "snapshot", "rollback", v.Address+"@"+x.Name)
	if err != nil {
		return nil, err
	}
	q := wire.SnapshotRequest{Op: wire.SnapshotRollback, Name: x.Name, ID: x.ID, Force: opt.Force,
		UndoPrefix: opt.UndoPrefix}
	reply, err := s.cluster.act(ctx, wire.AdminRequest{Kind: "snapshot", Vol: v.ID, Snapshot: &q}, result)
	if err != nil {
		return nil, err
	}
	if kept := reply.Snapshots; kept != nil && len(kept.Snapshots) > 0 && !kept.Discarded {
		result.UndoSnapshot = kept.Snapshots[0].Name
	}
	return result, nil
}

// Export makes a snapshot readable for the volume's hosts, in a slot of its own.
func (s *Service) Export(ctx context.Context, volume, name string, spec api.ExportSpec) (*api.Snapshot, error) {
	var taken error
	for triedSlot := -1; ; {
		st, v, x, err := s.cluster.findSnapshot(ctx, s.cluster.latest, volume, name)
		if err != nil {
			return nil, err
		}
		if !st.Cluster.HasSAN() {
			return nil, fail(api.CodeConflict, "clone the snapshot instead: "+
				refusal.Command("volume", "clone", v.Address+"@"+x.Name, "NAME", "--attach", "HOST"),
				"snapshots are exported only over AoE, and no node has a SAN")
		}
		slot := 0
		switch {
		case x.Slot != nil && (spec.Slot == nil || *spec.Slot == *x.Slot):
			slot = *x.Slot
		case spec.Slot != nil:
			slot, err = *spec.Slot, report.SlotsOf(&st.Cluster).Check(*spec.Slot)
		default:
			if st, err = s.cluster.awaitSlot(ctx, st); err == nil {
				slot, err = report.SlotsOf(&st.Cluster).Next()
			}
		}
		if err != nil {
			return nil, err
		}
		if slot == triedSlot {
			return nil, taken
		}
		q := wire.SnapshotRequest{Op: wire.SnapshotShow, Name: x.Name, ID: x.ID, Slot: &slot}
		if _, err = s.cluster.askOwner(ctx, v, q); err == nil {
			x.Slot = &slot
			return snapshotOf(st, v, x), nil
		}
		if !rejectedAs(err, refusal.Exists) {
			return nil, err
		}
		triedSlot, taken = slot, err
	}
}

// Unexport frees the slot of a snapshot. It succeeds if the snapshot is not exported.
func (s *Service) Unexport(ctx context.Context, volume, name string, opt api.ActionOptions) (*api.Result, error) {
	_, v, x, err := s.cluster.findSnapshot(ctx, s.cluster.about(volume).latest, volume, name)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun, fmt.Sprintf("Snapshot %s of volume %s is not exported.", x.Name, v.Name))
	if export := first(v.Shown, func(e *report.ShownStatus) bool { return e.Snapshot == x.ID }); export != nil {
		result.Effects[0] = fmt.Sprintf("Hosts can no longer read %s. Snapshot %s of volume %s is kept.",
			export.Address, x.Name, v.Name)
		if open := export.OpenOn(); len(open) > 0 {
			result.Warnings = append(result.Warnings, "It may still be open on "+membership.ShortList(open)+".")
		}
	}
	if !opt.DryRun {
		_, err = s.cluster.askOwner(ctx, v, wire.SnapshotRequest{Op: wire.SnapshotHide, Name: x.Name, ID: x.ID})
	}
	return result, err
}

// Schedule returns a volume's snapshot schedule.
func (s *Service) Schedule(ctx context.Context, volume string) (*api.Schedule, error) {
	_, v, err := lookUp(ctx, s.cluster.about(volume).status, findVolume, volume)
	if err != nil {
		return nil, err
	}
	has, err := s.node.Snapshots(ctx, v.ID)
	if err != nil {
		return nil, err
	}
	return cmp.Or(has.Schedule, &api.Schedule{}), nil
}

// SetSchedule replaces a volume's snapshot schedule.
func (s *Service) SetSchedule(ctx context.Context, volume string, x api.Schedule) (*api.Schedule, error) {
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return nil, err
	}
	if x, err = checkSchedule(x, st.Cluster.FeatureLevel); err != nil {
		return nil, err
	}
	preview := func() (*api.Result, error) { return s.PreviewSchedule(ctx, api.VolumeByID(uint64(v.ID)), x) }
	if !x.Off() || (v.Space != nil && v.Space.Ruled != nil) { // otherwise all snapshots stay
		if err := checkLoss(ctx, preview); err != nil {
			return nil, err
		}
	}
	q := wire.SnapshotRequest{Op: wire.SnapshotSchedule, Schedule: &x}
	if _, err := s.cluster.askOwner(ctx, v, q); err != nil {
		return nil, err
	}
	return s.Schedule(ctx, volume)
}
