// Package service implements the resource API on top of a node's low-level interface: its status
// and its commands. It resolves names, chooses defaults, supplies epochs and generations, and makes
// repeated requests safe.
//
// It knows nothing of HTTP: package rest defines the routes.
//
// Start with service.go, then gateway.go, through which every change passes. The other files each
// have one kind of resource, such as volumes.go and disks.go.
// selection.go filters and pages the volume list.
package service

import (
	"context"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Backend is the low-level interface of one node. Its methods return a rejected request as a
// refusal.Error or an api.Error. After any other error the outcome is unknown.
type Backend interface {
	// Status returns the node's status, which callers share and must not change. If seen is not
	// nil, it first waits until the cluster's state differs from that status, or for a moment.
	// If volumes are named, the status may describe only them: see report.View.Select.
	Status(ctx context.Context, seen *Status, volumes ...string) (*Status, error)
	// Outline describes the nodes and disks, without the cost of judging all volumes.
	Outline(ctx context.Context) (*report.Status, error)
	// State returns a copy of the cluster metadata, on which decisions are based.
	State(ctx context.Context) (*membership.State, error)
	Tokens(ctx context.Context) ([]api.Token, error)
	// Barrier returns when the node has applied every change that was committed before the call.
	Barrier(ctx context.Context) error
	// UpToDate returns true only if the node has applied all that was committed before the call.
	// Unlike Barrier, it does not write to the Raft log.
	UpToDate(ctx context.Context) bool
	Snapshots(ctx context.Context, vol raid.VolumeID) (*wire.SnapshotReply, error)
	// Plan returns the data migrations that would exist after a command, without executing it.
	Plan(ctx context.Context, q wire.AdminRequest) ([]report.Move, error)

	Execute(ctx context.Context, q wire.AdminRequest) (*wire.AdminReply, error)
	// BlankDevices lists the blank devices of a node. If some devices do not answer, it returns the
	// others together with an error.
	BlankDevices(ctx context.Context, node raid.NodeID) ([]api.DiskCandidate, error)
	// FormatDisk formats a device of the node, or of the node that q.Node names.
	FormatDisk(ctx context.Context, q DiskRequest) (Formatted, error)
	// AwaitErasure waits until a node has erased the keys from a disk that leaves the cluster.
	AwaitErasure(ctx context.Context, node *membership.Node, disk membership.UUID) error
	// Copy copies a snapshot into an unwritten thin volume, or resumes or joins that copy. If it
	// returns before the copy has finished, the copy continues in the background.
	Copy(ctx context.Context, to, from raid.VolumeID, snapshot string) (finished bool, _ error)
	// ObserveCopy is snapcopy.Supervisor.Observe.
	ObserveCopy(vol raid.VolumeID, now *wire.Receiving) (running bool, idle time.Duration, failure error)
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

	Absent bool `json:"-"`
}

// Invitations manages the invitations of nodes and peers, whose secrets no status contains.
type Invitations interface {
	InviteNode(ctx context.Context) (*api.Invitation, error)
	// PeerID returns the id of the invitation of a peer with the given token.
	PeerID(token string) string
	List(ctx context.Context) ([]api.OpenInvitation, error)
	Revoke(ctx context.Context, id string, dryRun bool) (kind string, _ error)
	SetJoinSecret(ctx context.Context, secret string) (*api.Result, error)
}

// Service executes requests of the resource API. It is safe for concurrent use.
type Service struct {
	Monitoring  Monitoring
	Alerts      *Alerts
	Clones      *Clones
	Classes     Classes
	Racks       Racks
	Settings    Settings
	Shelves     Shelves
	Backups     *Backups
	Replication *Replication // nil until EnableReplication
	Invitations Invitations  // only a node sets it
	// Events answers a query for events. Only a node sets it.
	Events func(context.Context, *api.EventQuery) (*api.EventList, error)

	node      Backend
	cluster   gateway
	creations *creations
}

// New returns a Service for a node.
func New(node Backend) *Service {
	g := gateway{node: node}
	x := newCreations()
	return &Service{Monitoring: Monitoring{g}, Clones: &Clones{g, x}, Classes: Classes{g}, Racks: Racks{g},
		Alerts:   &Alerts{cluster: g},
		Settings: Settings{g}, Shelves: Shelves{g}, Backups: &Backups{cluster: g}, node: node, cluster: g, creations: x}
}

// Sync returns when the node knows of every change that was committed before the call.
func (s *Service) Sync(ctx context.Context) (*api.Synced, error) {
	st, err := s.cluster.withoutVolumes().latest(ctx)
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
