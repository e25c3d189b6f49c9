package client

import (
	"context"
	"net/http"

	"clade/cluster/api"
)

// Site has the calls about everything that is replicated with one peer. They continue after a
// refusal, and return no error for it: look at each outcome. Only ctx limits their time.
type Site struct {
	client sender
	peer   string
}

// Site returns the calls about everything that is replicated with a peer.
func (r Replication) Site(peer string) Site { return Site{r.client, peer} }

func (s Site) post(ctx context.Context, verb string, options any) (*api.SiteResult, error) {
	q := request{method: http.MethodPost, path: path("peers", s.peer, "replication", verb), options: options,
		copies: true}
	return call[*api.SiteResult](ctx, s.client, q)
}

// Sync takes a recovery point of each primary, and waits until it has arrived.
func (s Site) Sync(ctx context.Context, opt api.SiteSyncOptions) (*api.SiteResult, error) {
	return s.post(ctx, "sync", opt)
}

// Verify compares both sides of each volume.
func (s Site) Verify(ctx context.Context) (*api.SiteResult, error) { return s.post(ctx, "verify", nil) }

// Demote demotes the primaries that the peer can take over.
func (s Site) Demote(ctx context.Context, opt api.DemoteOptions) (*api.SiteResult, error) {
	return s.post(ctx, "demote", opt)
}

// Promote promotes the replicas, except abandoned ones. It also works after the peer was removed.
func (s Site) Promote(ctx context.Context, opt api.PromoteOptions) (*api.SiteResult, error) {
	return s.post(ctx, "promote", opt)
}

// Resync resyncs the volumes and groups that are in a split brain.
func (s Site) Resync(ctx context.Context, opt api.DemoteOptions) (*api.SiteResult, error) {
	return s.post(ctx, "resync", opt)
}

// VerifyGroup is Site.Verify for the members of one group.
func (r Replication) VerifyGroup(ctx context.Context, group string) (*api.SiteResult, error) {
	q := request{method: http.MethodPost, path: r.OfGroups().linkPath(group, "verify"), copies: true}
	return call[*api.SiteResult](ctx, r.client, q)
}
