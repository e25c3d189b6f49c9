package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func classRoutes(r *router, s service.Classes) {
	handle(r, endpoint{"GET /v1/classes", "listClasses", "List the disk classes and their capacity", statusOK},
		func(ctx context.Context, _ *struct{}) (int, []api.Class, error) { return ok(s.List(ctx)) })
	handle(r, endpoint{"PATCH /v1/disks/{id}", "updateDisk", "Change the class of a disk", statusOK},
		func(ctx context.Context, in *struct {
			DiskPath
			Body api.DiskUpdate
		}) (int, *api.Disk, error) {
			return ok(s.UpdateDisk(ctx, in.ID, in.Body))
		})
}
