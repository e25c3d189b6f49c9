package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

// olderRoutes implements service.Backend with the routes that preceded the resource API.
type olderRoutes struct{ node *Client }

// send treats a missing route as a feature that the node's release does not have.
func send[T any](ctx context.Context, o olderRoutes, method, path string, in any) (out T, err error) {
	if err = o.node.Do(ctx, method, path, in, &out); lacksRoute(err) {
		route, _, _ := strings.Cut(path, "?")
		err = needsUpgrade("it lacks " + route)
	}
	return out, err
}

func (o olderRoutes) Status(ctx context.Context) (*service.Status, error) {
	raw, err := send[json.RawMessage](ctx, o, http.MethodGet, "/v1/status", nil)
	if err != nil {
		return nil, err
	}
	status := &service.Status{}
	return status, cmp.Or(json.Unmarshal(raw, status), json.Unmarshal(raw, &status.Cluster))
}

func (o olderRoutes) Tokens(ctx context.Context) ([]api.Token, error) {
	return send[[]api.Token](ctx, o, http.MethodGet, "/v1/tokens", nil)
}

func (o olderRoutes) Snapshots(ctx context.Context, vol raid.VolumeID) (*wire.SnapshotReply, error) {
	path := fmt.Sprint("/v1/snapshots?volume=", uint64(vol))
	reply, err := send[wire.SnapshotReply](ctx, o, http.MethodGet, path, nil)
	return &reply, err
}

func (o olderRoutes) Plan(ctx context.Context, q wire.AdminRequest) ([]report.Move, error) {
	return send[[]report.Move](ctx, o, http.MethodPost, "/v1/plan", q)
}

func (o olderRoutes) Execute(ctx context.Context, q wire.AdminRequest) (*wire.AdminReply, error) {
	reply, err := send[wire.AdminReply](ctx, o, http.MethodPost, "/v1/request", q)
	return &reply, err
}

func (o olderRoutes) FormatDisk(ctx context.Context, q service.DiskRequest) (service.Formatted, error) {
	if q.Node != "" {
		return service.Formatted{}, service.WrongNode(q.Node)
	}
	return send[service.Formatted](ctx, o, http.MethodPost, "/v1/disk", q)
}

// Copy returns when the copy has finished. If it is interrupted, repeating it resumes it.
func (o olderRoutes) Copy(ctx context.Context, to, from raid.VolumeID, snapshot string) error {
	q := map[string]any{"vol": to, "from_vol": from, "name": snapshot}
	_, err := send[struct{}](ctx, o, http.MethodPost, "/v1/snapshots/clone", q)
	return err
}
