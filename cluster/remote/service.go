// Package remote replicates volumes between this cluster and its peers. It is the shell around the
// pure package cluster/core/replication: it has the sockets, goroutines and timers, and leaves
// every decision about a volume to that volume's owner.
//
// Every node runs a Service, which executes operators' commands and keeps the port for peers open.
// The Raft leader also runs a session for each peer, which polls it and pulls recovery points. A
// session remembers nothing that matters, so the next leader simply starts new ones.
//
// Start with service.go, then leader.go and session.go. poll.go and transfer.go have the two
// exchanges with a peer, and peers.go, links.go and roles.go the operators' commands, which act on
// a volume or a group (subject.go).
// transfer.go enforces a peer's bandwidth limit, and capacity.go its limit on space.
package remote

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync/atomic"
	"time"

	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	polling "clade/cluster/poll"
	"clade/cluster/snapcopy"
	"clade/membership"
	"clade/raid"
)

const (
	lookEvery  = 500 * time.Millisecond
	retryEvery = 100 * time.Millisecond
	// stepTimeout keeps a volume or a cluster that does not answer from delaying the other links.
	stepTimeout = 5 * time.Second
)

// Node is the node on which a Service runs.
type Node struct {
	ID    raid.NodeID
	Admin func(context.Context, wire.AdminRequest) (wire.AdminReply, error)
	State func(context.Context) (*membership.State, error)
	// Status judges only the named volumes, if there are any: see report.View.Select.
	Status func(ctx context.Context, volumes ...string) (*report.Status, error)
}

// Options configures a Service.
type Options struct {
	Listen      string // admin.peer; empty: derived from ClusterAddr
	ClusterAddr string // where the node listens for the nodes of its own cluster
	Wall        func() time.Time
	Log         *slog.Logger
	Withheld    error       // why the port must stay closed; nil: it may open
	Report      func(error) // takes the result of each look at the port; may be nil

	pollEvery time.Duration // tests poll more often; 0: as the protocol says
}

// Service is one node's part in replication.
type Service struct {
	local *localCluster
	opt   Options
	// Each runner limits the requests that it has under way. Transfers have their own, so that
	// polls do not wait for data.
	data *snapcopy.Runner

	port   port
	leader atomic.Pointer[leader]        // nil: this node does not lead
	status atomic.Pointer[report.Status] // of the linked volumes; recent, while this node leads
}

// New returns a Service. Its commands work only while Run runs on the cluster's nodes.
func New(node Node, opt Options) *Service {
	local := &localCluster{Node: node, control: snapcopy.New(node.Admin)}
	return &Service{local: local, opt: opt, data: snapcopy.New(node.Admin)}
}

// Run follows the replicated state until ctx ends, and returns when all its work has stopped.
func (s *Service) Run(ctx context.Context) {
	defer s.port.shut()
	defer s.resign()
	for {
		if st, err := s.local.State(ctx); err == nil {
			s.lead(ctx, st)
			s.tendPort(ctx, st)
		}
		if polling.Pause(ctx, lookEvery) != nil {
			return
		}
	}
}

func (s *Service) nowMs() int64 { return s.opt.Wall().UnixMilli() }

func newNonce() (nonce replication.ID) {
	_, _ = rand.Read(nonce[:]) // it never fails
	return nonce
}
