//go:build linux

package csi

import (
	"context"
	"sync"
	"time"

	"clade/cluster/host/fabrics"
	"clade/cluster/local/logind"
	"clade/cluster/poll"
)

// releaseMax is how long the plugin waits for workloads in a shutdown. Its pod has 30 s to stop.
const releaseMax = 20 * time.Second

// writeBack flushes a session's cached writes. It does not wait for an unreachable volume, whose
// writes stay in the cache.
func (n *node) writeBack(ctx context.Context, s *session) error {
	path, _, err := s.cachedAt()
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- flush(path) }()
	for {
		select {
		case err := <-done:
			if err != nil { // as on a fenced host: a retry does not help
				n.log.Warn("cached writes are lost", "volume", s.Volume, "err", err)
			}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
		if err := s.probe(ctx); err != nil {
			n.log.Warn("cached writes cannot be flushed yet", "volume", s.Volume, "err", err)
			return ctx.Err()
		}
	}
}

// watchShutdown flushes all volumes when the machine begins to shut down. Unless the kubelet's
// graceful shutdown is on, no call arrives before the network stops.
func (n *node) watchShutdown(ctx context.Context) {
	changed := func(shuttingDown bool) {
		if !shuttingDown {
			n.log.Info("the shutdown was canceled")
			for _, s := range n.ownSubsystems() {
				s.ReconnectForever()
			}
			return
		}
		n.log.Info("the machine is shutting down; flushing all volumes")
		n.limitReconnects()
		n.eachWorking(func(s *session) error { return n.writeBack(ctx, s) })
	}
	for warned := false; ; warned = true {
		err := logind.Watch(ctx, "Flushing volumes", changed)
		if ctx.Err() == nil && !warned {
			n.log.Warn("cannot watch for a shutdown; drain this machine before it powers off", "err", err)
		}
		if !poll.Sleep(ctx, monitorEvery) {
			return
		}
	}
}

// limitReconnects keeps the end of a shutdown from waiting forever for nodes that have stopped.
func (n *node) limitReconnects() {
	for _, s := range n.ownSubsystems() {
		if err := s.LimitReconnects(); err != nil {
			n.log.Warn("the shutdown may wait for a volume", "volume", s.Serial, "err", err)
		}
	}
}

func (n *node) ownSubsystems() (own []*fabrics.Subsystem) {
	for _, s := range fabrics.List() {
		if s.HostNQN == n.host.nqn {
			own = append(own, s)
		}
	}
	return own
}

// releaseForShutdown disconnects the volumes that no workload uses, and keeps flushing the others.
// The kubelet does not wait for unstaging, whereas storage nodes wait for connected hosts.
func (n *node) releaseForShutdown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, releaseMax)
	defer cancel()
	n.limitReconnects()
	release := func(s *session) error { return n.releaseIfUnused(ctx, s.Volume) }
	for n.eachWorking(release) > 0 && poll.Sleep(ctx, time.Second) {
	}
}

// releaseIfUnused leaves the volume marked as staged, so that it can be published again if the
// shutdown is canceled.
func (n *node) releaseIfUnused(ctx context.Context, volume string) error {
	all, unlock, err := n.lockSessions(ctx, volume)
	if err != nil {
		return err
	}
	defer unlock()
	s := n.current(all)
	if s == nil {
		return nil
	}
	if len(s.Targets) > 0 {
		return n.writeBack(ctx, s)
	}
	if err := n.quiesce(s); err != nil {
		return err
	}
	return n.retire(ctx, s)
}

// eachWorking runs a step on all working sessions concurrently, and returns their number.
func (n *node) eachWorking(step func(*session) error) (count int) {
	all, _ := n.sessions("") // sweep reports the error
	var steps sync.WaitGroup
	for _, s := range all {
		if !n.works(s) {
			continue
		}
		count++
		steps.Go(func() {
			if err := step(s); err != nil {
				n.log.Warn("a volume is not ready for the shutdown", "volume", s.Volume, "err", err)
			}
		})
	}
	steps.Wait()
	return count
}

func (n *node) works(s *session) bool { return s.Boot == n.boot && !s.Retired && s.Works() }
