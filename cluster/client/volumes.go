package client

import (
	"context"
	"net/http"
	"strings"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

// Volumes lists the volumes.
func (c *Client) Volumes(ctx context.Context) ([]api.Volume, error) {
	q := request{method: http.MethodGet, path: path("volumes")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) ([]api.Volume, error) {
		return s.Volumes(ctx)
	})
}

// Volume returns a volume, by name, address or api.VolumeByID.
func (c *Client) Volume(ctx context.Context, name string) (*api.Volume, error) {
	q := request{method: http.MethodGet, path: path("volumes", name)}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Volume, error) {
		return s.Volume(ctx, name)
	})
}

// CreateVolume creates a volume, or returns the matching one that exists. A copy of a snapshot
// continues in the background: pass the entries of Volume.Operations to Wait.
func (c *Client) CreateVolume(ctx context.Context, spec api.VolumeSpec) (*api.Volume, error) {
	q := request{method: http.MethodPost, path: path("volumes"), body: spec, copies: spec.FromSnapshot != nil,
		once: spec.Exclusive || strings.Contains(spec.Name, api.SlotPlaceholder)}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Volume, error) {
		return withoutFlag(s.CreateVolume(ctx, spec))
	})
}

// UpdateVolume renames, grows, limits, hands off, opens or closes a volume.
func (c *Client) UpdateVolume(ctx context.Context, name string, change api.VolumeUpdate) (*api.Volume, error) {
	q := request{method: http.MethodPatch, path: path("volumes", name), body: change, once: change.FromBytes != 0}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Volume, error) {
		return s.UpdateVolume(ctx, name, change)
	})
}

// DeleteVolume deletes a volume and its snapshots.
func (c *Client) DeleteVolume(ctx context.Context, name string, opt api.DeleteOptions) (*api.Result, error) {
	q := request{method: http.MethodDelete, path: path("volumes", name), options: opt}
	return remove(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Result, error) {
		return s.DeleteVolume(ctx, name, opt)
	})
}

// Attachments lists the hosts that are attached to a volume.
func (c *Client) Attachments(ctx context.Context, volume string) ([]api.Attachment, error) {
	q := request{method: http.MethodGet, path: path("volumes", volume, "attachments")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) ([]api.Attachment, error) {
		return s.Attachments(ctx, volume)
	})
}

// Attach lets a host use a volume.
func (c *Client) Attach(ctx context.Context, volume, host string, opt api.AttachOptions) (*api.Attachment, error) {
	return call(ctx, c, inProcess, func(ctx context.Context, s *service.Service) (*api.Attachment, error) {
		return withoutFlag(s.Attach(ctx, volume, host, opt))
	})
}

// Detach revokes a host's access to a volume. It returns when no write of that host can take
// effect any more.
func (c *Client) Detach(ctx context.Context, volume, host string, opt api.DetachOptions) error {
	return perform(ctx, c, inProcess, func(ctx context.Context, s *service.Service) error {
		return s.Detach(ctx, volume, host, opt)
	})
}

// ChangeAccess attaches or detaches several hosts atomically, and returns as Detach does.
func (c *Client) ChangeAccess(ctx context.Context, volume string, change api.AccessUpdate) error {
	return perform(ctx, c, inProcess, func(ctx context.Context, s *service.Service) error {
		return s.ChangeAccess(ctx, volume, change)
	})
}

// Snapshots lists a volume's snapshots, oldest first.
func (c *Client) Snapshots(ctx context.Context, volume string) ([]api.Snapshot, error) {
	q := request{method: http.MethodGet, path: path("volumes", volume, "snapshots")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) ([]api.Snapshot, error) {
		return s.Snapshots(ctx, volume)
	})
}

// Snapshot returns a snapshot, by name or id.
func (c *Client) Snapshot(ctx context.Context, volume, name string) (*api.Snapshot, error) {
	q := request{method: http.MethodGet, path: path("volumes", volume, "snapshots", name)}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Snapshot, error) {
		return s.Snapshot(ctx, volume, name)
	})
}

// CreateSnapshot creates a snapshot, or returns the existing one of that name.
func (c *Client) CreateSnapshot(ctx context.Context, volume string, spec api.SnapshotSpec) (*api.Snapshot, error) {
	q := request{method: http.MethodPost, path: path("volumes", volume, "snapshots"), body: spec, once: spec.Exclusive}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Snapshot, error) {
		return withoutFlag(s.CreateSnapshot(ctx, volume, spec))
	})
}

// DeleteSnapshot deletes a snapshot.
func (c *Client) DeleteSnapshot(ctx context.Context, volume, name string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodDelete, path: path("volumes", volume, "snapshots", name), options: opt}
	return remove(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Result, error) {
		return s.DeleteSnapshot(ctx, volume, name, opt)
	})
}

// Rollback returns a volume to a snapshot. The previous contents become another snapshot.
func (c *Client) Rollback(ctx context.Context, volume, name string, opt api.RollbackOptions) (*api.Result, error) {
	q := request{method: http.MethodPost, path: path("volumes", volume, "snapshots", name, "rollback"), options: opt,
		once: !opt.DryRun}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Result, error) {
		return s.Rollback(ctx, volume, name, opt)
	})
}

// Export makes a snapshot readable for the volume's hosts.
func (c *Client) Export(ctx context.Context, volume, name string, spec api.ExportSpec) (*api.Snapshot, error) {
	q := request{method: http.MethodPut, path: path("volumes", volume, "snapshots", name, "export"), body: spec}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Snapshot, error) {
		return s.Export(ctx, volume, name, spec)
	})
}

// Unexport ends the export of a snapshot.
func (c *Client) Unexport(ctx context.Context, volume, name string) error {
	q := request{method: http.MethodDelete, path: path("volumes", volume, "snapshots", name, "export")}
	return perform(ctx, c, q, func(ctx context.Context, s *service.Service) error {
		return s.Unexport(ctx, volume, name)
	})
}

// Schedule returns a volume's snapshot schedule.
func (c *Client) Schedule(ctx context.Context, volume string) (*api.Schedule, error) {
	q := request{method: http.MethodGet, path: path("volumes", volume, "schedule")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Schedule, error) {
		return s.Schedule(ctx, volume)
	})
}

// SetSchedule replaces a volume's snapshot schedule.
func (c *Client) SetSchedule(ctx context.Context, volume string, schedule api.Schedule) (*api.Schedule, error) {
	q := request{method: http.MethodPut, path: path("volumes", volume, "schedule"), body: schedule}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Schedule, error) {
		return s.SetSchedule(ctx, volume, schedule)
	})
}
