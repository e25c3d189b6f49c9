package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Classes lists the disk classes and their capacity.
func (c *Client) Classes(ctx context.Context) ([]api.Class, error) {
	return get[[]api.Class](ctx, c, "classes")
}

// UpdateDisk changes the class of a disk, given by its number or UUID. No data is moved.
func (c *Client) UpdateDisk(ctx context.Context, disk string, change api.DiskUpdate) (*api.Disk, error) {
	return call[*api.Disk](ctx, c, request{method: http.MethodPatch, path: path("disks", disk), body: &change})
}
