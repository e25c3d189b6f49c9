//go:build linux

package csi

import (
	"context"
	"slices"
	"strings"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	resources "clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/membership"
)

// groupController is the service that snapshots several volumes together. Orchestrators select the
// volumes for each snapshot, so it creates no groups.
type groupController struct {
	spec.UnimplementedGroupControllerServer
	cluster *cluster
	names   locks // of the group snapshots that are being taken
}

// GroupControllerGetCapabilities implements spec.GroupControllerServer.
func (*groupController) GroupControllerGetCapabilities(context.Context, *spec.GroupControllerGetCapabilitiesRequest) (
	*spec.GroupControllerGetCapabilitiesResponse, error) {
	rpc := &spec.GroupControllerServiceCapability_RPC{
		Type: spec.GroupControllerServiceCapability_RPC_CREATE_DELETE_GET_VOLUME_GROUP_SNAPSHOT}
	return &spec.GroupControllerGetCapabilitiesResponse{Capabilities: []*spec.GroupControllerServiceCapability{
		{Type: &spec.GroupControllerServiceCapability_Rpc{Rpc: rpc}}}}, nil
}

// CreateVolumeGroupSnapshot implements spec.GroupControllerServer.
func (c *groupController) CreateVolumeGroupSnapshot(ctx context.Context, req *spec.CreateVolumeGroupSnapshotRequest) (
	*spec.CreateVolumeGroupSnapshotResponse, error) {
	sources := req.GetSourceVolumeIds()
	if err := required("name", req.GetName(), "source_volume_ids", strings.Join(sources, "")); err != nil {
		return nil, err
	}
	if err := checkSnapshotParameters(req.GetParameters()); err != nil {
		return nil, err
	}
	if len(sources) > membership.MaxGroupVolumes {
		return nil, status.Errorf(codes.FailedPrecondition, "a group snapshot has at most %d volumes, not %d",
			membership.MaxGroupVolumes, len(sources))
	}
	unlock, err := c.names.lock(ctx, req.GetName())
	if err != nil {
		return nil, err
	}
	defer unlock()
	out := &spec.CreateVolumeGroupSnapshotResponse{}
	return out, c.cluster.do(ctx, func(a *api) error {
		wanted := resources.GroupSnapshotSpec{Name: cladeName(req.GetName())}
		for _, id := range sources {
			_, v, err := a.volume(ctx, id)
			if err != nil {
				return err
			}
			wanted.Volumes = append(wanted.Volumes, byID(v))
		}
		x, err := a.node.Groups().CreateSnapshot(ctx, wanted)
		if err != nil {
			return a.translate(err)
		}
		out.GroupSnapshot, err = a.groupSnapshotMessage(ctx, x)
		return err
	})
}

// GetVolumeGroupSnapshot implements spec.GroupControllerServer.
func (c *groupController) GetVolumeGroupSnapshot(ctx context.Context, req *spec.GetVolumeGroupSnapshotRequest) (
	*spec.GetVolumeGroupSnapshotResponse, error) {
	out := &spec.GetVolumeGroupSnapshotResponse{}
	return out, c.cluster.do(ctx, func(a *api) error {
		x, err := a.groupSnapshot(ctx, req.GetGroupSnapshotId(), req.GetSnapshotIds())
		if err != nil {
			return err
		}
		out.GroupSnapshot, err = a.groupSnapshotMessage(ctx, x)
		return err
	})
}

// DeleteVolumeGroupSnapshot implements spec.GroupControllerServer.
func (c *groupController) DeleteVolumeGroupSnapshot(ctx context.Context, req *spec.DeleteVolumeGroupSnapshotRequest) (
	*spec.DeleteVolumeGroupSnapshotResponse, error) {
	return &spec.DeleteVolumeGroupSnapshotResponse{}, goneIsDone(c.cluster.do(ctx, func(a *api) error {
		x, err := a.groupSnapshot(ctx, req.GetGroupSnapshotId(), req.GetSnapshotIds())
		if err != nil {
			return err
		}
		_, err = a.node.Groups().DeleteSnapshot(ctx, x.ID, resources.ActionOptions{})
		return a.translate(err)
	}))
}

// groupSnapshot finds a group snapshot by its CSI id. If members are given, they must be its own.
func (a *api) groupSnapshot(ctx context.Context, id string, members []string) (*resources.GroupSnapshot, error) {
	if err := required("group_snapshot_id", id); err != nil {
		return nil, err
	}
	if _, err := membership.ParseSetID(id); err != nil { // the admin API would take it for a name
		return nil, status.Errorf(codes.NotFound, "there is no group snapshot %q", id)
	}
	x, err := a.node.Groups().Snapshot(ctx, id)
	if err != nil {
		return nil, a.translate(err)
	}
	unnamed := func(m resources.GroupMember) bool {
		return !slices.ContainsFunc(members, func(id string) bool { return strings.HasSuffix(id, "@"+m.SnapshotID) })
	}
	if len(members) > 0 && (len(members) != len(x.Members) || slices.ContainsFunc(x.Members, unnamed)) {
		return nil, invalid("snapshot_ids are not the %d members of group snapshot %s", len(x.Members), id)
	}
	return x, nil
}

func (a *api) groupSnapshotMessage(ctx context.Context, x *resources.GroupSnapshot) (*spec.VolumeGroupSnapshot, error) {
	out := &spec.VolumeGroupSnapshot{GroupSnapshotId: x.ID, ReadyToUse: x.Complete,
		CreationTime: timestamppb.New(time.UnixMilli(x.CreatedMs))}
	for _, m := range x.Members {
		if m.Lost {
			continue
		}
		v, err := a.node.Volume(ctx, resources.VolumeByID(m.VolumeID))
		if err != nil {
			return nil, a.translate(err)
		}
		member := snapshot{v.Serial, Encrypted(v.Labels),
			wire.Snapshot{ID: m.SnapshotID, Set: x.ID, CreatedMs: x.CreatedMs, SizeBytes: m.SizeBytes}}
		out.Snapshots = append(out.Snapshots, member.message())
	}
	return out, nil
}
