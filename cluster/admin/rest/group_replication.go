package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func groupReplicationRoutes(r *router, s *service.Service) {
	const path = " /v1/groups/{name}/replication"
	type demotion struct {
		GroupPath
		api.DemoteOptions
	}
	handle(r, endpoint{"GET" + path, "getGroupReplication", "Get a group's replication", statusOK},
		func(ctx context.Context, in *GroupPath) (int, *api.Replication, error) {
			return ok(s.Replication.Get(ctx, in.ref()))
		})
	handle(r, endpoint{"POST" + path, "startGroupReplication", "Replicate a group to a peer", statusCreated},
		func(ctx context.Context, in *struct {
			GroupPath
			Body api.ReplicationSpec
		}) (int, *api.Replication, error) {
			return created(s.Replication.Start(ctx, in.ref(), in.Body))
		})
	handle(r, endpoint{"PATCH" + path, "updateGroupReplication",
		"Change a group's interval, alert threshold or retention", statusOK},
		func(ctx context.Context, in *struct {
			GroupPath
			Body api.ReplicationUpdate
		}) (int, *api.Replication, error) {
			return ok(s.Replication.Update(ctx, in.ref(), in.Body))
		})
	handle(r, endpoint{"DELETE" + path, "stopGroupReplication", "Stop replicating a group", statusDeleted},
		func(ctx context.Context, in *struct {
			GroupPath
			api.ActionOptions
		}) (int, *api.Result, error) {
			return deleted(s.Replication.Stop(ctx, in.ref(), in.ActionOptions))
		})
	handle(r, endpoint{"POST" + path + "/sync", "syncGroupReplication",
		"Take a recovery point of a group, and wait until all of it has arrived", statusOK},
		func(ctx context.Context, in *GroupPath) (int, *api.Result, error) {
			return ok(s.Replication.Sync(ctx, in.ref()))
		})
	handle(r, endpoint{"POST" + path + "/demote", "demoteGroup", "Make a primary group a replica", statusOK},
		func(ctx context.Context, in *demotion) (int, *api.Result, error) {
			return ok(s.Replication.Demote(ctx, in.ref(), in.DemoteOptions))
		})
	handle(r, endpoint{"POST" + path + "/promote", "promoteGroup",
		"Make a group the primary, with one consistent recovery point", statusOK},
		func(ctx context.Context, in *struct {
			GroupPath
			api.PromoteOptions
		}) (int, *api.Result, error) {
			return ok(s.Replication.Promote(ctx, in.ref(), in.PromoteOptions))
		})
	handle(r, endpoint{"POST" + path + "/resync", "resyncGroup",
		"Keep a diverged group as snapshots, and follow the other side", statusOK},
		func(ctx context.Context, in *demotion) (int, *api.Result, error) {
			return ok(s.Replication.Resync(ctx, in.ref(), in.DemoteOptions))
		})
}

func (p GroupPath) ref() service.Ref { return service.Ref{Name: p.Name, Group: true} }
