package initiator

import (
	"context"
	"slices"
	"time"
)

// Queue runs operations of a Client asynchronously. For small operations that is much cheaper than
// a goroutine in Do for each. Any goroutine may call its methods.
type Queue struct {
	client  *Client
	ctx     context.Context //nolint:containedctx // the queue's lifetime
	timeout time.Duration
	ended   func([]*Op)

	// Guarded by client.mu:
	done      []*Op  // not passed to ended yet
	nextReady *Queue // see Client.firstReady
}

// NewQueue returns a queue whose operations end with ctx, as in Do, or with ErrTimeout after
// timeout, unless that is 0. Cancel ctx when the queue is no longer needed.
//
// Each submitted operation is passed to ended once, with its Err set. Any goroutine may call ended,
// and several at a time: also that of Submit, and the one that receives all frames of the Host. So
// ended must return quickly, and must not use the Client or the Host, except to Submit.
func (c *Client) NewQueue(ctx context.Context, timeout time.Duration, ended func([]*Op)) *Queue {
	q := &Queue{client: c, ctx: ctx, timeout: timeout, ended: ended}
	context.AfterFunc(ctx, q.abort)
	return q
}

// Submit starts operations. Their first frames leave in one system call.
func (q *Queue) Submit(ops ...*Op) { q.client.submit(q.ctx, q, q.timeout, false, ops...) }

func (q *Queue) take(op *Op) {
	if len(q.done) == 0 {
		c := q.client
		if c.firstReady == nil {
			c.firstReady = q
		} else {
			c.lastReady.nextReady = q
		}
		c.lastReady = q
	}
	q.done = append(q.done, op)
}

func (q *Queue) abort() {
	c := q.client
	c.mu.Lock()
	defer c.unlock()
	var open []*Op
	for op := c.dev.ops.head; op != nil; op = op.next {
		if op.waiter == waiter(q) {
			open = append(open, op)
		}
	}
	for _, op := range slices.Backward(open) { // or each would open the window for the next
		c.abort(q.ctx, op)
	}
	c.act()
}
