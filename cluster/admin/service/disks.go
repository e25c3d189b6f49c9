package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// DiskRequest asks a node to format a device. In JSON it is the body of POST /v1/disk.
type DiskRequest struct {
	api.DiskSpec
	NodeID  raid.NodeID     `json:"-"` // of Node
	Replace raid.DiskID     `json:"replace,omitempty"`
	GiveUp  []raid.VolumeID `json:"give_up,omitempty"`
}

// Formatted is the result of a DiskRequest.
type Formatted struct {
	Disk      raid.DiskID `json:"disk"`
	Destroyed string      `json:"destroyed,omitempty"`
	Warning   string      `json:"warning,omitempty"`
}

func smartOf(s *report.SmartStatus) *api.Smart {
	if s == nil {
		return nil
	}
	return &api.Smart{
		Health: s.Health, WearPercent: s.WearPercent, Error: s.Error, TooHot: s.TooHot, NewDefects: s.NewDefects,
		Defects: api.Defects{
			ReallocatedSectors:   s.Defects["reallocated_sectors"],
			PendingSectors:       s.Defects["pending_sectors"],
			UncorrectableSectors: s.Defects["uncorrectable_sectors"],
			MediaErrors:          s.Defects["media_errors"],
			GrownDefects:         s.Defects["grown_defects"],
		},
	}
}

func (st *Status) diskOf(d *report.DiskStatus) api.Disk {
	out := api.Disk{
		ID: uint32(d.ID), UUID: d.UUID, Node: d.NodeName, Path: d.Label, State: d.State,
		CapacityBytes: d.CapacityMiB << 20, AllocatedBytes: d.UsedMiB << 20, FreeBytes: d.FreeMiB << 20,
		Evacuating: d.Emptying, NeededBy: st.volumeNames(d.NeededBy),
		Model: d.Model, Serial: d.Serial, StablePath: d.StablePath, Smart: smartOf(d.Smart),
		WriteLatencySeconds: float64(d.WriteLatencyUs) / 1e6,

		Class: string(d.Class), DetectedClass: string(d.DetectedClass), ClassGuessed: d.ClassGuessed,
		UnlikeClass: string(d.UnlikeClass),
	}
	if d.WrittenMiB != nil {
		out.WrittenBytes = new(*d.WrittenMiB << 20)
	}
	return out
}

// Disks lists the disks of all nodes.
func (s *Service) Disks(ctx context.Context) ([]api.Disk, error) {
	st, err := s.cluster.outline(ctx)
	if err != nil {
		return nil, err
	}
	return collect(st.Cluster.Disks, st.diskOf), nil
}

// Disk returns one disk, by id or UUID.
func (s *Service) Disk(ctx context.Context, id string) (*api.Disk, error) {
	st, d, err := lookUp(ctx, s.cluster.outline, findDisk, id)
	if err != nil {
		return nil, err
	}
	return new(st.diskOf(d)), nil
}

// diskRequest leaves Node empty for a device of this node.
func (st *Status) diskRequest(spec api.DiskSpec) (DiskRequest, error) {
	if !strings.HasPrefix(spec.Path, "/") {
		return DiskRequest{}, invalid("disk path %.300q is not absolute", spec.Path)
	}
	if spec.Class != "" {
		if err := checkDiskClass(spec.Class); err != nil {
			return DiskRequest{}, err
		}
	}
	q := DiskRequest{DiskSpec: spec}
	q.Exclusive, q.Node = false, ""
	if spec.Node != "" {
		n, err := findNode(st, spec.Node)
		switch {
		case err != nil:
			return DiskRequest{}, err
		case n.ID == st.Cluster.Self:
		case n.State == "down":
			return DiskRequest{}, fail(api.CodeConflict, "retry when clade status shows it as up",
				"node %s is down or unreachable", n.Name)
		default:
			q.Node, q.NodeID = n.Name, n.ID
		}
	}
	return q, nil
}

// format does not invite a repetition after a failure, since the device may have been written.
func (g gateway) format(ctx context.Context, q DiskRequest) (Formatted, error) {
	added, err := g.node.FormatDisk(ctx, q)
	if err != nil && ctx.Err() == nil && !AsError(err).Refused {
		err = fail(api.CodeUnfinished, "", "%v", err)
	}
	return added, err
}

// AddDisk formats a device. If its node already uses it, that disk is the result.
func (s *Service) AddDisk(ctx context.Context, spec api.DiskSpec) (_ *api.Disk, created bool, _ error) {
	st, err := s.cluster.latest(ctx)
	if err != nil {
		return nil, false, err
	}
	q, err := st.diskRequest(spec)
	if err != nil {
		return nil, false, err
	}
	if d := st.existing(spec); d != nil {
		if spec.Class != "" && spec.Class != string(d.Class) {
			return nil, false, fail(api.CodeExists, "to change it: "+refusal.Command("disk", "set", d.ID, "--class",
				spec.Class), "%s is disk %d already, with the class %s", spec.Path, d.ID, d.Class)
		}
		return new(st.diskOf(d)), false, nil
	}
	added, err := s.cluster.format(ctx, q)
	if err != nil {
		return nil, false, err
	}
	if spec.DryRun {
		blank := st.diskOf(&report.DiskStatus{NodeName: spec.Node, Label: spec.Path, State: "ok"})
		blank.Destroyed, blank.Warning = added.Destroyed, added.Warning
		return &blank, false, nil
	}
	d, err := s.newDisk(ctx, added, spec.Path)
	return d, true, err
}

