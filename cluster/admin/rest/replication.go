package rest

import (
	"context"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

func peerRoutes(r *router, s *service.Service) {
	handle(r, endpoint{"POST /v1/invitations", "invitePeer", "Invite another cluster to become a peer",
		map[int]string{201: "Created"}},
		func(ctx context.Context, in *struct{ Body api.InvitationSpec }) (int, *api.Invitation, error) {
			invitation, err := s.Replication.Invite(ctx, in.Body)
			if err == nil {
				invitation.ID = s.Invitations.PeerID(invitation.Token)
			}
			return created(invitation, true, err)
		})
	handle(r, endpoint{"GET /v1/peers", "listPeers", "List the peer clusters", statusOK},
		func(ctx context.Context, _ *struct{}) (int, []api.Peer, error) {
			return ok(s.Replication.Peers(ctx))
		})
	handle(r, endpoint{"POST /v1/peers", "addPeer", "Redeem another cluster's invitation",
		map[int]string{201: "Paired, now or by an earlier attempt"}},
		func(ctx context.Context, in *struct{ Body api.PeerSpec }) (int, *api.Peer, error) {
			p, err := s.Replication.AddPeer(ctx, in.Body)
			return created(p, true, err)
		})
	handle(r, endpoint{"GET /v1/peers/{name}", "getPeer", "Get a peer", statusOK},
		func(ctx context.Context, in *NamePath) (int, *api.Peer, error) {
			return ok(s.Replication.Peer(ctx, in.Name))
		})
	handle(r, endpoint{"PATCH /v1/peers/{name}", "updatePeer", "Change a peer's limits or addresses", statusOK},
		func(ctx context.Context, in *struct {
			NamePath
			Body api.PeerUpdate
		}) (int, *api.Peer, error) {
			return ok(s.Replication.UpdatePeer(ctx, in.Name, in.Body))
		})
	handle(r, endpoint{"DELETE /v1/peers/{name}", "removePeer", "Revoke a peer", statusDeleted},
		func(ctx context.Context, in *struct {
			NamePath
			api.ActionOptions
		}) (int, *api.Result, error) {
			return deleted(s.Replication.RemovePeer(ctx, in.Name, in.ActionOptions))
		})
	handle(r, endpoint{"POST /v1/peers/{name}/resume", "resumePeer",
		"Resume replication after this cluster was recovered", statusOK},
		func(ctx context.Context, in *NamePath) (int, *api.Peer, error) {
			return ok(s.Replication.ResumePeer(ctx, in.Name))
		})
}

func replicationRoutes(r *router, s *service.Service) {
	const path = " /v1/volumes/{name}/replication"
	type demotion struct {
		VolumePath
		api.DemoteOptions
	}
	handle(r, endpoint{"GET /v1/replications", "listReplications", "List the replicated volumes", statusOK},
		func(ctx context.Context, _ *struct{}) (int, []api.Replication, error) {
			return ok(s.Replication.List(ctx))
		})
	handle(r, endpoint{"GET" + path, "getReplication", "Get a volume's replication", statusOK},
		func(ctx context.Context, in *VolumePath) (int, *api.Replication, error) {
			return ok(s.Replication.Get(ctx, in.ref()))
		})
	handle(r, endpoint{"POST" + path, "startReplication", "Replicate a volume to a peer", statusCreated},
		func(ctx context.Context, in *struct {
			VolumePath
			Body api.ReplicationSpec
		}) (int, *api.Replication, error) {
			return created(s.Replication.Start(ctx, in.ref(), in.Body))
		})
	handle(r, endpoint{"PATCH" + path, "updateReplication", "Change interval, alert threshold or retention", statusOK},
		func(ctx context.Context, in *struct {
			VolumePath
			Body api.ReplicationUpdate
		}) (int, *api.Replication, error) {
			return ok(s.Replication.Update(ctx, in.ref(), in.Body))
		})
	handle(r, endpoint{"DELETE" + path, "stopReplication", "Stop replicating a volume", statusDeleted},
		func(ctx context.Context, in *struct {
			VolumePath
			api.ActionOptions
		}) (int, *api.Result, error) {
			return deleted(s.Replication.Stop(ctx, in.ref(), in.ActionOptions))
		})
	handle(r, endpoint{"POST" + path + "/sync", "syncReplication",
		"Take a recovery point, and wait until it has arrived", statusOK},
		func(ctx context.Context, in *VolumePath) (int, *api.Result, error) {
			return ok(s.Replication.Sync(ctx, in.ref()))
		})
	handle(r, endpoint{"POST" + path + "/verify", "verifyReplication",
		"Compare the newest common recovery point on both sides", statusOK},
		func(ctx context.Context, in *VolumePath) (int, *api.Result, error) {
			return ok(s.Replication.Verify(ctx, in.Name))
		})
	handle(r, endpoint{"POST" + path + "/demote", "demoteVolume", "Make a primary a replica", statusOK},
		func(ctx context.Context, in *demotion) (int, *api.Result, error) {
			return ok(s.Replication.Demote(ctx, in.ref(), in.DemoteOptions))
		})
	handle(r, endpoint{"POST" + path + "/promote", "promoteVolume", "Make a replica the primary", statusOK},
		func(ctx context.Context, in *struct {
			VolumePath
			api.PromoteOptions
		}) (int, *api.Result, error) {
			return ok(s.Replication.Promote(ctx, in.ref(), in.PromoteOptions))
		})
	handle(r, endpoint{"POST" + path + "/resync", "resyncVolume",
		"Keep a diverged volume as a snapshot, and follow the other side", statusOK},
		func(ctx context.Context, in *demotion) (int, *api.Result, error) {
			return ok(s.Replication.Resync(ctx, in.ref(), in.DemoteOptions))
		})
}

func (p VolumePath) ref() service.Ref { return service.Ref{Name: p.Name} }
