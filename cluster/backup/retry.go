package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"clade/cluster/poll"
	"clade/raid/backoff"
)

// How long a failing request is repeated. errors.go decides which failures qualify.
const (
	// OutageMax applies to long jobs, which have work to lose: see WaitOutOutages.
	OutageMax = 15 * time.Minute
	// Other callers must learn quickly of a wrong address. A busy server is at the right one.
	briefPatience = 3 * time.Second
	busyPatience  = 20 * time.Second
)

const (
	pauseFirst    = 100 * time.Millisecond
	pauseMax      = 5 * time.Second
	quietWait     = time.Second     // a shorter wait is not worth a message
	retryAfterMax = 2 * time.Minute // limits a pause that a server asks for
)

type longJobKey struct{}

// WaitOutOutages returns the context of a long job, whose requests are repeated for OutageMax.
// waiting is called every few seconds with the reason for the wait, and with "" when a wait ends.
// It may be called concurrently.
func WaitOutOutages(ctx context.Context, waiting func(cause string)) context.Context {
	return context.WithValue(ctx, longJobKey{}, waiting)
}

// longJob returns the callback of WaitOutOutages, or one that does nothing.
func longJob(ctx context.Context) (waiting func(cause string), ok bool) {
	if waiting, ok := ctx.Value(longJobKey{}).(func(string)); ok {
		return waiting, true
	}
	return func(string) {}, false
}

// abandonedError keeps an enclosing Retry from starting the wait again.
type abandonedError struct {
	cause error
	after time.Duration
}

func (e *abandonedError) Error() string {
	return fmt.Sprintf("%v (tried for %v)", e.cause, e.after.Round(time.Second))
}

func (e *abandonedError) Unwrap() error { return e.cause }

// patience returns how long a request that fails with err is repeated.
func patience(ctx context.Context, err error) time.Duration {
	_, long := longJob(ctx)
	switch {
	case err == nil, errors.As(err, new(*abandonedError)):
		return 0
	case long && (Temporary(err) || errors.Is(err, ErrNoRepository)): // a NAS may be mounted again
		return OutageMax
	case errors.As(err, new(*busyError)):
		return busyPatience
	case Temporary(err):
		return briefPatience
	}
	return 0
}

// Retry repeats a request to a repository or to the cluster while its failure may be temporary
// (BR1). It uses no clock but package time, so testing/synctest can simulate it.
func Retry(ctx context.Context, request func() error) error {
	err := request()
	if patience(ctx, err) == 0 {
		return err
	}
	waiting, _ := longJob(ctx)
	defer waiting("")
	began := time.Now()
	for attempt := 0; patience(ctx, err) > 0 && ctx.Err() == nil; attempt++ {
		left := patience(ctx, err) - time.Since(began)
		if left <= 0 {
			return &abandonedError{err, time.Since(began)}
		}
		for pause := min(pauseAfter(attempt, err), left); pause > 0; pause -= pauseMax {
			if time.Since(began)+pause >= quietWait {
				waiting(err.Error())
			}
			if !poll.Sleep(ctx, min(pause, pauseMax)) {
				return fmt.Errorf("%w while waiting: %w", context.Cause(ctx), err)
			}
		}
		err = request()
	}
	return err
}

// pauseAfter varies at random, so that throttled requests do not return simultaneously.
func pauseAfter(attempt int, err error) time.Duration {
	pause := backoff.New(pauseFirst, pauseMax).After(attempt)
	pause -= rand.N(pause / 2)
	if busy, ok := errors.AsType[*busyError](err); ok {
		return max(pause, min(busy.retryAfter, retryAfterMax))
	}
	return pause
}
