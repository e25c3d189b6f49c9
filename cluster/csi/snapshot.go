//go:build linux

package csi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/service"
	resources "clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
)

// snapshot is one with the serial number of its volume. It lies in that volume, so its CSI id names both.
type snapshot struct {
	volume    string
	encrypted bool
	wire.Snapshot
}

var snapshotID = regexp.MustCompile(`^(.+)@([0-9a-f]{32})$`)

func (s *snapshot) id() string { return s.volume + "@" + s.ID }

func (s *snapshot) usableBytes() uint64 { return UsableBytes(s.SizeBytes, s.encrypted) }

func (s *snapshot) message() *spec.Snapshot {
	return &spec.Snapshot{SnapshotId: s.id(), SourceVolumeId: VolumeID(s.volume, s.encrypted),
		SizeBytes: int64(s.usableBytes()), ReadyToUse: true,
		CreationTime: timestamppb.New(time.UnixMilli(s.CreatedMs)), GroupSnapshotId: s.Set}
}

// listSnapshots asks a volume's owner: the status may not show yet that a volume has its first snapshot.
func (a *api) listSnapshots(ctx context.Context, v *report.VolumeStatus) (*wire.SnapshotReply, error) {
	reply := &wire.SnapshotReply{}
	if v.Space == nil && !v.Active {
		return reply, nil
	}
	return reply, a.call(ctx, 20*time.Second, http.MethodGet, fmt.Sprintf("%s?volume=%d", lowlevel.PathSnapshots, v.ID), nil, reply)
}

const askedVolumesMax = 256

// worthAsking reports whether a search of a number of volumes asks this one for its snapshots.
// Asking thousands takes seconds, so a large search trusts the status, which may lag by a moment.
func worthAsking(v *report.VolumeStatus, volumes int) bool {
	return volumes <= askedVolumesMax || (v.Space != nil && (!v.Space.Known || v.Space.Snapshots > 0))
}

// snapshots returns those of some volumes.
func (a *api) snapshots(ctx context.Context, volumes ...report.VolumeStatus) ([]snapshot, error) {
	each := make([][]snapshot, len(volumes))
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(16)
	for i := range volumes {
		if len(volumes) > 1 && volumes[i].Space == nil { // it never had one
			continue
		}
		asking.Go(func() error {
			reply, err := a.listSnapshots(ctx, &volumes[i])
			for _, s := range reply.Snapshots {
				if !s.Temporary { // it disappears with its clone or its transfer
					each[i] = append(each[i], snapshot{volumes[i].Serial, Encrypted(volumes[i].Labels), s})
				}
			}
			return goneIsDone(err)
		})
	}
	err := asking.Wait()
	return slices.Concat(each...), err
}

// snapshot finds one by its CSI id.
func (a *api) snapshot(ctx context.Context, id string) (*report.VolumeStatus, *snapshot, error) {
	missing := status.Errorf(codes.NotFound, "there is no snapshot %q", id)
	m := snapshotID.FindStringSubmatch(id)
	if m == nil {
		return nil, nil, missing
	}
	_, v, err := a.volume(ctx, m[1])
	if err != nil {
		return nil, nil, err
	}
	all, err := a.snapshots(ctx, *v)
	if err != nil {
		return nil, nil, err
	}
	if i := slices.IndexFunc(all, func(s snapshot) bool { return s.ID == m[2] }); i >= 0 {
		return v, &all[i], nil
	}
	return nil, nil, missing
}

// keepsSnapshots refuses to delete a volume with snapshots of CSI or of an operator, which
// would be deleted with it.
func (a *api) keepsSnapshots(ctx context.Context, v *report.VolumeStatus) error {
	all, err := a.snapshots(ctx, *v)
	if i := slices.IndexFunc(all, func(s snapshot) bool { return madeHere(s.Name) }); i >= 0 {
		return status.Errorf(codes.FailedPrecondition, "%s holds snapshots, such as %s: delete them first", v.Address, all[i].Name)
	}
	if i := slices.IndexFunc(all, func(s snapshot) bool { return service.IsManual(&s.Snapshot) }); i >= 0 {
		return status.Errorf(codes.FailedPrecondition, "%s has manual snapshots; delete them first, as with: %s",
			v.Address, refusal.Command("snapshot", "delete", v.Address+"@"+all[i].Name))
	}
	return err
}

// CreateSnapshot keeps the volume as it is at this moment, as a loss of power would leave it.
func (c *controller) CreateSnapshot(ctx context.Context, req *spec.CreateSnapshotRequest) (*spec.CreateSnapshotResponse, error) {
	if err := required("name", req.GetName(), "source_volume_id", req.GetSourceVolumeId()); err != nil {
		return nil, err
	}
	if err := checkSnapshotParameters(req.GetParameters()); err != nil {
		return nil, err
	}
	name := cladeName(req.GetName())
	unlock, err := c.names.lock(ctx, "@"+name)
	if err != nil {
		return nil, err
	}
	defer unlock()
	out := &spec.CreateSnapshotResponse{}
	return out, c.change(ctx, req.GetSourceVolumeId(), func(a *api) error {
		_, v, err := a.volume(ctx, req.GetSourceVolumeId())
		if err != nil {
			return err
		}
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		// Names are unique in CSI, and in Clade only within a volume. One that is not served must not hold up the snapshots of all others.
		served := slices.DeleteFunc(slices.Clone(s.Volumes), func(o report.VolumeStatus) bool {
			return (!o.Active || !worthAsking(&o, len(s.Volumes))) && o.ID != v.ID
		})
		all, err := a.snapshots(ctx, served...)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(all, func(s snapshot) bool { return s.Name == name }); i >= 0 {
			if all[i].volume != v.Serial {
				return status.Errorf(codes.AlreadyExists, "volume %q has a snapshot of that name", all[i].volume)
			}
			if all[i].Set != "" {
				return status.Error(codes.AlreadyExists, "a group snapshot has that name")
			}
			out.Snapshot = all[i].message()
			return nil
		}
		made, err := a.takeSnapshot(ctx, v, name)
		if err != nil {
			return err
		}
		out.Snapshot = made.message()
		listed := func(v *report.VolumeStatus) bool { return worthAsking(v, len(s.Volumes)) }
		if !listed(v) {
			_, _, err = a.watch(ctx, v.Serial, clusterMax, listed)
		}
		return err
	})
}

