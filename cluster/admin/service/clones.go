package service

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Clones executes the requests that create and flatten instant clones.
type Clones struct {
	cluster   gateway
	creations *creations
}

// Create creates an instant clone and reports whether it is new. If a clone of that name
// already matches the specification, that clone is the result.
func (s *Clones) Create(ctx context.Context, name string, spec api.CloneSpec) (
	_ *api.Volume, created bool, _ error) {
	if spec.FromSnapshot != nil || spec.Receives != "" {
		return nil, false, invalid("a clone takes neither from_snapshot nor receives; name its source in snapshot")
	}
	if spec.DryRun {
		return nil, false, invalid("a clone has no dry run; omit dry_run to create it")
	}
	parent, err := s.findVolume(ctx, name)
	if err != nil {
		return nil, false, err
	}
	// The parent's owner knows the real defaults. These let the specification be validated.
	full := spec.VolumeSpec
	full.Thin, full.Layout = true, cmp.Or(spec.Layout, parent.Layout)
	full.SizeBytes = cmp.Or(spec.SizeBytes, parent.SizeBytes)
	full.Strict = inheritsStrict(full, parent)
	cluster := s.cluster
	if !spec.Flatten { // only a flatten is checked against the cluster's capacity
		cluster = cluster.about(spec.Name)
	}
	id, created, err := s.creations.ensureVolume(ctx, cluster, full, creation{
		same: func(st *Status, v *report.VolumeStatus) error { return checkSameClone(st, v, parent, spec) },
		create: func(st *Status, c *membership.Create) (raid.VolumeID, error) {
			if err := checkThickFlatten(st, parent, c.Layout); err != nil && spec.Flatten {
				return 0, err
			}
			return s.askParent(ctx, parent, spec, *c)
		},
	})
	if err != nil {
		return nil, false, err
	}
	v, err := s.cluster.awaitServed(ctx, id, spec.NoWait)
	return v, created, err
}

// askParent has the parent's owner create the volume that c describes.
func (s *Clones) askParent(ctx context.Context, parent *report.VolumeStatus, spec api.CloneSpec,
	c membership.Create) (raid.VolumeID, error) {
	if spec.SizeBytes == 0 {
		c.SizeBytes = 0
	}
	if spec.Layout == "" {
		c.Layout.K, c.Layout.M = 0, 0
	}
	if spec.UnitBytes == 0 {
		c.Layout.UnitBytes = 0
	}
	q := wire.SnapshotRequest{Op: wire.SnapshotClone, Clone: &wire.CloneRequest{Volume: c, Flatten: spec.Flatten}}
	if spec.Snapshot != "" {
		source := api.VolumeByID(uint64(parent.ID))
		_, _, x, err := s.cluster.findSnapshot(ctx, s.cluster.about(source).status, source, spec.Snapshot)
		if err != nil {
			return 0, err
		}
		q.Name, q.ID = x.Name, x.ID
	}
	reply, err := s.cluster.execute(ctx, wire.AdminRequest{Kind: "snapshot", Vol: parent.ID, Snapshot: &q})
	if err != nil {
		return 0, err
	}
	if err := s.cluster.node.Barrier(ctx); err != nil { // the owner may be ahead of this node
		return 0, err
	}
	id := reply.Snapshots.Clone
	if len(c.Disks) > 0 && len(c.Chosen) == 0 { // at an older feature level, the pin is a second command
		_, err = s.cluster.propose(ctx, &membership.VolumeMove{Vol: id, Disks: c.Disks, Add: true})
	}
	return id, err
}

func (s *Clones) findVolume(ctx context.Context, name string) (*report.VolumeStatus, error) {
	_, v, err := lookUp(ctx, s.cluster.about(name).latest, findVolume, name)
	return v, err
}

// checkSameClone returns an error unless the request that created a volume may have been this one.
func checkSameClone(st *Status, v, parent *report.VolumeStatus, spec api.CloneSpec) error {
	o := v.Origin
	if o == nil || o.ParentID != parent.ID || !slices.Contains([]string{"", o.Snapshot, o.SnapshotID}, spec.Snapshot) {
		return fail(api.CodeExists, "choose another name", "volume %s already exists with another origin", v.Name)
	}
	if spec.Flatten && o.State == report.OriginLinked {
		return fail(api.CodeExists, "to flatten it: "+refusal.Command("volume", "flatten", v.Name),
			"volume %s already exists, and is not being flattened", v.Name)
	}
	spec.Thin, spec.SizeBytes = true, cmp.Or(spec.SizeBytes, v.SizeBytes)
	return checkSame(st, v, spec.VolumeSpec)
}

func originOf(o *report.OriginStatus) *api.Origin {
	if o == nil {
		return nil
	}
	return &api.Origin{Volume: o.Parent, VolumeID: uint64(o.ParentID), Snapshot: o.Snapshot, SnapshotID: o.SnapshotID,
		SizeBytes: o.SizeBytes, State: o.State, Unavailable: o.Unavailable}
}

// CheckNoClones returns why a volume or a snapshot cannot be deleted if it has clones. Commands
// call it before they ask for confirmation; the cluster checks again.
func CheckNoClones(what string, clones []string) error {
	switch len(clones) {
	case 0:
		return nil
	case 1:
		return fail(api.CodeInUse, "delete the clone first, or make it independent: "+
			refusal.Command("volume", "flatten", clones[0]), "%s is in use by the clone %s", what, clones[0])
	}
	return fail(api.CodeInUse, "delete each of them first, or make it independent: clade volume flatten CLONE",
		"%s is in use by the clones %s", what, strings.Join(clones, ", "))
}
