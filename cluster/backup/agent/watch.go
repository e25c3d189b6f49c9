package agent

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"clade/cluster/backup"
	"clade/cluster/poll"
)

// Each renewal of a claim is a Raft command, so they are frequent only while somebody may watch.
const (
	renewWatched   = 2 * time.Second
	renewUnwatched = 15 * time.Second
)

// A hard NFS mount hangs during an outage, and returns no error. So a job without progress says
// that it is waiting, and ends only after as long as other outages may last.
const (
	stallNoticed = time.Minute
	stallMax     = 15 * time.Minute
)

// watch keeps a claim alive while its job makes progress.
type watch struct {
	every time.Duration
	renew func(context.Context, backup.Progress) error
	end   func(error) // called once, even if the job hangs

	advanced atomic.Bool // since the last renewal
}

// observe returns a view of a repository whose requests count as progress. A listing reports no
// bytes, but may take long.
func (w *watch) observe(r *backup.Repository) *backup.Repository {
	return r.WithHeartbeat(func() { w.advanced.Store(true) })
}

// run runs a job. It cancels the job if that stalls, or if another agent has taken over.
func (w *watch) run(ctx context.Context, job func(context.Context, func(backup.Progress)) error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var latest atomic.Pointer[backup.Progress]
	latest.Store(&backup.Progress{})
	// Waiting in a sync.Once would stop the simulated clock of testing/synctest, which w.end needs.
	unreported := make(chan struct{}, 1)
	unreported <- struct{}{}
	end := func(err error) {
		cancel(err)
		if _, first := <-unreported; first {
			w.end(err)
			close(unreported)
		}
	}
	go func() {
		const silent = "the repository or the volume does not respond"
		for moved := time.Now(); poll.Sleep(ctx, w.every); {
			advanced := w.advanced.Swap(false)
			last := *latest.Load()
			switch {
			case advanced:
				moved = time.Now()
			case time.Since(moved) < stallNoticed:
				continue
			case time.Since(moved) < stallMax:
				last.Waiting = silent
			default:
				end(fmt.Errorf("no progress for %v: %s", stallMax, silent))
				return
			}
			if err := w.renew(ctx, last); err != nil {
				cancel(err)
			}
		}
	}()
	err := job(ctx, func(p backup.Progress) {
		latest.Store(&p)
		w.advanced.Store(true)
	})
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	end(err)
}
