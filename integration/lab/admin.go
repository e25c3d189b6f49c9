package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/raid"
)

// NodeStatus is the cluster as one node's admin API tells it, as far as a lab reads it.
type NodeStatus struct {
	report.Status
	Pid  int    `json:"pid"`  // of the worker
	Dir  string `json:"dir"`  // its data directory
	Page string `json:"page"` // where a browser sees all this

	NowMs int64 `json:"now_ms"` // when it was taken

	Voters       []raid.NodeID `json:"voters"` // nil: its release does not say
	FormerVoters []raid.NodeID `json:"former_voters"`
}

const (
	adminTimeout  = 2 * time.Second
	statusRetryMs = 20
)

// call sends a JSON request to a node's admin socket. A paused node does not answer in time.
func call(ctx context.Context, socket string, limit time.Duration, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, err := client.New(client.Config{Addresses: []string{"unix:" + socket}})
	if err == nil {
		err = c.Do(ctx, method, path, in, out)
	}
	if err != nil {
		return fmt.Errorf("lab: %s: %w", path, err)
	}
	return nil
}

// Metrics returns a node's metrics as Prometheus reads them. Any goroutine may call it.
func (l *Lab) Metrics(ctx context.Context, node string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	c, err := client.New(client.Config{Addresses: []string{"unix:" + l.adminSocket(node)}})
	if err != nil {
		return nil, err
	}
	resp, err := c.Open(ctx, http.MethodGet, "/metrics", nil)
	if err != nil {
		return nil, fmt.Errorf("lab: %w", err)
	}
	defer resp.Body.Close() //nolint:errcheck // only read
	return io.ReadAll(resp.Body)
}

// AskNode returns the cluster as one node sees it. Any goroutine may call it.
func (l *Lab) AskNode(ctx context.Context, node string) (*NodeStatus, error) {
	out := &NodeStatus{}
	if err := call(ctx, l.adminSocket(node), adminTimeout, http.MethodGet, lowlevel.PathStatus, nil, out); err != nil {
		return nil, err
	}
	return out, nil
}

// AskCluster asks all nodes and returns the view of the one that knows best: the leader's own; else that of a node with a
// valid lease; else any. Any goroutine may call it.
func (l *Lab) AskCluster(ctx context.Context) (*NodeStatus, error) {
	answers := make(chan *NodeStatus, len(l.Nodes))
	failures := make(chan error, len(l.Nodes))
	for i := range l.Nodes {
		go func() {
			s, err := l.AskNode(ctx, l.Nodes[i].Name)
			failures <- err
			answers <- s
		}()
	}
	var best *NodeStatus
	var errs []error
	for range l.Nodes {
		if err := <-failures; err != nil {
			errs = append(errs, err)
		}
		if s := <-answers; s != nil && (best == nil || rank(s) > rank(best)) {
			best = s
			if rank(s) == rankLeader {
				return best, nil
			}
		}
	}
	if best == nil {
		return nil, fmt.Errorf("lab %s: no node answers: %w", l.Spec.Name, errors.Join(errs...))
	}
	return best, nil
}

const rankLeader = 3

func rank(s *NodeStatus) int {
	switch {
	case s.Leader != 0 && s.Leader == s.Self && s.LeaseValid:
		return rankLeader
	case s.LeaseValid:
		return 2
	case s.Leader != 0:
		return 1
	}
	return 0
}
