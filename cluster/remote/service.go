// Package remote replicates volumes between this cluster and its peers. It is the shell around the
// pure package cluster/core/replication: it has the sockets, goroutines and timers, and leaves
// every decision about a volume to that volume's owner.
//
// Every node runs a Service, which executes operators' commands and keeps the port for peers open.
// The Raft leader also runs a session for each peer, which polls it and pulls recovery points. A
// session remembers nothing that matters, so the next leader simply starts new ones.
//
// Start with service.go, then leader.go and session.go. poll.go and transfer.go have the two
// exchanges with a peer, and peers.go, links.go and roles.go the operators' commands.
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
	"clade/cluster/refusal"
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
	ID     raid.NodeID
	Admin  func(context.Context, wire.AdminRequest) (wire.AdminReply, error)
	State  func(context.Context) (*membership.State, error)
	Status func(context.Context) (*report.Status, error)
}

// Options configures a Service.
type Options struct {
	Listen      string // admin.peer; empty: derived from ClusterAddr
	ClusterAddr string // where the node listens for the nodes of its own cluster
	Wall        func() time.Time
	Log         *slog.Logger

	pollEvery time.Duration // tests poll more often; 0: as the protocol says
}

// Service is one node's part in replication.
type Service struct {
	node Node
	opt  Options
	// Each runner limits the requests that it has under way. With two, polls do not wait for data.
	control, data *snapcopy.Runner

	port   port
	leader atomic.Pointer[leader]        // nil: this node does not lead
	status atomic.Pointer[report.Status] // recent, while this node leads
}

// New returns a Service. Its commands work only while Run runs on the cluster's nodes.
func New(node Node, opt Options) *Service {
	return &Service{node: node, opt: opt, control: snapcopy.New(node.Admin), data: snapcopy.New(node.Admin)}
}

// Run follows the replicated state until ctx ends, and returns when all its work has stopped.
func (s *Service) Run(ctx context.Context) {
	defer s.port.shut()
	defer s.resign()
	for {
		if st, err := s.node.State(ctx); err == nil {
			s.lead(ctx, st)
			s.tendPort(ctx, st)
		}
		if sleep(ctx, lookEvery) != nil {
			return
		}
	}
}

func (s *Service) nowMs() int64 { return s.opt.Wall().UnixMilli() }

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Service) propose(ctx context.Context, c membership.Body) error {
	_, err := s.control.Ask(ctx, wire.AdminRequest{Kind: "propose", Type: c.CommandType(), Command: c})
	return err
}

// latest returns a state that includes everything that was committed before the call.
func (s *Service) latest(ctx context.Context) (*membership.State, error) {
	st, err := s.node.State(ctx)
	if err == nil {
		err = membership.FitsLevel(&membership.ReplicationEdit{}, st.FeatureLevel)
	}
	if err != nil {
		return nil, err
	}
	reply, err := s.node.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: &membership.Barrier{}})
	if err == nil {
		err = reply.Failure()
	}
	if err != nil {
		return nil, err
	}
	return s.node.State(ctx)
}

// edit commits the change that plan derives from the latest state; nil is no change. If another
// change commits first, plan is called again, possibly after its own change has taken effect.
func (s *Service) edit(ctx context.Context, plan func(*membership.State) (*membership.ReplicationEdit, error)) error {
	for {
		st, err := s.latest(ctx)
		if err != nil {
			return err
		}
		c, err := plan(st)
		if err != nil || c == nil {
			return err
		}
		c.Version = st.Replication.Version
		if err := s.propose(ctx, c); refusal.CodeOf(err) != refusal.Changed {
			return err
		}
	}
}

// awaitStatus waits briefly until this node's status shows a change that has been made, so that the
// operator's next command sees it. The status follows with the next heartbeats.
func (s *Service) awaitStatus(ctx context.Context, shows func(*report.Status) bool) error {
	for began := time.Now(); time.Since(began) < pollEvery; {
		if status, err := s.node.Status(ctx); err != nil || shows(status) {
			break
		}
		if err := sleep(ctx, retryEvery/4); err != nil {
			return err
		}
	}
	return nil
}

// owner returns the way to a volume's owner.
func (s *Service) owner(ctx context.Context, vol raid.VolumeID) replication.Owner {
	return func(q replication.Request) (replication.Reply, error) { return s.control.Replicate(ctx, vol, q) }
}

func (s *Service) view(ctx context.Context, vol raid.VolumeID) (*replication.View, error) {
	reply, err := s.owner(ctx, vol)(replication.Request{Op: replication.OpView})
	return &reply.View, err
}

func newNonce() (nonce replication.ID) {
	_, _ = rand.Read(nonce[:]) // it never fails
	return nonce
}
