package backup

import (
	"context"
	"sync"
)

// Progress says how far an operation has come. The total of a group grows with each member.
type Progress struct {
	DoneBytes, TotalBytes uint64
	Waiting               string // the outage that the operation is waiting out, if any
}

// meter reports progress, from one goroutine at a time.
type meter struct {
	mu     sync.Mutex
	state  Progress
	report func(Progress) // may be nil
}

func (m *meter) add(done, total uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.DoneBytes += done
	m.state.TotalBytes += total
	if m.report != nil {
		m.report(m.state)
	}
}

func (m *meter) wait(cause string) {
	m.mu.Lock()
	m.state.Waiting = cause
	m.mu.Unlock()
	m.add(0, 0)
}

// metered begins a long job. It returns a context that waits out outages, and a view of the
// repository that also reports whenever a request advances.
func (r *Repository) metered(ctx context.Context, report func(Progress)) (context.Context, *Repository, *meter) {
	m := &meter{report: report}
	return WaitOutOutages(ctx, m.wait), r.WithHeartbeat(func() { m.add(0, 0) }), m
}

// WithHeartbeat returns a view of the repository that calls beat whenever a request advances,
// possibly from several goroutines.
func (r *Repository) WithHeartbeat(beat func()) *Repository {
	view := *r
	view.beat = func() {
		r.beat()
		beat()
	}
	return &view
}
