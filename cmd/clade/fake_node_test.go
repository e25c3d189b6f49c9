package main

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/rest"
	"clade/cluster/admin/service"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// fakeNode has the real routes of the resource API, on top of a status that a test makes up.
type fakeNode struct {
	service.Backend
	status  func() []byte // as JSON
	execute func(wire.AdminRequest) error
}

// serve returns the node's address.
func (n fakeNode) serve(t *testing.T) string {
	mux, manager := http.NewServeMux(), service.New(n)
	manager.EnableReplication(nil, nil)
	for _, route := range rest.Routes(manager) {
		mux.Handle(route.Pattern, route.Handler)
	}
	mux.HandleFunc(lowlevel.PathStatus, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(n.status()) })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "http://")
}

func (n fakeNode) Status(context.Context, *service.Status, ...string) (*service.Status, error) {
	raw, s := n.status(), &service.Status{}
	return s, cmp.Or(json.Unmarshal(raw, s), json.Unmarshal(raw, &s.Cluster))
}

func (n fakeNode) Outline(ctx context.Context) (*report.Status, error) {
	s, err := n.Status(ctx, nil)
	return &s.Cluster, err
}

func (n fakeNode) State(ctx context.Context) (*membership.State, error) {
	s, err := n.Outline(ctx)
	return s.Hardware(), err
}

func (fakeNode) Barrier(context.Context) error { return nil }

func (fakeNode) UpToDate(context.Context) bool { return true }

func (fakeNode) Snapshots(context.Context, raid.VolumeID) (*wire.SnapshotReply, error) {
	return &wire.SnapshotReply{}, nil
}

func (fakeNode) Plan(context.Context, wire.AdminRequest) ([]report.Move, error) { return nil, nil }

func (n fakeNode) Execute(_ context.Context, q wire.AdminRequest) (*wire.AdminReply, error) {
	if q.DryRun {
		return &wire.AdminReply{}, nil
	}
	return &wire.AdminReply{}, n.execute(q)
}
