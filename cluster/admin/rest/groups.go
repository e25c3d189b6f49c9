package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

// The path parameters of groups.
type (
	// GroupPath names a volume group.
	GroupPath struct {
		Name string `path:"name" doc:"The group's name, or its id as in id:5"`
	}
	// GroupSnapshotPath names a group snapshot.
	GroupSnapshotPath struct {
		ID string `path:"id" doc:"The group snapshot's id, or GROUP@NAME"`
	}
)

func groupRoutes(r *router, s service.Groups) {
	plain(r, op{"GET /v1/groups", "listGroups", "List the volume groups"}, s.List)
	handle(r, endpoint{"POST /v1/groups", "createGroup", "Create a volume group", statusCreated},
		func(ctx context.Context, in *struct{ Body api.GroupSpec }) (int, *api.Group, error) {
			return created(s.Create(ctx, in.Body))
		})
	named(r, op{"GET /v1/groups/{name}", "getGroup", "Get a volume group"}, s.Get)
	update(r, op{"PATCH /v1/groups/{name}", "updateGroup", "Add or remove members"}, s.Update)
	handle(r, endpoint{"DELETE /v1/groups/{name}", "deleteGroup", "Delete a group, but not its volumes", statusDeleted},
		func(ctx context.Context, in *struct {
			GroupPath
			api.ActionOptions
			DeleteSnapshots bool `query:"delete_snapshots" doc:"Delete the group even if it has manual group snapshots"`
		}) (int, *api.Result, error) {
			if in.DeleteSnapshots {
				ctx = service.WithConfirmation(ctx, true)
			}
			return deleted(s.Delete(ctx, in.Name, in.ActionOptions))
		})
	update(r, op{"PUT /v1/groups/{name}/schedule", "setGroupSchedule",
		"Set a group's snapshot schedule"}, s.SetSchedule)
	update(r, op{"POST /v1/groups/{name}/schedule/dry-run", "previewGroupSchedule",
		"Check a group's new schedule, and describe what it would delete"}, s.PreviewSchedule)
}

func groupSnapshotRoutes(r *router, s service.Groups) {
	handle(r, endpoint{"GET /v1/group-snapshots", "listGroupSnapshots", "List group snapshots, oldest first", statusOK},
		func(ctx context.Context, in *api.GroupSnapshotQuery) (int, []api.GroupSnapshot, error) {
			return ok(s.Snapshots(ctx, *in))
		})
	handle(r, endpoint{"POST /v1/group-snapshots", "createGroupSnapshot",
		"Snapshot a group, or a list of volumes, with write-order consistency", statusCreated},
		func(ctx context.Context, in *struct{ Body api.GroupSnapshotSpec }) (int, *api.GroupSnapshot, error) {
			return created(s.CreateSnapshot(ctx, in.Body))
		})
	named(r, op{"GET /v1/group-snapshots/{id}", "getGroupSnapshot", "Get a group snapshot"}, s.Snapshot)
	action(r, op{"DELETE /v1/group-snapshots/{id}", "deleteGroupSnapshot",
		"Delete a group snapshot with all of its members"}, s.DeleteSnapshot)
	handle(r, endpoint{"POST /v1/group-snapshots/{id}/rollback", "rollBackGroup",
		"Roll all members of a group back", statusOK},
		func(ctx context.Context, in *struct {
			GroupSnapshotPath
			api.RollbackOptions
		}) (int, *api.Result, error) {
			return ok(s.Rollback(ctx, in.ID, in.RollbackOptions))
		})
	handle(r, endpoint{"POST /v1/group-snapshots/{id}/clones", "cloneGroup",
		"Create a group of instant clones", statusCreated},
		func(ctx context.Context, in *struct {
			GroupSnapshotPath
			Body api.GroupCloneSpec
		}) (int, *api.Group, error) {
			return created(s.Clone(ctx, in.ID, in.Body))
		})
}
