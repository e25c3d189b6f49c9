//go:build linux

package csi

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/admin/service"
	resources "clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/membership"
)

// controller is the service that changes the cluster.
type controller struct {
	spec.UnimplementedControllerServer
	cluster *cluster
	log     *slog.Logger
	logins  logins
	own     *host // that of this process' node service; nil: it has none
	volumes locks // by id
	names   locks // of what is being created
}

// clusterMax is how long a call waits for the cluster to prepare a volume. Its caller then repeats it.
const clusterMax = time.Minute

// ControllerGetCapabilities implements spec.ControllerServer.
func (*controller) ControllerGetCapabilities(context.Context, *spec.ControllerGetCapabilitiesRequest) (*spec.ControllerGetCapabilitiesResponse, error) {
	out := &spec.ControllerGetCapabilitiesResponse{}
	for _, t := range []spec.ControllerServiceCapability_RPC_Type{
		spec.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME, spec.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME,
		spec.ControllerServiceCapability_RPC_LIST_VOLUMES, spec.ControllerServiceCapability_RPC_GET_CAPACITY,
		spec.ControllerServiceCapability_RPC_EXPAND_VOLUME, spec.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
		spec.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT, spec.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
		spec.ControllerServiceCapability_RPC_CLONE_VOLUME, spec.ControllerServiceCapability_RPC_GET_SNAPSHOT,
	} {
		out.Capabilities = append(out.Capabilities,
			&spec.ControllerServiceCapability{Type: &spec.ControllerServiceCapability_Rpc{Rpc: &spec.ControllerServiceCapability_RPC{Type: t}}})
	}
	return out, nil
}

// change runs a job for one volume, while no other call of this process changes that. It runs it anew if another process was quicker.
func (c *controller) change(ctx context.Context, id string, job func(*api) error) error {
	if err := required("volume_id", id); err != nil {
		return err
	}
	unlock, err := c.volumes.lock(ctx, serialOf(id))
	if err != nil {
		return err
	}
	defer unlock()
	if !poll.Until(ctx, clusterMax, func() bool { err = c.cluster.do(ctx, job); return !is(err, refusal.Changed) }) {
		return status.Errorf(codes.Aborted, "others change this volume at the same time: %v", err)
	}
	return err
}

// goneIsDone is for calls that take something away.
func goneIsDone(err error) error {
	if status.Code(err) == codes.NotFound {
		return nil
	}
	return err
}

func volumeOf(v *report.VolumeStatus) *spec.Volume {
	out := &spec.Volume{VolumeId: VolumeID(v.Serial, Encrypted(v.Labels)), CapacityBytes: int64(usableBytes(v)),
		VolumeContext: map[string]string{addressKey: v.Address}}
	if Encrypted(v.Labels) {
		out.VolumeContext[encryptedKey] = "true"
	}
	return out
}

// users returns the hosts that may write to a volume, and would lose it.
func users(v *report.VolumeStatus) []string {
	out := slices.Clone(v.Attached)
	for _, c := range v.Clients {
		if v.Access == report.AccessOpen && c.Open && !c.Former {
			out = append(out, cmp.Or(c.Host, c.MAC.String()))
		}
	}
	return out
}

// DeleteVolume implements spec.ControllerServer.
func (c *controller) DeleteVolume(ctx context.Context, req *spec.DeleteVolumeRequest) (*spec.DeleteVolumeResponse, error) {
	return &spec.DeleteVolumeResponse{}, goneIsDone(c.change(ctx, req.GetVolumeId(), func(a *api) error {
		v, unused, err := a.watch(ctx, req.GetVolumeId(), time.Second, func(v *report.VolumeStatus) bool { return len(users(v)) == 0 })
		if err != nil {
			return err
		}
		if v.Protected { // the cluster would refuse too, but only after the detach in delete
			return status.Errorf(codes.FailedPrecondition, "%s is protected from deletion; to allow that: %s",
				v.Address, refusal.Command("volume", "protect", v.Address, "off"))
		}
		if !unused {
			return status.Errorf(codes.FailedPrecondition, "%s is in use by %s", v.Address, strings.Join(users(v), ", "))
		}
		if err := service.CheckNoClones(v.Address, v.Clones); err != nil {
			return a.translate(err)
		}
		if err := a.keepsSnapshots(ctx, v); err != nil {
			return err
		}
		return a.delete(ctx, v, false)
	}))
}

// delete deletes a volume that no host has. It returns when this node has heard of that, too: the leader answers the request, and a moment later
// a new volume of the same name would be taken for the old one.
func (a *api) delete(ctx context.Context, v *report.VolumeStatus, skipTrash bool) error {
	s, v, err := a.volume(ctx, v.Serial)
	if err != nil {
		return goneIsDone(err)
	}
	if len(v.Attached) > 0 {
		return status.Errorf(codes.FailedPrecondition, "%s is in use by %s", v.Address, strings.Join(v.Attached, ", "))
	}
	// The cluster would delete an attached volume. It refuses this detach if a host was attached after the status, which may lag.
	err = a.changeAccess(ctx, s, v, &resources.AccessUpdate{Detach: true, Everybody: true})
	if err == nil {
		opt := resources.DeleteOptions{Force: true, SkipTrash: skipTrash && v.TrashSeconds > 0,
			DeleteSnapshots: skipTrash && membership.CapKeepsSnapshots.At(s.FeatureLevel)}
		_, err = a.node.DeleteVolume(ctx, byID(v), opt)
		err = a.translate(err)
	}
	return goneIsDone(err)
}

