package service

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
)

const (
	// growWait is how long a request waits for a growth before it reports an operation instead.
	growWait = 3 * time.Second
)

// Volumes lists the volumes that the options select.
func (s *Service) Volumes(ctx context.Context, opt api.ListOptions) ([]api.Volume, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	listed, trashed := report.SplitTrash(st.Cluster.Volumes)
	if opt.Trash {
		listed = trashed
	}
	selected, err := SelectStatus(listed, opt)
	if err != nil {
		return nil, err
	}
	running := s.cluster.operations(ctx, st)
	return collect(selected, func(v *report.VolumeStatus) api.Volume { return *volumeOf(v, running) }), nil
}

// Volume returns one volume.
func (s *Service) Volume(ctx context.Context, name string) (*api.Volume, error) {
	st, v, err := lookUp(ctx, s.cluster.about(name).status, findVolume, name)
	if err != nil {
		return nil, err
	}
	return volumeOf(v, s.cluster.operations(ctx, st)), nil
}

func volumeOf(v *report.VolumeStatus, running []api.Operation) *api.Volume {
	out := &api.Volume{
		ID: uint64(v.ID), Name: v.Name, Address: v.Address, Slot: int(v.Slot), Serial: v.Serial,
		SizeBytes: v.SizeBytes, RawBytes: v.DisksBytes, Thin: v.Thin, Strict: v.Strict,
		AllocatedBytes: v.AllocatedBytes, WrittenBytes: v.WrittenBytes, Tolerates: v.Tolerates,
		Layout: v.Layout, FailureDomain: string(v.Domain), Health: v.Health, Condition: v.Condition, Node: v.OwnerName,
		Access: cmp.Or(v.Access, api.AccessOpen), Hosts: append([]string{}, v.Attached...), NVMe: v.NVMe,
		Reservation: v.Reservation, Shared: v.Shared,
		Origin: originOf(v.Origin), Clones: append([]string{}, v.Clones...),
		Labels: v.Labels, Operations: []api.Operation{}, Replication: v.Replication, Group: v.Group, Backups: v.Backups,
	}
	out.Class, out.ClassNamed = string(v.Class), v.ClassNamed
	out.Protected, out.TrashSeconds, out.Trash = v.Protected, v.TrashSeconds, v.Trash
	for _, id := range v.OutsideClass {
		out.OutsideClass = append(out.OutsideClass, uint32(id))
	}
	out.Clients = collect(v.Clients, func(c *report.ClientStatus) api.Initiator {
		return api.Initiator{MAC: c.MAC.String(), Host: c.Host, Open: c.Open, Fenced: c.ShutOut || c.Former}
	})
	if io := v.IO; io != nil {
		out.IO = &api.IO{
			ReadIOPS: io.ReadIOPS, ReadBytesPerSecond: io.ReadBytesPerSecond, ReadLatencyNs: io.ReadLatencyNs,
			WriteIOPS: io.WriteIOPS, WriteBytesPerSecond: io.WriteBytesPerSecond, WriteLatencyNs: io.WriteLatencyNs,
		}
	}
	if l := v.Limit; l != nil {
		out.Limit = api.Limit{IOPS: l.IOPS, MBps: l.MBps, Throttled: l.Throttled}
	}
	if v.Space != nil {
		out.SnapshotCount = v.Space.Snapshots
	}
	if f := v.Fragmentation(); f != nil {
		out.FragmentationPercent = f.Percent
	}
	for _, op := range running {
		if op.Volume == v.Name {
			out.Operations = append(out.Operations, op)
		}
	}
	return out
}

// UpdateVolume changes a volume. The changes are validated together but applied one by one.
func (s *Service) UpdateVolume(ctx context.Context, name string, change api.VolumeUpdate) (*api.Volume, error) {
	st, v, err := lookUp(ctx, s.cluster.about(name).latest, findVolume, name)
	if err != nil {
		return nil, err
	}
	commands, err := updateCommands(st, v, change)
	if err != nil {
		return nil, err
	}
	if len(change.Labels) > 0 {
		c := &membership.SetLabels{Vol: v.ID, Labels: change.Labels}
		if err := s.checkRetention(ctx, st, c, newResult(false)); err != nil {
			return nil, err
		}
	}
	limit, finished := time.Duration(0), func(*report.VolumeStatus) bool { return true }
	for _, c := range commands {
		switch c := c.(type) {
		case membership.AccessChange:
			err = s.cluster.changeAccess(ctx, st, 0, c)
		case *membership.Handoff:
			err = s.handOff(ctx, c)
		case *membership.SetStrict:
			err = s.cluster.setStrict(ctx, v, c)
		case *membership.Grow:
			if !change.NoWait {
				limit, finished = growWait, func(v *report.VolumeStatus) bool { return v.Growing == "" && v.Active }
			}
			err = s.cluster.grow(ctx, c, change.FromBytes)
		default:
			_, err = s.cluster.propose(ctx, c)
		}
		if err != nil {
			return nil, err
		}
	}
	if st, v, err = s.cluster.awaitVolume(ctx, v.ID, limit, finished); err != nil {
		return nil, err
	}
	return volumeOf(v, s.cluster.operations(ctx, st)), nil
}

