package initiator_test

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"clade/aoe/initiator"
)

func TestAQueueEndsEachOperationOnce(t *testing.T) {
	t.Parallel()
	var silent atomic.Bool
	host, _ := newSAN(t, func([]byte, bool) int {
		if silent.Load() {
			return 0
		}
		return 1
	})
	c, want := newClient(t, host, initiator.Config{}), bytes.Repeat([]byte{7}, initiator.SectorBytes)
	if err := c.WriteAt(t.Context(), want, 0); err != nil {
		t.Fatal(err)
	}
	const reads = 100 // more than the target's buffers
	check := func(name string, timeout time.Duration, then func(context.CancelFunc), wantErr error) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended, open := make(chan *initiator.Op, 2*reads), map[*initiator.Op]bool{}
		q := c.NewQueue(ctx, timeout, func(ops []*initiator.Op) {
			for _, op := range ops {
				ended <- op
			}
		})
		for i := range reads {
			op := &initiator.Op{Kind: initiator.OpRead, Data: make([]byte, len(want))}
			open[op] = true
			if q.Submit(op); i == reads/2 {
				then(cancel)
			}
		}
		for range reads {
			op := <-ended
			if !open[op] || !errors.Is(op.Err, wantErr) || (op.Err == nil && !bytes.Equal(op.Data, want)) {
				t.Fatalf("%s: open %v, error %v, data %.4v", name, open[op], op.Err, op.Data)
			}
			delete(open, op)
		}
	}
	check("answered", 0, func(context.CancelFunc) {}, nil)
	silent.Store(true)
	check("timed out", time.Millisecond, func(context.CancelFunc) {}, initiator.ErrTimeout)
	check("cancelled", 0, func(cancel context.CancelFunc) { cancel() }, initiator.ErrCanceled)
	check("closed", 0, func(context.CancelFunc) { _ = c.Close() }, initiator.ErrDown)
}

// Client has been comparable since its first release. This line does not compile otherwise.
var _ map[initiator.Client]bool
