package client

import (
	"context"
	"net/http"
	"strings"

	"clade/cluster/api"
)

// Volumes lists the volumes.
func (c *Client) Volumes(ctx context.Context) ([]api.Volume, error) {
	return get[[]api.Volume](ctx, c, "volumes")
}

// FindVolumes lists the volumes that the options select, sorted by address.
func (c *Client) FindVolumes(ctx context.Context, opt api.ListOptions) ([]api.Volume, error) {
	return call[[]api.Volume](ctx, c, request{method: http.MethodGet, path: path("volumes"), options: opt})
}

// Volume returns a volume, by name, address or api.VolumeByID.
func (c *Client) Volume(ctx context.Context, name string) (*api.Volume, error) {
	return get[*api.Volume](ctx, c, "volumes", name)
}

// CreateVolume creates a volume, or returns the matching one that exists. A copy of a snapshot
// continues in the background: pass the entries of Volume.Operations to Wait.
func (c *Client) CreateVolume(ctx context.Context, spec api.VolumeSpec) (*api.Volume, error) {
	q := request{method: http.MethodPost, path: path("volumes"), body: &spec, copies: spec.FromSnapshot != nil,
		once: spec.Exclusive || strings.Contains(spec.Name, api.SlotPlaceholder)}
	if from := spec.FromSnapshot; from != nil {
		spec.FromSnapshot = new(*from)
		q.refs = []reference{{volume: &spec.FromSnapshot.Volume, snapshot: &spec.FromSnapshot.Snapshot}}
	}
	return call[*api.Volume](ctx, c, q)
}

// UpdateVolume renames, grows, limits, hands off, opens or closes a volume.
func (c *Client) UpdateVolume(ctx context.Context, name string, change api.VolumeUpdate) (*api.Volume, error) {
	q := request{method: http.MethodPatch, path: path("volumes", name), body: change, once: change.FromBytes != 0}
	return call[*api.Volume](ctx, c, q)
}

// DeleteVolume deletes a volume and its snapshots, or moves them to the trash if that has a period.
func (c *Client) DeleteVolume(ctx context.Context, name string, opt api.DeleteOptions) (*api.Result, error) {
	return remove(ctx, c, request{method: http.MethodDelete, path: path("volumes", name), options: opt})
}

// UndeleteVolume brings a volume back from the trash. name may also be the name that it had.
func (c *Client) UndeleteVolume(ctx context.Context, name string, spec api.UndeleteSpec, opt api.ActionOptions) (
	*api.Result, error) {
	return call[*api.Result](ctx, c, request{method: http.MethodPost, path: path("volumes", name, "undelete"),
		body: spec, options: opt, once: true})
}

// Attachments lists the hosts that are attached to a volume.
func (c *Client) Attachments(ctx context.Context, volume string) ([]api.Attachment, error) {
	return get[[]api.Attachment](ctx, c, "volumes", volume, "attachments")
}

// Attach lets a host use a volume.
func (c *Client) Attach(ctx context.Context, volume, host string, opt api.AttachOptions) (*api.Attachment, error) {
	return call[*api.Attachment](ctx, c, request{method: http.MethodPut, hosts: []string{host},
		path: path("volumes", volume, "attachments", host), options: &opt, seen: &opt.Seen})
}

// Detach revokes a host's access to a volume. It returns when no write of that host can take
// effect any more.
func (c *Client) Detach(ctx context.Context, volume, host string, opt api.DetachOptions) error {
	return c.send(ctx, request{method: http.MethodDelete, hosts: []string{host, opt.By},
		path: path("volumes", volume, "attachments", host), options: &opt, seen: &opt.Seen}, nil)
}

// ChangeAccess attaches or detaches several hosts atomically, and returns as Detach does.
func (c *Client) ChangeAccess(ctx context.Context, volume string, change api.AccessUpdate) error {
	return c.send(ctx, request{method: http.MethodPatch, hosts: append([]string{change.By}, change.Hosts...),
		path: path("volumes", volume, "access"), body: &change, seen: &change.DecidedAt}, nil)
}