// updateCommands validates a change. A growth comes last, because it would overtake a handoff.
func updateCommands(st *Status, v *report.VolumeStatus, change api.VolumeUpdate) ([]membership.Body, error) {
	var commands []membership.Body
	if change.Name != "" && change.Name != v.Name {
		if err := checkRename(v, change); err != nil {
			return nil, err
		}
		commands = append(commands, &membership.VolumeRename{Vol: v.ID, Name: change.Name})
	}
	if change.Protected != nil {
		c := &membership.SetProtected{Vol: v.ID, On: *change.Protected, Seen: st.Cluster.Applied}
		commands = append(commands, c)
	}
	if change.TrashPeriod != "" {
		c, err := ParseTrashPeriod(v.ID, change.TrashPeriod)
		if err != nil {
			return nil, err
		}
		commands = append(commands, c)
	}
	if l := change.Limit; l != nil {
		limit := membership.Limit{IOPS: *cmp.Or(l.IOPS, new(uint32)), MBps: *cmp.Or(l.MBps, new(float64))}
		if err := limit.Valid(); err != nil {
			return nil, invalid("%v", err)
		}
		commands = append(commands, &membership.SetLimit{Vol: v.ID, IOPS: l.IOPS, MBps: l.MBps})
	}
	if len(change.Labels) > 0 {
		set := maps.Clone(change.Labels)
		maps.DeleteFunc(set, func(_, value string) bool { return value == "" }) // these are removed
		if err := membership.Labels(set).Valid(); err != nil {
			return nil, invalid("%v", err)
		}
		commands = append(commands, &membership.SetLabels{Vol: v.ID, Labels: change.Labels})
	}
	if domain := membership.FailureDomain(change.FailureDomain); domain != "" {
		commands = append(commands, &membership.SetDomain{Vol: v.ID, Domain: domain})
	}
	switch change.Access {
	case "":
	case api.AccessOpen:
		commands = append(commands, &membership.VolumeAttach{Vol: v.ID, Everybody: true})
	case api.AccessNobody:
		commands = append(commands, &membership.VolumeDetach{Vol: v.ID, Everybody: true, Force: change.Force})
	default:
		return nil, invalid("access %.40q: choose open or nobody", change.Access)
	}
	if change.Node != "" {
		n, err := findNode(st, change.Node)
		switch {
		case err != nil:
			return nil, err
		case n.Draining:
			return nil, fail(api.CodeConflict, "to let it serve again: "+refusal.Command("drain", n.Name, "--undo"),
				"node %s is draining", n.Name)
		case n.ID != v.Owner || !v.Active:
			commands = append(commands, &membership.Handoff{Vol: v.ID, Epoch: v.Epoch, Target: n.ID})
		}
	}
	if change.Strict != nil { // after a handoff, which names the present epoch
		commands = append(commands, &membership.SetStrict{Vol: v.ID, On: *change.Strict})
	}
	if change.SizeBytes > v.SizeBytes && v.IsReplica() {
		return nil, fail(api.CodeConflict, "grow the primary, "+report.FarSide(v.Replication),
			"volume %s is a replica, which grows with its primary", v.Address)
	}
	if change.SizeBytes != 0 {
		c, err := growCommand(st, v, change)
		if err != nil {
			return nil, err
		}
		commands = append(commands, c)
	}
	return commands, nil
}

// checkRename protects the prefixes by which the CSI driver recognizes its own volumes.
func checkRename(v *report.VolumeStatus, change api.VolumeUpdate) error {
	ofCSI := func(name string) bool { return strings.HasPrefix(name, "csi-") || strings.HasPrefix(name, "csi.") }
	switch err := checkVolumeName(change.Name); {
	case err != nil || change.Force:
		return err
	case ofCSI(v.Name):
		force := refusal.Command("volume", "rename", v.Address, change.Name, "--force")
		return fail(api.CodeInUse, "if no orchestrator uses it any more: "+force,
			"volume %s (%s) belongs to the CSI driver, which looks for it by name", v.Address, v.Name)
	case ofCSI(change.Name):
		return fail(api.CodeConflict, "choose another name, or add --force",
			"the CSI driver would take a volume named %s for one of its own", change.Name)
	}
	return nil
}

var errGrownMeanwhile = fail(api.CodeExists, "", "another request has grown the volume meanwhile")

func growCommand(st *Status, v *report.VolumeStatus, change api.VolumeUpdate) (_ *membership.Grow, err error) {
	c := &membership.Grow{Vol: v.ID, SizeBytes: wholeBlocks(change.SizeBytes)}
	switch {
	case change.FromBytes != 0 && change.FromBytes != v.SizeBytes:
		return nil, errGrownMeanwhile
	case c.SizeBytes < v.SizeBytes:
		return nil, invalid("volume %s has %d bytes and cannot shrink to %d", v.Name, v.SizeBytes, c.SizeBytes)
	}
	c.FromBytes = change.FromBytes
	c.Disks, err = st.diskSet(change.Disks)
	return c, err
}

// grow starts a growth. Feature levels without Grow.FromBytes reveal a concurrent growth only in
// the reply.
func (g gateway) grow(ctx context.Context, c *membership.Grow, fromBytes uint64) error {
	reply, err := g.propose(ctx, c)
	if err == nil && fromBytes != 0 && fromBytes < c.SizeBytes && reply.Grows != nil && *reply.Grows == 0 {
		return errGrownMeanwhile
	}
	return err
}

// handOff returns when the target node serves the volume.
func (s *Service) handOff(ctx context.Context, c *membership.Handoff) error {
	if _, err := s.cluster.propose(ctx, c); err != nil {
		return err
	}
	arrived := func(v *report.VolumeStatus) bool { return v.Owner == c.Target && v.Active }
	_, v, err := s.cluster.awaitVolume(ctx, c.Vol, visibleWait, arrived)
	if err == nil && !arrived(v) {
		return fail(api.CodeUnfinished, "see: clade status", "the handoff of volume %s has not finished", v.Name)
	}
	return err
}
