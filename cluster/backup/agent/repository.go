package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/backup"
	"clade/membership"
)

const (
	// answerPatience is how long a repository may take for a few small requests.
	answerPatience = 45 * time.Second
	// An agent waits between these two times before it tries a failing repository again.
	retryFirst = 5 * time.Second
	retryMax   = 5 * time.Minute
	// retryRequested applies instead while an operator's request waits for an outage to end.
	retryRequested = 15 * time.Second
)

var errSilent = fmt.Errorf("the repository has not responded for %v", answerPatience)

// repository is what an agent knows about one version of a repository's settings.
type repository struct {
	agent       *Agent
	name        string
	version     uint64
	undeletable atomic.Bool // each further probe would leave an object behind

	// These are guarded by the agent's mutex.
	opened  *backup.Repository // shared by the runs, because it has the rate limit
	config  backup.Config      // of opened
	checkAt time.Time          // when a failed check may be repeated
	delay   time.Duration
	retryAt time.Time
	failed  map[uint64]time.Time // when each request that has met the present failure may try again
}

// queue names the jobs that use this version of the repository. It is also the id of its check.
func (r *repository) queue() string { return fmt.Sprint(r.name, "/", r.version) }

// mayTry holds runs back after a failure, unless an operator has asked again.
func (r *repository) mayTry(x *membership.Series) bool {
	return time.Now().After(r.retryAt) || (x.Request.Open() && time.Now().After(r.failed[x.Request.ID]))
}

// open checks that the repository is there, and that the key fits.
func (r *repository) open(ctx context.Context) (*backup.Repository, error) {
	config, err := r.agent.config(ctx, r.name)
	if err != nil {
		return nil, err
	}
	config.Transport = r.agent.transport
	opened, err := backup.Open(ctx, config)
	if err != nil {
		return nil, err
	}
	r.agent.mu.Lock()
	defer r.agent.mu.Unlock()
	if r.config != config {
		r.opened, r.config = opened, config
	}
	return r.opened, nil
}

// lacksID reports whether the cluster has yet to learn the repository's id.
func (r *repository) lacksID() bool {
	r.agent.mu.Lock()
	defer r.agent.mu.Unlock()
	return r.config.ID == ""
}

// try opens the repository and tests it. It passes the result to tell, even if the attempt hangs.
func (r *repository) try(ctx context.Context, test func(context.Context, *backup.Repository) error,
	tell func(error)) (*backup.Repository, error) {
	attempt, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(answerPatience, func() {
		cancel(errSilent)
		tell(context.Cause(attempt))
	})
	opened, err := r.open(attempt)
	if err == nil {
		err = test(attempt, opened)
	}
	if silence.Stop() && ctx.Err() == nil {
		tell(err)
	}
	return opened, cmp.Or(context.Cause(attempt), err)
}

// check rehearses a backup's requests, and tells the cluster whether this agent can make them
// (B26). last is what the cluster knows, or nil.
func (r *repository) check(ctx context.Context, last *membership.AgentCheck) (passed bool) {
	a := r.agent
	tell := func(done bool, err error) {
		check := membership.AgentCheck{Repository: r.name, Host: a.host, Done: done, Error: errorText(err)}
		_ = a.report(ctx, &membership.RepositoryCheck{Check: check, Version: r.version}, nil) // or it is repeated
	}
	if last == nil {
		tell(false, nil)
	}
	rehearse := func(ctx context.Context, opened *backup.Repository) error {
		_, err := opened.Rehearse(ctx) // the command that changed the settings has shown the warnings
		return err
	}
	_, err := r.try(ctx, rehearse, func(err error) { tell(true, err) })
	a.mu.Lock()
	defer a.mu.Unlock()
	r.checkAt = time.Now().Add(retryMax)
	return err == nil
}

// openFor makes sure that this agent can do a run before it claims it, because another agent may be
// able to (B13).
func (r *repository) openFor(ctx context.Context, due lowlevel.DueRun) (*backup.Repository, error) {
	probe := func(ctx context.Context, opened *backup.Repository) error {
		if due.Kind == membership.RunVerify || r.undeletable.Load() {
			return nil
		}
		switch err := opened.Probe(ctx); {
		case errors.Is(err, backup.ErrUndeletable):
			r.undeletable.Store(true)
		case !errors.Is(err, backup.ErrFull): // only a run can free space
			return err
		}
		return nil
	}
	return r.try(ctx, probe, func(err error) {
		if err != nil {
			r.fail(ctx, due.Series.Request.ID, err)
		}
	})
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
		r.failed = map[uint64]time.Time{}
	}
	r.failed[request] = r.retryAt
	outage := backup.Temporary(cause) || errors.Is(cause, errSilent)
	if outage {
		r.failed[request] = time.Now().Add(retryRequested)
	}
	a.mu.Unlock()
	a.Log.Error("cannot use the repository", "repository", r.name, "err", cause)
	c := &membership.RepositoryFail{Name: r.name, Error: errorText(fmt.Errorf("on %s: %w", a.host, cause)),
		Outage: outage}
	_ = a.report(ctx, c, nil) // the next attempt reports again
}
