package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/rest"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/poll"
	"clade/raid"
)

// withFallback is the transport to a node that may run an older release. If the node lacks a route
// of the resource API or one of its options, the request is served in this process: by the
// server's own routes, on top of the node's low-level routes.
type withFallback struct {
	node   http.RoundTripper
	routes func() *http.ServeMux
}

func newFallback(n node) withFallback {
	direct := &Client{nodes: []*node{{n.address, n.base, n.transport}}, timeout: time.Minute}
	return withFallback{n.transport, sync.OnceValue(func() *http.ServeMux {
		mux := http.NewServeMux()
		s := service.New(olderRoutes{direct.Do})
		site := s.Site(olderCommands{direct.Replication()})
		for _, r := range slices.Concat(rest.Routes(s), rest.SiteRoutes(site)) {
			mux.Handle(r.Pattern, r.Handler)
		}
		return mux
	})}
}

// unknownOption matches how the resource API rejects a query parameter or a key that it lacks.
var unknownOption = regexp.MustCompile(`^request: .*: (unknown query parameter|unexpected property)`)

// RoundTrip implements http.RoundTripper.
func (f withFallback) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := f.node.RoundTrip(req)
	if err != nil || resp.StatusCode < http.StatusBadRequest || req.GetBody == nil { // a stream cannot be repeated
		return resp, err
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	body, err := io.ReadAll(io.LimitReader(resp.Body, errorBytesMax))
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	e := decodeError(resp.StatusCode, bytes.NewReader(body))
	if !lacksRoute(e) && !unknownOption.MatchString(e.Message) {
		return resp, nil
	}
	again := req.Clone(req.Context())
	local := httptest.NewRecorder()
	if _, pattern := f.routes().Handler(again); pattern == "" {
		return resp, nil
	}
	if again.Body, err = req.GetBody(); err != nil {
		return nil, err
	}
	f.routes().ServeHTTP(local, again)
	if local.Code >= http.StatusBadRequest && req.Context().Err() != nil {
		return nil, req.Context().Err()
	}
	return local.Result(), nil
}

// lacksRoute tells a missing route from a missing resource. Older releases give it no code.
func lacksRoute(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	if !ok {
		return false
	}
	if e.Code != "" {
		return e.Code == api.CodeNoRoute
	}
	return e.Status == http.StatusNotFound || e.Status == http.StatusMethodNotAllowed
}

// olderRoutes implements service.Backend with a node's low-level routes.
type olderRoutes struct {
	do func(ctx context.Context, method, path string, in, out any) error
}

// send treats a missing route as a feature that the node's release does not have.
func send[T any](ctx context.Context, o olderRoutes, method, path string, in any) (out T, _ error) {
	err := o.do(ctx, method, path, in, &out)
	return out, supported(err, path)
}

// supported turns the error for a missing route into advice to upgrade.
func supported(err error, target string) error {
	if !lacksRoute(err) {
		return err
	}
	route, _, _ := strings.Cut(target, "?")
	return needsUpgrade("it lacks " + route)
}

func (o olderRoutes) Status(ctx context.Context, seen *service.Status, _ ...string) (*service.Status, error) {
	if seen != nil && !poll.Sleep(ctx, 50*time.Millisecond) {
		return nil, ctx.Err()
	}
	raw, err := send[json.RawMessage](ctx, o, http.MethodGet, lowlevel.PathStatus, nil)
	if err != nil {
		return nil, err
	}
	status := &service.Status{}
	return status, cmp.Or(json.Unmarshal(raw, status), json.Unmarshal(raw, &status.Cluster))
}

func (o olderRoutes) Tokens(ctx context.Context) ([]api.Token, error) {
	return send[[]api.Token](ctx, o, http.MethodGet, lowlevel.PathTokens, nil)
}

func (o olderRoutes) Snapshots(ctx context.Context, vol raid.VolumeID) (*wire.SnapshotReply, error) {
	path := fmt.Sprint(lowlevel.PathSnapshots, "?volume=", uint64(vol))
	reply, err := send[wire.SnapshotReply](ctx, o, http.MethodGet, path, nil)
	return &reply, err
}

func (o olderRoutes) Barrier(ctx context.Context) error { return service.OlderBarrier(ctx, o) }

func (o olderRoutes) Plan(ctx context.Context, q wire.AdminRequest) ([]report.Move, error) {
	return send[[]report.Move](ctx, o, http.MethodPost, lowlevel.PathPlan, q)
}

func (o olderRoutes) Execute(ctx context.Context, q wire.AdminRequest) (*wire.AdminReply, error) {
	reply, err := send[wire.AdminReply](ctx, o, http.MethodPost, lowlevel.PathRequest, q)
	return &reply, err
}

func (o olderRoutes) FormatDisk(ctx context.Context, q service.DiskRequest) (service.Formatted, error) {
	if q.Node != "" {
		return service.Formatted{}, service.WrongNode(q.Node)
	}
	return send[service.Formatted](ctx, o, http.MethodPost, lowlevel.PathDisk, q)
}

// Copy returns when the copy has finished. If it is interrupted, repeating it resumes it.
func (o olderRoutes) Copy(ctx context.Context, to, from raid.VolumeID, snapshot string) (bool, error) {
	q := lowlevel.CopyRequest{Vol: to, FromVol: from, Name: snapshot}
	_, err := send[struct{}](ctx, o, http.MethodPost, lowlevel.PathCopy, q)
	return true, err
}

func (olderRoutes) ObserveCopy(raid.VolumeID, *wire.Receiving) (bool, time.Duration, error) {
	return false, 0, nil
}
