package unblock

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestQuickCallsRunAtTheEndOfTheTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Loop{Resume: func() { t.Error("the loop was replaced") }}
		for turn, calls := 0, 0; turn < 20; turn++ {
			l.Begin()
			l.Go(func() { calls++; time.Sleep(checkEvery * 2 / 3) })
			synctest.Wait()
			if calls != turn || !l.End() || calls != turn+1 {
				t.Fatalf("turn %d: %d calls", turn, calls)
			}
		}
		time.Sleep(time.Minute)
	})
}

func TestAnotherGoroutineContinuesWhenACallBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var resumed, calls atomic.Int32
		thaw, continues := make(chan struct{}), make(chan bool)
		l := Loop{Resume: func() { resumed.Add(1) }}
		turn := func() {
			l.Begin()
			for range 3 {
				l.Go(func() { calls.Add(1); <-thaw })
			}
			continues <- l.End()
		}
		go turn()
		time.Sleep(2 * checkEvery)
		synctest.Wait()
		if resumed.Load() != 1 || calls.Load() != 3 {
			t.Errorf("resumed %d times, with %d of 3 calls", resumed.Load(), calls.Load())
		}
		go turn()
		if !<-continues {
			t.Error("the next turn has blocked too")
		}
		time.Sleep(time.Minute)
		close(thaw)
		if <-continues || resumed.Load() != 1 || calls.Load() != 6 {
			t.Errorf("want one loop and 6 calls: resumed %d times, %d calls", resumed.Load(), calls.Load())
		}
	})
}
