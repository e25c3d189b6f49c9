package client

import (
	"context"
	"net/http"
	"slices"

	"clade/cluster/api"
)

// Groups has a Client's calls about volume groups and group snapshots. A group is named by its name
// or by api.GroupByID, and a group snapshot by its id or as GROUP@NAME. Nodes of releases without
// groups reject these calls with api.CodeNeedsUpgrade.
type Groups struct{ client sender }

// Groups returns the calls about volume groups.
func (c *Client) Groups() Groups { return Groups{c} }

// List lists the groups by name.
func (g Groups) List(ctx context.Context) ([]api.Group, error) {
	return get[[]api.Group](ctx, g.client, "groups")
}

// Get returns a group.
func (g Groups) Get(ctx context.Context, group string) (*api.Group, error) {
	return get[*api.Group](ctx, g.client, "groups", group)
}

// Create creates a group, or returns the existing one with the same name and members.
func (g Groups) Create(ctx context.Context, spec api.GroupSpec) (*api.Group, error) {
	q := request{method: http.MethodPost, path: path("groups"), body: &spec, once: spec.Exclusive,
		refs: volumeReferences(&spec.Volumes)}
	return call[*api.Group](ctx, g.client, q)
}

// Update adds or removes members.
func (g Groups) Update(ctx context.Context, group string, change api.GroupUpdate) (*api.Group, error) {
	q := request{method: http.MethodPatch, path: path("groups", group), body: &change, once: len(change.Remove) > 0,
		refs: volumeReferences(&change.Add)}
	return call[*api.Group](ctx, g.client, q)
}

// Delete deletes a group and its group snapshots. The volumes are kept.
func (g Groups) Delete(ctx context.Context, group string, opt api.ActionOptions) (*api.Result, error) {
	return remove(ctx, g.client, request{method: http.MethodDelete, path: path("groups", group), options: opt})
}

// SetSchedule replaces a group's snapshot schedule.
func (g Groups) SetSchedule(ctx context.Context, group string, schedule api.Schedule) (*api.Schedule, error) {
	q := request{method: http.MethodPut, path: path("groups", group, "schedule"), body: schedule}
	return call[*api.Schedule](ctx, g.client, q)
}

// Snapshots lists group snapshots, oldest first.
func (g Groups) Snapshots(ctx context.Context, query api.GroupSnapshotQuery) ([]api.GroupSnapshot, error) {
	q := request{method: http.MethodGet, path: path("group-snapshots"), options: query}
	return call[[]api.GroupSnapshot](ctx, g.client, q)
}

// Snapshot returns a group snapshot.
func (g Groups) Snapshot(ctx context.Context, snapshot string) (*api.GroupSnapshot, error) {
	return get[*api.GroupSnapshot](ctx, g.client, "group-snapshots", snapshot)
}

// CreateSnapshot takes a group snapshot, or returns the existing one with the same name and source.
func (g Groups) CreateSnapshot(ctx context.Context, spec api.GroupSnapshotSpec) (*api.GroupSnapshot, error) {
	q := request{method: http.MethodPost, path: path("group-snapshots"), body: &spec, once: spec.Exclusive,
		refs: volumeReferences(&spec.Volumes)}
	if spec.Group != "" {
		q.refs = append(q.refs, reference{group: &spec.Group})
	}
	return call[*api.GroupSnapshot](ctx, g.client, q)
}

// DeleteSnapshot deletes a group snapshot with all of its members.
func (g Groups) DeleteSnapshot(ctx context.Context, snapshot string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodDelete, path: path("group-snapshots", snapshot), options: opt}
	return remove(ctx, g.client, q)
}

// Rollback returns all members of a group to a group snapshot. Their previous contents become
// another group snapshot.
func (g Groups) Rollback(ctx context.Context, snapshot string, opt api.RollbackOptions) (*api.Result, error) {
	q := request{method: http.MethodPost, path: path("group-snapshots", snapshot, "rollback"), options: opt,
		once: !opt.DryRun}
	return call[*api.Result](ctx, g.client, q)
}

// Clone creates a group of instant clones, or returns the matching group that exists.
func (g Groups) Clone(ctx context.Context, snapshot string, spec api.GroupCloneSpec) (*api.Group, error) {
	q := request{method: http.MethodPost, path: path("group-snapshots", snapshot, "clones"), body: spec,
		once: spec.Exclusive}
	return call[*api.Group](ctx, g.client, q)
}

// volumeReferences replaces a list of names with a copy that pin may change.
func volumeReferences(names *[]string) (refs []reference) {
	*names = slices.Clone(*names)
	for i := range *names {
		refs = append(refs, reference{volume: &(*names)[i]})
	}
	return refs
}
