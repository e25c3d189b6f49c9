package nbd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestDrainWaitsOnlyForEarlierRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e Export
		drain := func(meanwhile func()) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			time.AfterFunc(time.Second, meanwhile)
			return e.Drain(ctx)
		}
		first := e.order.enter(0, sector, true)
		if err := drain(func() {}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with an unanswered request: %v", err)
		}
		var second *span
		must(t, drain(func() { second = e.order.enter(sector, 2*sector, true); e.order.leave(first) }))
		err := drain(func() { e.order.enter(1<<30, 2<<30, true); e.order.leave(second) })
		if !errors.Is(err, errLongRequest) {
			t.Errorf("after a request for 1 GiB has arrived: %v", err)
		}
	})
}

func TestWritesWaitForThoseOfAKilledServer(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		for memory, want := range map[string]time.Duration{"first": 0, "first" + rollbackMark + "0": strayMax} {
			e := Export{Memory: filepath.Join(dir, "serial")}
			must(t, os.WriteFile(e.Memory, []byte(memory), 0o600))
			began := time.Now()
			e.succeed()
			e.order.leave(e.order.enter(0, sector, false))
			read := time.Since(began)
			e.order.enter(0, sector, true)
			if write := time.Since(began); read != 0 || write != want {
				t.Errorf("memory %q: a read waits %s, and a write %s", memory, read, write)
			}
		}
	})
}
