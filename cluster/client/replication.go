package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Replication has a Client's calls about peers and replicated volumes. Nodes of releases without
// replication reject them with api.CodeNeedsUpgrade.
type Replication struct{ send sender }

// Replication returns the calls about peers and replicated volumes.
func (c *Client) Replication() Replication { return Replication{newSender(c, "replication")} }

func ask[T any](ctx context.Context, r Replication, q request) (*T, error) {
	out := new(T)
	if err := r.send(ctx, q, out); err != nil {
		return nil, err
	}
	return out, nil
}

// Invite creates a single-use invitation for another cluster.
func (r Replication) Invite(ctx context.Context, spec api.InvitationSpec) (*api.Invitation, error) {
	return ask[api.Invitation](ctx, r, request{method: http.MethodPost, path: path("invitations"), body: spec})
}

// AddPeer redeems another cluster's invitation.
func (r Replication) AddPeer(ctx context.Context, spec api.PeerSpec) (*api.Peer, error) {
	return ask[api.Peer](ctx, r, request{method: http.MethodPost, path: path("peers"), body: spec})
}

// Peers lists the peers.
func (r Replication) Peers(ctx context.Context) (peers []api.Peer, _ error) {
	err := r.send(ctx, request{method: http.MethodGet, path: path("peers")}, &peers)
	return peers, err
}

// UpdatePeer changes a peer's limits or addresses.
func (r Replication) UpdatePeer(ctx context.Context, name string, change api.PeerUpdate) (*api.Peer, error) {
	return ask[api.Peer](ctx, r, request{method: http.MethodPatch, path: path("peers", name), body: change})
}

// ResumePeer ends the suspension that follows the recovery of this cluster.
func (r Replication) ResumePeer(ctx context.Context, name string) (*api.Peer, error) {
	return ask[api.Peer](ctx, r, request{method: http.MethodPost, path: path("peers", name, "resume")})
}

// RemovePeer revokes a peer. The result is empty unless this is a dry run.
func (r Replication) RemovePeer(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	return ask[api.Result](ctx, r, request{method: http.MethodDelete, path: path("peers", name), options: opt})
}

// List lists the replicated volumes.
func (r Replication) List(ctx context.Context) (list []api.Replication, _ error) {
	err := r.send(ctx, request{method: http.MethodGet, path: path("replications")}, &list)
	return list, err
}

// Get returns a volume's replication.
func (r Replication) Get(ctx context.Context, volume string) (*api.Replication, error) {
	return ask[api.Replication](ctx, r, request{method: http.MethodGet, path: linkPath(volume)})
}

func linkPath(volume string) string { return path("volumes", volume, "replication") }

// Start replicates a volume to a peer.
func (r Replication) Start(ctx context.Context, volume string, spec api.ReplicationSpec) (*api.Replication, error) {
	return ask[api.Replication](ctx, r, request{method: http.MethodPost, path: linkPath(volume), body: spec})
}

// Update changes the settings on this side of a volume's replication.
func (r Replication) Update(ctx context.Context, volume string, change api.ReplicationUpdate) (
	*api.Replication, error) {
	return ask[api.Replication](ctx, r, request{method: http.MethodPatch, path: linkPath(volume), body: change})
}

// Stop ends a volume's replication. The result is empty unless this is a dry run.
func (r Replication) Stop(ctx context.Context, volume string, opt api.ActionOptions) (*api.Result, error) {
	return ask[api.Result](ctx, r, request{method: http.MethodDelete, path: linkPath(volume), options: opt})
}

// Sync takes a recovery point and waits until it has arrived. Only ctx limits the wait.
func (r Replication) Sync(ctx context.Context, volume string) (*api.Result, error) {
	return ask[api.Result](ctx, r, request{method: http.MethodPost, path: linkPath(volume) + "/sync", copies: true})
}

// Demote makes a primary a replica, as the first step of a planned switchover.
func (r Replication) Demote(ctx context.Context, volume string, opt api.DemoteOptions) (*api.Result, error) {
	return ask[api.Result](ctx, r, request{method: http.MethodPost, path: linkPath(volume) + "/demote", options: opt})
}

// Promote makes a replica the primary. Unless it is forced, it waits for the final point of the
// demoted side, and only ctx limits the wait.
func (r Replication) Promote(ctx context.Context, volume string, opt api.PromoteOptions) (*api.Result, error) {
	q := request{method: http.MethodPost, path: linkPath(volume) + "/promote", options: opt, copies: !opt.Force}
	return ask[api.Result](ctx, r, q)
}

// Resync keeps a volume's contents as a snapshot, and makes it a replica of the other side.
func (r Replication) Resync(ctx context.Context, volume string, opt api.DemoteOptions) (*api.Result, error) {
	return ask[api.Result](ctx, r, request{method: http.MethodPost, path: linkPath(volume) + "/resync", options: opt})
}
