// Package resource implements the resource API on top of a node's low-level interface: its status
// and its commands. It resolves names, chooses defaults, supplies epochs and generations, and makes
// repeated requests safe.
//
// It knows nothing of HTTP routing. Package admin runs it inside a node. Package client runs it in
// the calling process when a node's release predates the resource API.
package resource

import (
	"context"
	"encoding/json"
	"math"
	"time"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/cluster/report"
	"clade/cluster/wire"
	"clade/membership"
	"clade/raid"
)

// Backend is the low-level interface of one node. Its methods return a rejected request as a
// refusal.Error or an api.Error. After any other error the outcome is unknown.
type Backend interface {
	Status(ctx context.Context) (*Status, error)
	Tokens(ctx context.Context) ([]api.Token, error)
	Snapshots(ctx context.Context, vol raid.VolumeID) (*wire.SnapshotReply, error)
	// Plan returns the data migrations that would exist after a command, without executing it.
	Plan(ctx context.Context, q wire.AdminRequest) ([]report.Move, error)

	Execute(ctx context.Context, q wire.AdminRequest) (*wire.AdminReply, error)
	// FormatDisk formats a device of the node and returns its id as a disk.
	FormatDisk(ctx context.Context, q DiskRequest) (raid.DiskID, error)
	// Copy copies a snapshot into an unwritten thin volume, or resumes an interrupted copy.
	Copy(ctx context.Context, to, from raid.VolumeID, snapshot string) error
}

// Status is the part of a node's status that the service needs.
type Status struct {
	report.Status
	AttachGens map[raid.DiskID]uint64 `json:"attach_gens"`
	Filling    []report.Filling       `json:"filling"`
	LocalDisks []LocalDisk            `json:"local_disks"`
}

// LocalDisk is a device that the node has found.
type LocalDisk struct {
	Path string `json:"path"`
	UUID string `json:"uuid"`
}

// Service executes requests of the resource API. It is safe for concurrent use.
type Service struct {
	node   Backend
	copies *copies
}

// New returns a Service for a node. spawn runs a job that must outlive its request, and ends the
// job's context when the node stops. If spawn is nil, requests wait for such jobs instead.
func New(node Backend, spawn func(request context.Context, job func(context.Context))) *Service {
	return &Service{node: node, copies: &copies{spawn: spawn, byVolume: map[raid.VolumeID]*copyState{}}}
}

const (
	pollInterval = 50 * time.Millisecond
	electionWait = 3 * time.Second
	// visibleWait is how long this node may take to learn of a change that another node has made.
	visibleWait = 10 * time.Second
)

// status returns the node's status, unless the node has no quorum and so may be far behind.
func (s *Service) status(ctx context.Context) (*Status, error) {
	st, ok, err := s.await(ctx, electionWait, func(st *Status) bool { return st.Leader != 0 })
	if err == nil && !ok {
		return nil, fail(api.CodeNoAnswer, "ask another node, or start more nodes", "this node has no quorum")
	}
	return st, err
}

// latest returns a status that includes every change committed before the call. Changes are based
// on it, so that a lagging node cannot report an existing volume as deleted.
func (s *Service) latest(ctx context.Context) (*Status, error) {
	if _, err := s.status(ctx); err != nil {
		return nil, err
	}
	// Before a node denies that a volume exists, it catches up with the Raft log.
	if _, err := s.node.Snapshots(ctx, raid.VolumeID(math.MaxUint32)); err != nil && !AsError(err).Refused {
		return nil, err
	}
	return s.status(ctx)
}

// await polls the status until done accepts it or the time is up, and returns the last status.
func (s *Service) await(ctx context.Context, limit time.Duration, done func(*Status) bool) (*Status, bool, error) {
	for deadline := time.Now().Add(limit); ; {
		st, err := s.node.Status(ctx)
		if err != nil {
			return nil, false, err
		}
		if ok := done(st); ok || time.Now().After(deadline) {
			return st, ok, nil
		}
		select {
		case <-ctx.Done():
			return nil, false, ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// awaitVolume is await for one volume. It fails if the volume is deleted meanwhile.
func (s *Service) awaitVolume(ctx context.Context, id raid.VolumeID, limit time.Duration,
	done func(*report.VolumeStatus) bool) (*Status, *report.VolumeStatus, error) {
	st, _, err := s.await(ctx, limit, func(st *Status) bool {
		v := st.volumeByID(id)
		return v == nil || done(v)
	})
	if err != nil {
		return nil, nil, err
	}
	v := st.volumeByID(id)
	if v == nil {
		return nil, nil, fail(api.CodeNotFound, "", "the volume has just been deleted")
	}
	return st, v, nil
}

// Proposal returns the request that proposes a command.
func Proposal(c membership.Body) (wire.AdminRequest, error) {
	body, err := json.Marshal(c)
	return wire.AdminRequest{Kind: "propose", Type: c.CommandType(), Body: body}, err
}

func (s *Service) propose(ctx context.Context, c membership.Body) (*wire.AdminReply, error) {
	q, err := Proposal(c)
	if err != nil {
		return nil, err
	}
	return s.execute(ctx, q)
}

// execute never starts a change for a caller that has given up. Such a request may have waited in
// the socket of a paused node while the caller made later changes through another node.
func (s *Service) execute(ctx context.Context, q wire.AdminRequest) (*wire.AdminReply, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return s.node.Execute(ctx, q)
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
