package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Replication has a Client's calls about peers and replicated volumes. Nodes of releases without
// replication reject them with api.CodeNeedsUpgrade.
type Replication struct {
	client sender
	of     string // the collection that the calls' names refer to
}

// Replication returns the calls about peers and replicated volumes.
func (c *Client) Replication() Replication { return Replication{c, "volumes"} }

// OfGroups returns calls that take the name of a group wherever they name a volume, and act on all
// of its members together. Verify remains a call for single volumes.
func (r Replication) OfGroups() Replication { return Replication{r.client, "groups"} }

// Invite creates a single-use invitation for another cluster.
func (r Replication) Invite(ctx context.Context, spec api.InvitationSpec) (*api.Invitation, error) {
	return call[*api.Invitation](ctx, r.client, request{method: http.MethodPost, path: path("invitations"), body: spec})
}

// AddPeer redeems another cluster's invitation.
func (r Replication) AddPeer(ctx context.Context, spec api.PeerSpec) (*api.Peer, error) {
	return call[*api.Peer](ctx, r.client, request{method: http.MethodPost, path: path("peers"), body: spec})
}

// Peers lists the peers.
func (r Replication) Peers(ctx context.Context) (peers []api.Peer, _ error) {
	return get[[]api.Peer](ctx, r.client, "peers")
}

// UpdatePeer changes a peer's limits or addresses.
func (r Replication) UpdatePeer(ctx context.Context, name string, change api.PeerUpdate) (*api.Peer, error) {
	return call[*api.Peer](ctx, r.client, request{method: http.MethodPatch, path: path("peers", name), body: change})
}

// ResumePeer ends the suspension that follows the recovery of this cluster.
func (r Replication) ResumePeer(ctx context.Context, name string) (*api.Peer, error) {
	return call[*api.Peer](ctx, r.client, request{method: http.MethodPost, path: path("peers", name, "resume")})
}

// RemovePeer revokes a peer. The result is empty unless this is a dry run.
func (r Replication) RemovePeer(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	return remove(ctx, r.client, request{method: http.MethodDelete, path: path("peers", name), options: opt})
}

// List lists the replicated volumes.
func (r Replication) List(ctx context.Context) (list []api.Replication, _ error) {
	return get[[]api.Replication](ctx, r.client, "replications")
}

// Get returns a volume's replication.
func (r Replication) Get(ctx context.Context, volume string) (*api.Replication, error) {
	return call[*api.Replication](ctx, r.client, request{method: http.MethodGet, path: r.linkPath(volume)})
}

func (r Replication) linkPath(volume string, action ...string) []string {
	return append(path(r.of, volume, "replication"), action...)
}

// Start replicates a volume to a peer.
func (r Replication) Start(ctx context.Context, volume string, spec api.ReplicationSpec) (*api.Replication, error) {
	q := request{method: http.MethodPost, path: r.linkPath(volume), body: spec}
	return call[*api.Replication](ctx, r.client, q)
}

// Update changes the settings on this side of a volume's replication.
func (r Replication) Update(ctx context.Context, volume string, change api.ReplicationUpdate) (
	*api.Replication, error) {
	q := request{method: http.MethodPatch, path: r.linkPath(volume), body: change}
	return call[*api.Replication](ctx, r.client, q)
}

// Stop ends a volume's replication. The result is empty unless this is a dry run.
func (r Replication) Stop(ctx context.Context, volume string, opt api.ActionOptions) (*api.Result, error) {
	return remove(ctx, r.client, request{method: http.MethodDelete, path: r.linkPath(volume), options: opt})
}

// Sync takes a recovery point and waits until it has arrived. Only ctx limits the wait.
func (r Replication) Sync(ctx context.Context, volume string) (*api.Result, error) {
	q := request{method: http.MethodPost, path: r.linkPath(volume, "sync"), copies: true}
	return call[*api.Result](ctx, r.client, q)
}

// Verify compares the newest recovery point that both sides have, and fails if they differ or one
// has lost blocks. Only ctx limits the wait.
func (r Replication) Verify(ctx context.Context, volume string) (*api.Result, error) {
	q := request{method: http.MethodPost, path: r.linkPath(volume, "verify"), copies: true}
	return call[*api.Result](ctx, r.client, q)
}

// Demote makes a primary a replica, as the first step of a planned switchover.
func (r Replication) Demote(ctx context.Context, volume string, opt api.DemoteOptions) (*api.Result, error) {
	q := request{method: http.MethodPost, path: r.linkPath(volume, "demote"), options: opt}
	return call[*api.Result](ctx, r.client, q)
}

// Promote makes a replica the primary. Unless it is forced, it waits for the final point of the
// demoted side, and only ctx limits the wait.
func (r Replication) Promote(ctx context.Context, volume string, opt api.PromoteOptions) (*api.Result, error) {
	q := request{method: http.MethodPost, path: r.linkPath(volume, "promote"), options: opt, copies: !opt.Force}
	q.once = opt.At != "" || opt.Before != "" // repeating it is an error
	return call[*api.Result](ctx, r.client, q)
}

// Resync keeps a volume's contents as a snapshot, and makes it a replica of the other side.
func (r Replication) Resync(ctx context.Context, volume string, opt api.DemoteOptions) (*api.Result, error) {
	q := request{method: http.MethodPost, path: r.linkPath(volume, "resync"), options: opt}
	return call[*api.Result](ctx, r.client, q)
}
