package poll

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestUntilEndsWithItsConditionLimitOrContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		if !Until(t.Context(), Forever, func() bool { calls++; return calls == 50 }) {
			t.Error("the condition was met")
		}
		never, began := func() bool { return false }, time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if Until(ctx, time.Second, never) || time.Since(began) > time.Second+pauseMax {
			t.Errorf("a limit of a second took %s", time.Since(began))
		}
		if Until(ctx, Forever, never) || time.Since(began) != 3*time.Second {
			t.Errorf("the context ended after 3 s, the wait after %s", time.Since(began))
		}
	})
}

func TestCallersShareOnlyReadsThatBeganAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared Shared[time.Time]
		var callers sync.WaitGroup
		reads := 0
		read := func(context.Context) (time.Time, error) {
			reads++
			defer time.Sleep(time.Second)
			return time.Now(), nil
		}
		for range 100 {
			callers.Go(func() {
				arrived := time.Now()
				if got, err := shared.Get(t.Context(), arrived, read); err != nil || got.Before(arrived) {
					t.Errorf("a caller of %s got the value of %s: %v", arrived, got, err)
				}
			})
			time.Sleep(time.Millisecond)
		}
		callers.Wait()
		if reads != 2 {
			t.Errorf("%d reads", reads)
		}
	})
}