// existing returns the working disk that an earlier request may have made of a device, or nil.
func (st *Status) existing(spec api.DiskSpec) *report.DiskStatus {
	self := st.Cluster.Node(st.Cluster.Self)
	local := first(st.LocalDisks, func(l *LocalDisk) bool { return l.Path == spec.Path })
	return first(st.Cluster.Disks, func(d *report.DiskStatus) bool {
		switch {
		case spec.Exclusive || d.State != "ok" || self == nil || d.NodeName != cmp.Or(spec.Node, self.Name):
			return false
		case d.Node == self.ID:
			return local != nil && d.UUID == local.UUID
		}
		return d.Label == membership.PathText(spec.Path)
	})
}

// newDisk returns a disk that has just been formatted, if possible after it has come into use.
func (s *Service) newDisk(ctx context.Context, added Formatted, path string) (*api.Disk, error) {
	if _, err := s.cluster.latest(ctx); err != nil { // another node may have formatted it
		return nil, err
	}
	_, _, err := s.cluster.await(ctx, visibleWait, func(st *Status) bool {
		d := st.diskByID(added.Disk)
		return d != nil && d.State == "ok"
	})
	if err != nil {
		return nil, err
	}
	d, err := s.Disk(ctx, fmt.Sprint(added.Disk))
	if err == nil {
		// A replacement keeps the old disk's path in the status for a moment.
		d.Path, d.Destroyed, d.Warning = path, added.Destroyed, added.Warning
	}
	return d, err
}

// ReplaceDisk replaces a lost or working disk with a device.
func (s *Service) ReplaceDisk(ctx context.Context, id string, spec api.ReplacementSpec, opt api.ActionOptions) (
	*api.Result, error) {
	st, old, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err != nil {
		return nil, err
	}
	if spec.Class != "" {
		return nil, invalid("a replacement gets its class automatically; change it afterwards: clade disk set")
	}
	q, err := st.diskRequest(spec.DiskSpec)
	if err != nil {
		return nil, err
	}
	opt.DryRun = opt.DryRun || spec.DryRun
	q.Replace, q.DryRun = old.ID, opt.DryRun
	added := Formatted{Disk: st.replacementOf(old.ID, st.existing(spec.DiskSpec))}
	shards := humanize.IBytes(old.UsedMiB << 20)
	transfer := fmt.Sprintf("The shards of disk %d (%s) are rebuilt on it from the other disks.", old.ID, shards)
	if old.State == "ok" && added.Disk != old.ID {
		transfer = fmt.Sprintf("The shards of disk %d (%s) migrate to it; then the old disk is removed.",
			old.ID, shards)
	}
	result := newResult(opt.DryRun, spec.Path+" is formatted, which destroys its contents.", transfer)
	for _, name := range spec.GiveUp {
		v, err := findVolume(st, name)
		if err != nil {
			return nil, err
		}
		q.GiveUp = append(q.GiveUp, v.ID)
		result.Warnings = append(result.Warnings, fmt.Sprintf("Volume %s loses its data with the old disk.", v.Name))
	}
	if added.Disk == 0 {
		added, err = s.cluster.format(ctx, q)
	}
	if err != nil || opt.DryRun {
		return result, err
	}
	if result.Disk, err = s.newDisk(ctx, added, spec.Path); err != nil {
		return nil, err
	}
	kind := api.KindReplace
	if added.Disk == old.ID { // the replacement of a lost disk takes over its id
		kind = api.KindRebuild
	}
	result.Operation, err = s.knownOperation(ctx, operationID(kind, uint64(old.ID)))
	return result, err
}

// replacementOf returns the id of d if an earlier request has made it the replacement of the old
// disk, and that replacement is in progress. Otherwise, or if d is nil, it returns 0.
func (st *Status) replacementOf(old raid.DiskID, d *report.DiskStatus) raid.DiskID {
	switch {
	case d == nil:
	case d.ID == old && !st.rebuildOperation(old).Ended(),
		slices.ContainsFunc(st.Cluster.Moves, func(m report.Move) bool { return m.Disk == old && m.To == d.ID }):
		return d.ID
	}
	return 0
}

// Evacuate migrates a disk's data to the other disks.
func (s *Service) Evacuate(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	st, d, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err != nil {
		return nil, err
	}
	c := &membership.DiskEvacuate{Disk: d.ID, Gen: st.AttachGens[d.ID]}
	result := newResult(opt.DryRun, fmt.Sprintf("Disk %d is evacuated and gets no new shards.", d.ID))
	err = s.planMigration(ctx, c, result, func(m *report.Move) bool { return m.Disk == d.ID })
	if err != nil || opt.DryRun {
		return result, err
	}
	return s.begin(ctx, c, result, api.KindEvacuate, uint64(d.ID))
}

