package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Classes lists the disk classes and their capacity.
func (m Maintenance) Classes(ctx context.Context) ([]api.Class, error) {
	return get[[]api.Class](ctx, m.client, "classes")
}

// UpdateDisk changes the class of a disk, given by its number or UUID. No data is moved.
func (m Maintenance) UpdateDisk(ctx context.Context, disk string, change api.DiskUpdate) (*api.Disk, error) {
	return call[*api.Disk](ctx, m.client, request{method: http.MethodPatch, path: path("disks", disk), body: &change})
}