// ValidateVolumeCapabilities implements spec.ControllerServer.
func (c *controller) ValidateVolumeCapabilities(ctx context.Context, req *spec.ValidateVolumeCapabilitiesRequest) (
	*spec.ValidateVolumeCapabilitiesResponse, error) {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return nil, err
	}
	if len(req.GetVolumeCapabilities()) == 0 {
		return nil, invalid("volume_capabilities are missing")
	}
	var v *report.VolumeStatus
	if err := c.cluster.do(ctx, func(a *api) (err error) { _, v, err = a.volume(ctx, req.GetVolumeId()); return err }); err != nil {
		return nil, err
	}
	_, err := usesOf(req.GetVolumeCapabilities(), Encrypted(v.Labels))
	if err == nil {
		var p *parameters
		if p, err = parseParameters(req.GetParameters()); err == nil {
			err = cmp.Or(p.match(v), matchContext(v, req.GetVolumeContext()))
		}
	}
	if err != nil {
		return &spec.ValidateVolumeCapabilitiesResponse{Message: err.Error()}, nil
	}
	return &spec.ValidateVolumeCapabilitiesResponse{Confirmed: &spec.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: req.GetVolumeContext(), VolumeCapabilities: req.GetVolumeCapabilities(), Parameters: req.GetParameters()}}, nil
}

// matchContext says how a volume context differs from the one that CreateVolume has returned.
// Kubernetes adds keys with a prefix of its own.
func matchContext(v *report.VolumeStatus, given map[string]string) error {
	own := volumeOf(v).GetVolumeContext()
	for key, value := range given {
		if want, known := own[key]; (known && value != want) || (!known && !strings.Contains(key, ".io/")) {
			return fmt.Errorf("the volume context of %s does not have %s=%q", v.Address, key, value)
		}
	}
	return nil
}

// ListVolumes lists all volumes of the cluster, since those that were made by hand can be used as well. A token is the number of the next volume,
// so it stays valid while volumes come and go.
func (c *controller) ListVolumes(ctx context.Context, req *spec.ListVolumesRequest) (*spec.ListVolumesResponse, error) {
	if req.GetMaxEntries() < 0 {
		return nil, invalid("max_entries is negative")
	}
	number, ours := strings.CutPrefix(cmp.Or(req.GetStartingToken(), "from-0"), "from-")
	from, err := strconv.ParseUint(number, 10, 64)
	if !ours || err != nil {
		return nil, status.Errorf(codes.Aborted, "starting_token %q is none of this plugin: begin again without one", req.GetStartingToken())
	}
	out := &spec.ListVolumesResponse{}
	return out, c.cluster.do(ctx, func(a *api) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		slices.SortFunc(s.Volumes, func(a, b report.VolumeStatus) int { return cmp.Compare(a.ID, b.ID) })
		for i := range s.Volumes {
			v := &s.Volumes[i]
			if uint64(v.ID) < from || v.Trash != nil {
				continue
			}
			if most := int(req.GetMaxEntries()); most > 0 && len(out.Entries) == most {
				out.NextToken = "from-" + strconv.FormatUint(uint64(v.ID), 10)
				break
			}
			out.Entries = append(out.Entries, &spec.ListVolumesResponse_Entry{Volume: volumeOf(v)})
		}
		return nil
	})
}

// ControllerExpandVolume returns when the volume is served with its new size. Every node has to follow, also for a block volume: its device keeps
// the old size.
func (c *controller) ControllerExpandVolume(ctx context.Context, req *spec.ControllerExpandVolumeRequest) (*spec.ControllerExpandVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return nil, err
	}
	r := req.GetCapacityRange()
	if r.GetRequiredBytes() == 0 && r.GetLimitBytes() == 0 {
		return nil, invalid("capacity_range is missing")
	}
	size, err := sizeIn(r, 1, 1)
	if err != nil {
		return nil, err
	}
	out := &spec.ControllerExpandVolumeResponse{NodeExpansionRequired: true}
	return out, c.change(ctx, req.GetVolumeId(), func(a *api) error {
		v, err := a.grow(ctx, req.GetVolumeId(), size, r)
		if err == nil {
			out.CapacityBytes = int64(usableBytes(v))
		}
		return err
	})
}

// grow gives a volume a size, unless its size is in the range already.
func (a *api) grow(ctx context.Context, id string, size uint64, r *spec.CapacityRange) (*report.VolumeStatus, error) {
	for range 4 { // others may grow it at the same time, or cancel
		v, steady, err := a.watch(ctx, id, clusterMax, func(v *report.VolumeStatus) bool { return v.Active && v.Growing == "" })
		switch {
		case err != nil:
			return nil, err
		case !steady:
			return nil, status.Errorf(codes.Unavailable, "%s is not served, or still grows. %s See: clade status", v.Address, v.Growing)
		case within(usableBytes(v), r):
			return v, nil
		case usableBytes(v) > size:
			return nil, status.Errorf(codes.OutOfRange, "%s has %d bytes, and cannot shrink", v.Address, usableBytes(v))
		}
		total := size + overhead(Encrypted(v.Labels))
		err = a.update(ctx, v, resources.VolumeUpdate{SizeBytes: total, FromBytes: v.SizeBytes, NoWait: true})
		if err != nil && !is(err, refusal.Exists) {
			return nil, a.tooLarge(ctx, size, err)
		}
	}
	return nil, status.Error(codes.Aborted, "others change the size of this volume at the same time")
}