// ClearReservation removes a volume's NVMe reservation and all registrations. Every attached host
// can then write, including those that were fenced.
func (c *Client) ClearReservation(ctx context.Context, volume string, opt api.ClearReservationOptions) error {
	return c.send(ctx, request{method: http.MethodDelete, path: path("volumes", volume, "reservation"),
		options: &opt, seen: &opt.Seen}, nil)
}

// Snapshots lists a volume's snapshots, oldest first.
func (c *Client) Snapshots(ctx context.Context, volume string) ([]api.Snapshot, error) {
	return get[[]api.Snapshot](ctx, c, "volumes", volume, "snapshots")
}

// Snapshot returns a snapshot, by name or id.
func (c *Client) Snapshot(ctx context.Context, volume, name string) (*api.Snapshot, error) {
	return get[*api.Snapshot](ctx, c, "volumes", volume, "snapshots", name)
}

// CreateSnapshot creates a snapshot, or returns the existing one of that name.
func (c *Client) CreateSnapshot(ctx context.Context, volume string, spec api.SnapshotSpec) (*api.Snapshot, error) {
	q := request{method: http.MethodPost, path: path("volumes", volume, "snapshots"), body: spec, once: spec.Exclusive}
	return call[*api.Snapshot](ctx, c, q)
}

// DeleteSnapshot deletes a snapshot.
func (c *Client) DeleteSnapshot(ctx context.Context, volume, name string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodDelete, path: path("volumes", volume, "snapshots", name), options: opt}
	return remove(ctx, c, q)
}

// Rollback returns a volume to a snapshot. The previous contents become another snapshot.
func (c *Client) Rollback(ctx context.Context, volume, name string, opt api.RollbackOptions) (*api.Result, error) {
	q := request{method: http.MethodPost, path: path("volumes", volume, "snapshots", name, "rollback"), options: opt,
		once: !opt.DryRun}
	return call[*api.Result](ctx, c, q)
}

// Export makes a snapshot readable for the volume's hosts.
func (c *Client) Export(ctx context.Context, volume, name string, spec api.ExportSpec) (*api.Snapshot, error) {
	q := request{method: http.MethodPut, path: path("volumes", volume, "snapshots", name, "export"), body: spec}
	return call[*api.Snapshot](ctx, c, q)
}

// Unexport ends the export of a snapshot.
func (c *Client) Unexport(ctx context.Context, volume, name string) error {
	q := request{method: http.MethodDelete, path: path("volumes", volume, "snapshots", name, "export")}
	return c.send(ctx, q, nil)
}

// Schedule returns a volume's snapshot schedule.
func (c *Client) Schedule(ctx context.Context, volume string) (*api.Schedule, error) {
	return get[*api.Schedule](ctx, c, "volumes", volume, "schedule")
}

// SnapshotRules lists the snapshot schedules for labels and for all volumes.
func (c *Client) SnapshotRules(ctx context.Context) ([]api.SnapshotRule, error) {
	return get[[]api.SnapshotRule](ctx, c, "snapshot-schedules")
}

// SetSnapshotRule adds, replaces or removes the snapshot schedule of a label, or of all volumes.
func (c *Client) SetSnapshotRule(ctx context.Context, x api.SnapshotRule, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodPost, path: path("snapshot-schedules"), options: opt, body: x}
	return call[*api.Result](ctx, c, q)
}

// SetSchedule replaces a volume's snapshot schedule.
func (c *Client) SetSchedule(ctx context.Context, volume string, schedule api.Schedule) (*api.Schedule, error) {
	q := request{method: http.MethodPut, path: path("volumes", volume, "schedule"), body: schedule}
	return call[*api.Schedule](ctx, c, q)
}
