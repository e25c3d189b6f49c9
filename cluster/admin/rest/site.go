package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func siteRoutes(r *router, s service.Site) {
	const path = "POST /v1/peers/{name}/replication/"
	status := map[int]string{200: "The outcome for each volume or group, which may be an error"}
	type demotion struct {
		NamePath
		api.DemoteOptions
	}
	handle(r, endpoint{path + "sync", "syncSite", "Sync all primaries that replicate to a peer", status},
		func(ctx context.Context, in *struct {
			NamePath
			api.SiteSyncOptions
		}) (int, *api.SiteResult, error) {
			return ok(s.Sync(ctx, in.Name, in.SiteSyncOptions))
		})
	handle(r, endpoint{path + "verify", "verifySite", "Verify all volumes that are replicated with a peer", status},
		func(ctx context.Context, in *NamePath) (int, *api.SiteResult, error) {
			return ok(s.Verify(ctx, in.Name))
		})
	handle(r, endpoint{path + "demote", "demoteSite", "Demote all primaries that a peer can take over", status},
		func(ctx context.Context, in *demotion) (int, *api.SiteResult, error) {
			return ok(s.Demote(ctx, in.Name, in.DemoteOptions))
		})
	handle(r, endpoint{path + "promote", "promoteSite", "Promote all current replicas of a peer's volumes", status},
		func(ctx context.Context, in *struct {
			NamePath
			api.PromoteOptions
		}) (int, *api.SiteResult, error) {
			return ok(s.Promote(ctx, in.Name, in.PromoteOptions))
		})
	handle(r, endpoint{path + "resync", "resyncSite", "Resync all that is in a split brain with a peer", status},
		func(ctx context.Context, in *demotion) (int, *api.SiteResult, error) {
			return ok(s.Resync(ctx, in.Name, in.DemoteOptions))
		})
	handle(r, endpoint{"POST /v1/groups/{name}/replication/verify", "verifyGroupReplication",
		"Verify all members of a group", status},
		func(ctx context.Context, in *GroupPath) (int, *api.SiteResult, error) {
			return ok(s.VerifyGroup(ctx, in.Name))
		})
}
