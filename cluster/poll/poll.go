// Package poll waits for conditions that nothing announces. Start with Until in poll.go.
// shared.go lets concurrent waiters share one expensive read. lock.go waits for a file lock.
package poll

import (
	"context"
	"math"
	"time"
)

// Forever is the limit of a wait that only its context ends.
const Forever = time.Duration(math.MaxInt64)

const pauseMin, pauseMax = 5 * time.Millisecond, 200 * time.Millisecond

// Until calls done, often at first, and reports whether it returned true before the limit had
// passed or ctx had ended. It calls done at least once.
func Until(ctx context.Context, limit time.Duration, done func() bool) bool {
	began := time.Now()
	for pause := pauseMin; !done(); pause = min(2*pause, pauseMax) {
		if time.Since(began) >= limit || !Sleep(ctx, pause) {
			return false
		}
	}
	return true
}

// Sleep reports whether the whole duration has passed before ctx ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	return Pause(ctx, d) == nil && ctx.Err() == nil
}

// Pause waits for a duration. If ctx ends first, it returns the context's error.
func Pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
