package restore

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/blocks"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/poll"
)

const requestTimeout = 45 * time.Second

// Source is the part of backup.Repository that a restore needs.
type Source interface {
	List(ctx context.Context, series string) ([]backup.Series, error)
	Restore(ctx context.Context, b backup.Backup, volume string, to backup.Target) ([]backup.Span, error)
}

// Cluster has the requests that a restore sends, in the groups of client.Client.
type Cluster struct {
	resources
	receiver
	groups interface {
		Create(context.Context, api.GroupSpec) (*api.Group, error)
		SetSchedule(context.Context, string, api.Schedule) (*api.Schedule, error)
	}
	shelves interface {
		Add(context.Context, api.ShelfSpec) (*api.Shelf, error)
	}
	settings interface {
		Update(context.Context, api.Settings) (*api.Settings, error)
	}
	backups interface {
		Repositories(context.Context) ([]api.BackupRepository, error)
		Schedules(context.Context) ([]api.BackupSchedule, error)
		SetSchedule(context.Context, api.BackupSchedule, api.ActionOptions) (*api.Result, error)
		UpdateSeries(context.Context, string, api.BackupSeriesUpdate) (*api.BackupSeries, error)
	}
}

type resources interface {
	CapacityFor(context.Context, api.CapacityOptions) (*api.Capacity, error)
	CreateVolume(context.Context, api.VolumeSpec) (*api.Volume, error)
	UpdateVolume(context.Context, string, api.VolumeUpdate) (*api.Volume, error)
	SetSchedule(context.Context, string, api.Schedule) (*api.Schedule, error)
	CreateHost(context.Context, api.HostSpec) (*api.Host, error)
	Attach(ctx context.Context, volume, host string, opt api.AttachOptions) (*api.Attachment, error)
}

// receiver has the low-level requests.
type receiver interface {
	status(context.Context) (*report.Status, error)
	snapshots(ctx context.Context, volume uint64) (*wire.SnapshotReply, error)
	begin(context.Context, blocks.Transfer) (_ writer, done bool, _ error)
}

type writer interface {
	Write(context.Context, []blocks.Span, []byte) error
	Checkpoint(ctx context.Context, doneBytes uint64) error
	Finish(context.Context) error
}

// Into returns the cluster of a client.
func Into(c *client.Client) Cluster {
	return Cluster{c, lowLevel{c}, c.Groups(), c.Shelves(), c.Settings(), c.Backups()}
}

type lowLevel struct{ client *client.Client }

func (l lowLevel) get(ctx context.Context, path string, reply any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return l.client.Do(ctx, http.MethodGet, path, nil, reply)
}

func (l lowLevel) status(ctx context.Context) (*report.Status, error) {
	status := &report.Status{}
	return status, l.get(ctx, lowlevel.PathStatus, status)
}

func (l lowLevel) snapshots(ctx context.Context, volume uint64) (*wire.SnapshotReply, error) {
	reply := &wire.SnapshotReply{}
	return reply, l.get(ctx, fmt.Sprint(lowlevel.PathSnapshots, "?volume=", volume), reply)
}

func (l lowLevel) begin(ctx context.Context, t blocks.Transfer) (writer, bool, error) {
	return blocks.Begin(ctx, l.client, t)
}

// Pin keeps the cluster from deleting a backup until release is called (B18). Failures are ignored:
// the series may be another cluster's, and a deleted object only fails the restore.
func (c Cluster) Pin(ctx context.Context, b backup.Backup) (release func()) {
	update := func(change api.BackupSeriesUpdate) {
		_, _ = c.backups.UpdateSeries(context.WithoutCancel(ctx), b.Series, change)
	}
	update(api.BackupSeriesUpdate{Pin: b.Run})
	renewing, stop := context.WithCancel(ctx)
	go func() {
		for poll.Pause(renewing, time.Hour) == nil {
			update(api.BackupSeriesUpdate{Pin: b.Run})
		}
	}()
	return func() {
		stop()
		update(api.BackupSeriesUpdate{Unpin: b.Run})
	}
}
