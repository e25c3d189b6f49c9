package daemon

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/poll"
)

// A waiting request gets a new status when the cluster's state has changed, but not sooner than
// after statusPauseMin. Heartbeats change no state, so it gets one after statusPauseMax anyway.
const statusPauseMin, statusPauseMax = 5 * time.Millisecond, 100 * time.Millisecond

// statusPausePerVolume lengthens the pause in a large cluster. Otherwise a request that waits for a
// drain would keep a core busy with statuses.
const statusPausePerVolume = 25 * time.Microsecond

// Statuses lets concurrent requests share a node's status, whose cost grows with the number of
// volumes and delays host I/O. Callers must not change the status.
type Statuses struct {
	Node    *Runtime
	shared  poll.Shared[*report.LocalStatus]
	outline poll.Shared[*report.Status]
	volumes atomic.Int64 // in the last status
	waiting atomic.Int64 // calls of Next for named volumes
}

// Now returns a status that was taken after the call began. If volumes are named, only they are
// judged: see report.View.Select.
func (s *Statuses) Now(ctx context.Context, volumes ...string) (*report.LocalStatus, error) {
	return s.since(ctx, time.Now(), volumes)
}

// Outline returns a report.Outline that was taken after the call began.
func (s *Statuses) Outline(ctx context.Context) (*report.Status, error) {
	return s.outline.Get(ctx, time.Now(), func(ctx context.Context) (*report.Status, error) {
		view, err := inbox.Ask(ctx, &s.Node.inbox, func() *report.View { return s.Node.node.View(clock.BootNs()) })
		if err != nil {
			return nil, err
		}
		return report.Outline(view), nil
	})
}

// Listing returns a status with all keys, which lists only the named volumes if there are any.
func (s *Statuses) Listing(ctx context.Context, volumes []string) (*report.LocalStatus, error) {
	if len(volumes) == 0 {
		return s.Now(ctx)
	}
	return s.Node.status(ctx, volumes)
}

func (s *Statuses) since(ctx context.Context, began time.Time, volumes []string) (*report.LocalStatus, error) {
	if len(volumes) == 0 {
		return s.shared.Get(ctx, began, s.read)
	}
	p, err := s.Node.look(ctx, nil, volumes...)
	if err != nil {
		return nil, err
	}
	return &report.LocalStatus{Status: p.status, NowMs: time.Now().UnixMilli()}, nil
}

func (s *Statuses) read(ctx context.Context) (*report.LocalStatus, error) {
	st, err := s.Node.Status(ctx)
	if err == nil {
		s.volumes.Store(int64(len(st.Volumes)))
	}
	return st, err
}

// Next returns the status that follows the one with the given log index.
func (s *Statuses) Next(ctx context.Context, applied uint64, volumes ...string) (*report.LocalStatus, error) {
	began := time.Now()
	pause, cancel := context.WithTimeout(ctx, statusPauseMax)
	defer cancel()
	least := statusPauseMin
	if len(volumes) > 0 { // these requests cannot share a status, so they share its rate
		least *= time.Duration(s.waiting.Add(1))
		defer s.waiting.Add(-1)
	}
	judged := cmp.Or(int64(len(volumes)), s.volumes.Load())
	poll.Sleep(pause, max(least, time.Duration(judged)*statusPausePerVolume))
	_ = s.Node.inbox.Until(pause, func() bool { return s.Node.node.State().Applied > applied })
	return s.since(ctx, began, volumes)
}