func checkSnapshotParameters(parameters map[string]string) error {
	for key := range parameters {
		if !strings.HasPrefix(key, kubernetesKeys) {
			return invalid("unknown parameter %q: snapshots have none", key)
		}
	}
	return nil
}

// takeSnapshot returns the volume's snapshot of a name, which it takes if there is none.
func (a *api) takeSnapshot(ctx context.Context, v *report.VolumeStatus, name string) (*snapshot, error) {
	s, err := a.node.CreateSnapshot(ctx, byID(v), resources.SnapshotSpec{Name: name})
	if err != nil {
		return nil, a.translate(err)
	}
	// Lists of all volumes skip those whose status shows no snapshot yet.
	_, _, err = a.watch(ctx, v.Serial, clusterMax, func(v *report.VolumeStatus) bool { return v.Space != nil })
	made := wire.Snapshot{Name: s.Name, ID: s.ID, CreatedMs: s.CreatedMs, SizeBytes: s.SizeBytes}
	return &snapshot{v.Serial, Encrypted(v.Labels), made}, err
}

func (a *api) deleteSnapshot(ctx context.Context, v *report.VolumeStatus, id string) error {
	_, err := a.node.DeleteSnapshot(ctx, byID(v), id, resources.ActionOptions{})
	return goneIsDone(a.translate(err))
}

// DeleteSnapshot implements spec.ControllerServer.
func (c *controller) DeleteSnapshot(ctx context.Context, req *spec.DeleteSnapshotRequest) (*spec.DeleteSnapshotResponse, error) {
	if err := required("snapshot_id", req.GetSnapshotId()); err != nil {
		return nil, err
	}
	m := snapshotID.FindStringSubmatch(req.GetSnapshotId())
	if m == nil {
		return &spec.DeleteSnapshotResponse{}, nil
	}
	return &spec.DeleteSnapshotResponse{}, goneIsDone(c.change(ctx, m[1], func(a *api) error {
		_, v, err := a.volume(ctx, m[1])
		if err != nil {
			return err
		}
		refused := a.deleteSnapshot(ctx, v, m[2])
		if status.Code(refused) != codes.FailedPrecondition {
			return refused
		}
		if _, s, err := a.snapshot(ctx, m[0]); err == nil && s.Set != "" {
			return invalid("the snapshot is a member of group snapshot %s, and is deleted only with it", s.Set)
		}
		return refused
	}))
}

// GetSnapshot implements spec.ControllerServer.
func (c *controller) GetSnapshot(ctx context.Context, req *spec.GetSnapshotRequest) (*spec.GetSnapshotResponse, error) {
	if err := required("snapshot_id", req.GetSnapshotId()); err != nil {
		return nil, err
	}
	out := &spec.GetSnapshotResponse{}
	return out, c.cluster.do(ctx, func(a *api) error {
		_, s, err := a.snapshot(ctx, req.GetSnapshotId())
		if err == nil {
			out.Snapshot = s.message()
		}
		return err
	})
}

// listedVolumes keeps the volumes to ask for a list of snapshots. Each filter may be empty.
func listedVolumes(all []report.VolumeStatus, id, source string) []report.VolumeStatus {
	matching := slices.DeleteFunc(all, func(v report.VolumeStatus) bool {
		return v.Trash != nil || (source != "" && v.Serial != source) ||
			(id != "" && !strings.HasPrefix(id, v.Serial+"@"))
	})
	return slices.DeleteFunc(matching, func(v report.VolumeStatus) bool { return !worthAsking(&v, len(matching)) })
}

// ListSnapshots lists all snapshots, also those of a schedule. A token is the id of the next one.
func (c *controller) ListSnapshots(ctx context.Context, req *spec.ListSnapshotsRequest) (*spec.ListSnapshotsResponse, error) {
	from := req.GetStartingToken()
	if req.GetMaxEntries() < 0 {
		return nil, invalid("max_entries is negative")
	}
	if from != "" && !snapshotID.MatchString(from) {
		return nil, status.Errorf(codes.Aborted, "starting_token %q is none of this plugin: begin again without one", from)
	}
	out := &spec.ListSnapshotsResponse{}
	return out, c.cluster.do(ctx, func(a *api) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		id := req.GetSnapshotId()
		source := serialOf(req.GetSourceVolumeId())
		all, err := a.snapshots(ctx, listedVolumes(s.Volumes, id, source)...)
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(s snapshot) bool { return (id != "" && s.id() != id) || s.id() < from })
		slices.SortFunc(all, func(a, b snapshot) int { return cmp.Compare(a.id(), b.id()) })
		if most := int(req.GetMaxEntries()); most > 0 && len(all) > most {
			out.NextToken, all = all[most].id(), all[:most]
		}
		for i := range all {
			out.Entries = append(out.Entries, &spec.ListSnapshotsResponse_Entry{Snapshot: all[i].message()})
		}
		return nil
	})
}
