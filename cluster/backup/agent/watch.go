package agent

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"clade/cluster/backup"
	"clade/cluster/poll"
	"clade/membership"
)

// Each renewal of a claim is a Raft command, so they are frequent only while somebody may watch.
const (
	renewWatched   = 2 * time.Second
	renewUnwatched = 15 * time.Second
)

// stallMax ends a job shortly before its claim would expire.
const stallMax = membership.ClaimLifeMs*time.Millisecond - 2*renewUnwatched

// watch keeps a claim alive while its job makes progress.
type watch struct {
	every time.Duration
	renew func(context.Context, backup.Progress) error
	end   func(error) // called once, even if the job hangs
}

// run runs a job. It cancels the job if that stalls, or if another agent has taken over.
func (w watch) run(ctx context.Context, job func(context.Context, func(backup.Progress)) error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var latest atomic.Pointer[backup.Progress]
	var once sync.Once
	end := func(err error) {
		cancel(err)
		once.Do(func() { w.end(err) })
	}
	go func() {
		for moved := time.Now(); poll.Sleep(ctx, w.every); {
			if p := latest.Swap(nil); p != nil {
				moved = time.Now()
				if err := w.renew(ctx, *p); err != nil {
					cancel(err)
				}
			} else if time.Since(moved) > stallMax {
				end(fmt.Errorf("no progress for %v: the repository or the volume does not respond", stallMax))
			}
		}
	}()
	err := job(ctx, func(p backup.Progress) { latest.Store(&p) })
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	end(err)
}
