package client

import (
	"context"
	"net/http"

	"clade/cluster/admin/service"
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

// olderCommands implements service.Commands for a node that has no routes for sites.
type olderCommands struct{ Replication }

func (o olderCommands) on(ref service.Ref) Replication {
	if ref.Group {
		return o.OfGroups()
	}
	return o.Replication
}

func (o olderCommands) Sync(ctx context.Context, ref service.Ref) (*api.Result, error) {
	return o.on(ref).Sync(ctx, ref.Name)
}

func (o olderCommands) Demote(ctx context.Context, ref service.Ref, opt api.DemoteOptions) (*api.Result, error) {
	result, err := o.on(ref).Demote(ctx, ref.Name, opt)
	if err == nil && !opt.Force { // these releases send blockers, and nothing else, under that key
		result.Blockers = result.Warnings
	}
	return result, err
}

func (o olderCommands) Promote(ctx context.Context, ref service.Ref, opt api.PromoteOptions) (*api.Result, error) {
	if opt.Before != "" || opt.Schedule {
		return nil, needsUpgrade("it lacks the options before and schedule")
	}
	return o.on(ref).Promote(ctx, ref.Name, opt)
}

func (o olderCommands) Resync(ctx context.Context, ref service.Ref, opt api.DemoteOptions) (*api.Result, error) {
	return o.on(ref).Resync(ctx, ref.Name, opt)
}