// CancelEvacuation keeps a disk in use. Data that has already been migrated stays where it is.
func (s *Service) CancelEvacuation(ctx context.Context, id string) error {
	st, d, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err == nil && d.Emptying {
		_, err = s.cluster.propose(ctx, &membership.DiskEvacuate{Disk: d.ID, Gen: st.AttachGens[d.ID], Undo: true})
	}
	return err
}

// AttachDisk makes this node use a disk that it finds on its machine.
func (s *Service) AttachDisk(ctx context.Context, id string) error {
	st, d, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(st.LocalDisks, func(x LocalDisk) bool { return x.UUID == d.UUID && !x.Absent }) {
		return fail(api.CodeConflict, fmt.Sprintf("say where it is: clade disk attach %d PATH", d.ID),
			"this node does not find disk %d", d.ID)
	}
	_, err = s.cluster.propose(ctx, &membership.DiskAttach{Disk: d.ID, Node: st.Cluster.Self,
		Gen: st.AttachGens[d.ID], Missing: st.Cluster.MissingDisks()})
	return err
}

// DetachDisk takes a disk offline.
func (s *Service) DetachDisk(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	st, d, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err != nil {
		return nil, err
	}
	stops := "No volume stops."
	if len(d.NeededBy) > 0 {
		stops = "These volumes STOP until then: " + membership.ShortList(d.NeededBy) + "."
	}
	effect := fmt.Sprintf("Disk %d (%s) is not used until it is attached again. %s", d.ID, d.Place(), stops)
	c := &membership.DiskSetState{Disk: d.ID, Gen: st.AttachGens[d.ID], State: membership.DiskDetached}
	return s.cluster.perform(ctx, c, opt, itemized(ctx, effect, append([]string{d.Place()}, d.NeededBy...)))
}

// DismissDisk clears the bad block count of a disk.
func (s *Service) DismissDisk(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	st, d, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err != nil {
		return nil, err
	}
	if d.BadBlocks == 0 {
		return newResult(opt.DryRun, fmt.Sprintf("Disk %d has no bad blocks.", d.ID)), nil
	}
	return s.cluster.perform(ctx, &membership.DiskDismiss{Disk: d.ID, Gen: st.AttachGens[d.ID]}, opt,
		fmt.Sprintf("Disk %d: the bad block count of %d is cleared.", d.ID, d.BadBlocks))
}

// ForgetDisk has a disk delete its orphaned data, as soon as its node runs.
func (s *Service) ForgetDisk(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	st, d, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err != nil {
		return nil, err
	}
	if len(d.Keeps) == 0 {
		return nil, fail(api.CodeConflict, "see what is wrong: clade status", "disk %d has no orphaned data", d.ID)
	}
	effect := fmt.Sprintf("Disk %d (%s) may have the only copy of %s: it will be lost.",
		d.ID, d.Place(), st.Cluster.KeptText(d.Keeps))
	claims := collect(d.Keeps, func(id *raid.VolumeID) string { return fmt.Sprint(*id) })
	c := &membership.DiskForget{Disk: d.ID, Gen: st.AttachGens[d.ID]}
	return s.cluster.perform(ctx, c, opt, itemized(ctx, effect, append(claims, d.Place())))
}

// DeleteDisk removes a disk that holds no shards.
func (s *Service) DeleteDisk(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	_, d, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun,
		fmt.Sprintf("Disk %d (%s) is removed from the cluster.", d.ID, d.Place()))
	if d.KeepsMiB > 0 {
		result.Warnings = append(result.Warnings,
			fmt.Sprintf("It may hold the only copy of %s of orphaned data.", humanize.IBytes(d.KeepsMiB<<20)))
	}
	return result, s.removeDisks(ctx, result, []report.DiskStatus{*d}, func() error {
		return s.cluster.apply(ctx, &membership.DiskRemove{Disk: d.ID}, result)
	})
}

// removeDisks makes a change by which disks leave the cluster, and waits until their keys are
// erased. It fails if a working disk keeps them. For the other disks, the result has a warning.
func (s *Service) removeDisks(ctx context.Context, result *api.Result, leaving []report.DiskStatus,
	change func() error) error {
	for i := range leaving {
		if d := &leaving[i]; d.State != "ok" {
			result.Warnings = append(result.Warnings,
				fmt.Sprintf("Disk %d is not in use, so the cluster's keys may stay on it until you wipe it.", d.ID))
		}
	}
	before, err := s.node.State(ctx)
	if err != nil {
		return err
	}
	if err := change(); err != nil || result.DryRun || !before.Has(membership.CapErasure) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, removalWait)
	defer cancel()
	for i := range leaving {
		d := &leaving[i]
		if row := before.Disk(d.ID); row != nil && d.State == "ok" {
			if err := s.node.AwaitErasure(ctx, before.Node(row.Node), row.UUID); err != nil {
				return fail(api.CodeUnfinished, "on node "+d.NodeName+": "+refusal.Command("disk", "wipe", d.Label),
					"disk %d leaves the cluster, but may still hold its keys: %v", d.ID, err)
			}
		}
	}
	return nil
}
