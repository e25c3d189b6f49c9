package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"clade/cluster/backup"
	"clade/membership"
)

const (
	// answerPatience is how long a repository may take for a few small requests.
	answerPatience = 45 * time.Second
	// An agent waits between these two times before it tries a failing repository again.
	retryFirst = 5 * time.Second
	retryMax   = 5 * time.Minute
)

// repository is what an agent knows about one version of a repository's settings.
type repository struct {
	agent   *Agent
	name    string
	version uint64
	opened  atomic.Pointer[backup.Repository] // shared by the runs, because it has the rate limit

	// These are guarded by the agent's mutex.
	delay   time.Duration
	retryAt time.Time
	failed  map[uint64]bool // the requests that have met the present failure
}

// mayTry holds runs back after a failure, unless an operator has asked again.
func (r *repository) mayTry(x *membership.Series) bool {
	return time.Now().After(r.retryAt) || (x.Request.Open() && !r.failed[x.Request.ID])
}

// open checks that the repository is there, and that the key fits.
func (r *repository) open(ctx context.Context) (*backup.Repository, error) {
	config, err := r.agent.config(ctx, r.name)
	if err != nil {
		return nil, err
	}
	opened, err := backup.Open(ctx, config)
	if err != nil {
		return nil, err
	}
	r.opened.CompareAndSwap(nil, opened)
	return r.opened.Load(), nil
}

// openToWrite makes sure that this agent can write before it claims a run, which another agent may
// be able to do (B13). It tells the cluster why not, even if the attempt hangs.
func (r *repository) openToWrite(ctx context.Context, asked membership.SeriesRequest) (*backup.Repository, error) {
	request := asked.ID
	attempt, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(answerPatience, func() {
		cancel(fmt.Errorf("the repository has not responded for %v", answerPatience))
		r.fail(ctx, request, context.Cause(attempt))
	})
	opened, err := r.open(attempt)
	if err == nil {
		err = opened.Probe(attempt)
	}
	if errors.Is(err, backup.ErrUndeletable) {
		err = nil
	}
	if opened != nil && asked.Open() && asked.Delete != "" && errors.Is(err, backup.ErrFull) {
		err = nil // the run is meant to free space
	}
	if silence.Stop() && err != nil && ctx.Err() == nil {
		r.fail(ctx, request, err)
	}
	return opened, cmp.Or(context.Cause(attempt), err)
}

func (r *repository) fail(ctx context.Context, request uint64, cause error) {
	a := r.agent
	a.mu.Lock()
	if idle := time.Since(r.retryAt); idle > 0 {
		if idle > retryMax { // this is a new failure
			r.delay = 0
		}
		r.delay = min(max(2*r.delay, retryFirst), retryMax)
		r.retryAt = time.Now().Add(r.delay)
		r.failed = map[uint64]bool{}
	}
	r.failed[request] = true
	a.mu.Unlock()
	a.Log.Error("cannot use the repository", "repository", r.name, "err", cause)
	host, _ := os.Hostname() // the cause is worth reporting without it
	c := &membership.RepositoryFail{Name: r.name, Error: errorText(fmt.Errorf("on %s: %w", host, cause))}
	_ = a.report(ctx, c, nil) // the next attempt reports again
}
