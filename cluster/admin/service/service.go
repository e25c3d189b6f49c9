// Package service implements the resource API on top of a node's low-level interface: its status
// and its commands. It resolves names, chooses defaults, supplies epochs and generations, and makes
// repeated requests safe.
//
// It knows nothing of HTTP: package rest defines the routes.
//
// Start with service.go, then gateway.go, through which every change passes. The other files each
// have one kind of resource, such as volumes.go and disks.go.
package service

import (
	"context"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid"
)

// Backend is the low-level interface of one node. Its methods return a rejected request as a
// refusal.Error or an api.Error. After any other error the outcome is unknown.
type Backend interface {
	Status(ctx context.Context) (*Status, error)
	Tokens(ctx context.Context) ([]api.Token, error)
	// Barrier returns when the node has applied every change that was committed before the call.
	Barrier(ctx context.Context) error
	Snapshots(ctx context.Context, vol raid.VolumeID) (*wire.SnapshotReply, error)
	// Plan returns the data migrations that would exist after a command, without executing it.
	Plan(ctx context.Context, q wire.AdminRequest) ([]report.Move, error)

	Execute(ctx context.Context, q wire.AdminRequest) (*wire.AdminReply, error)
	// FormatDisk formats a device of the node, or of the node that q.Node names.
	FormatDisk(ctx context.Context, q DiskRequest) (Formatted, error)
	// Copy copies a snapshot into an unwritten thin volume, or resumes an interrupted copy.
	Copy(ctx context.Context, to, from raid.VolumeID, snapshot string) error
}

// Status is the part of a node's status that the service needs.
type Status struct {
	Cluster    report.Status          `json:"-"` // in JSON, its keys are beside the following ones
	AttachGens map[raid.DiskID]uint64 `json:"attach_gens"`
	Filling    []report.Filling       `json:"filling"`
	LocalDisks []LocalDisk            `json:"local_disks"`
	NowMs      int64                  `json:"now_ms"`
	SinceMs    map[string]int64       `json:"since_ms"` // when each problem began
}

// LocalDisk is a device that the node has found.
type LocalDisk struct {
	Path string `json:"path"`
	UUID string `json:"uuid"`
}

// Service executes requests of the resource API. It is safe for concurrent use.
type Service struct {
	Replication *Replication // nil until EnableReplication
	// Events answers a query for events. Only a node sets it.
	Events func(context.Context, *api.EventQuery) (*api.EventList, error)

	node    Backend
	cluster gateway
	copies  *copies
}

// New returns a Service for a node. spawn runs a job that must outlive its request, and ends the
// job's context when the node stops. If spawn is nil, requests wait for such jobs instead.
func New(node Backend, spawn func(request context.Context, job func(context.Context))) *Service {
	return &Service{node: node, cluster: gateway{node},
		copies: &copies{spawn: spawn, byVolume: map[raid.VolumeID]*copyState{}}}
}

// Sync returns when the node knows of every change that was committed before the call.
func (s *Service) Sync(ctx context.Context) (*api.Synced, error) {
	st, err := s.cluster.latest(ctx)
	if err != nil {
		return nil, err
	}
	return &api.Synced{Applied: st.Cluster.Applied}, nil
}

// rejectedAs reports whether the backend has rejected a request with a code.
func rejectedAs(err error, code refusal.Code) bool {
	return err != nil && AsError(err).Code == string(code)
}

// collect maps a list to another one, which is never nil, so that it is [] in JSON.
func collect[T, U any](list []T, convert func(*T) U) []U {
	out := make([]U, len(list))
	for i := range list {
		out[i] = convert(&list[i])
	}
	return out
}

func newResult(dryRun bool, effects ...string) *api.Result {
	return &api.Result{DryRun: dryRun, Effects: effects, Warnings: []string{}}
}
