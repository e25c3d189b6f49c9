package initiator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"clade/aoe"
)

// Client is one initiator's session with one volume, with calls that block. All
// methods may be called by any goroutine; operations of concurrent calls run
// concurrently, as on a disk.
type Client struct {
	host *Host
	mac  aoe.MAC

	leaving sync.Once

	mu      sync.Mutex // guards the device and what follows
	dev     *Device
	timer   *time.Timer
	armedNs int64 // when the timer fires; never if it does not
	dirty   bool  // received since the last flush
	closing bool  // refuses operations
	closed  bool

	// The queues that have ended operations, oldest first. They form a linked list, because a slice
	// would make Client incomparable, which is an incompatible change.
	firstReady, lastReady *Queue
}

// NewClient starts a session. cfg.MTUs is taken from the ports; a TagSeed of 0
// is replaced by a random one, so that a new process never looks like a
// retransmission of an old one. cfg.OnSend is called with the session locked.
func (h *Host) NewClient(cfg Config) (*Client, error) {
	if cfg.MAC == (aoe.MAC{}) || cfg.MAC[0]&1 != 0 {
		return nil, fmt.Errorf("initiator: %s is not a valid source address", cfg.MAC)
	}
	if cfg.Shelf == aoe.ShelfWildcard || cfg.Slot == aoe.SlotWildcard {
		return nil, fmt.Errorf("initiator: e%d.%d is a wildcard, not a volume", cfg.Shelf, cfg.Slot)
	}
	cfg.MTUs = h.mtus()
	if cfg.TagSeed == 0 {
		cfg.TagSeed = randomSeed()
	}
	cfg.Patient = true
	c := &Client{host: h, mac: cfg.MAC, dev: NewDevice(cfg), armedNs: never}
	c.dev.tagSeq = randomSeed() // another process may use the same MAC: see answers
	c.timer = time.AfterFunc(time.Hour, c.tick)
	c.timer.Stop()
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.join(cfg.MAC); err != nil {
		return nil, err
	}
	h.change(func(t *routeTable) {
		t.byMAC[cfg.MAC] = append(t.byMAC[cfg.MAC], c)
		t.all = append(t.all, c)
	})
	return c, nil
}

// leaveMax is how long Close waits for the answer to its last request.
const leaveMax = 300 * time.Millisecond

// Close ends the session: its operations end with ErrDown. If it has read or
// written, it also ends its use of the volume as the Linux driver does when a
// device is closed, with an IDENTIFY: a target may refuse to delete a volume
// that is in use. It waits 300 ms at most for the answer.
func (c *Client) Close() error {
	h := c.host
	c.leaving.Do(c.leave)
	h.mu.Lock()
	defer h.mu.Unlock()
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil
	}
	c.closed = true
	c.timer.Stop()
	c.dev.Down(h.clock())
	c.act()
	c.unlock()
	h.change(func(t *routeTable) {
		t.byMAC[c.mac] = without(t.byMAC[c.mac], c)
		t.all = without(t.all, c)
	})
	return h.leave(c.mac)
}

// leave ends all operations, and the use of the volume.
func (c *Client) leave() {
	c.mu.Lock()
	used := c.dev.used && !c.dev.down
	c.closing = true
	c.dev.Down(c.host.clock())
	c.act()
	c.dev.down = !used
	c.unlock()
	if used {
		ctx, cancel := context.WithTimeout(context.Background(), leaveMax)
		defer cancel()
		_ = c.do(ctx, &Op{Kind: OpIdentify, Data: make([]byte, SectorBytes), Closes: true}, true) // a target that is gone needs none
	}
}

func without[T comparable](list []T, x T) []T {
	kept := list[:0]
	for _, v := range list {
		if v != x {
			kept = append(kept, v)
		}
	}
	return kept
}

// MAC returns the source address of the session.
func (c *Client) MAC() aoe.MAC { return c.mac }

// Address returns the volume's shelf and slot.
func (c *Client) Address() (shelf uint16, slot uint8) { return c.dev.Address() }

// Stats returns the session's counters.
func (c *Client) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dev.Stats(c.host.clock())
}

// Paths lists the ways to the volume that are known.
func (c *Client) Paths() []PathInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dev.Paths()
}

// Do runs one operation and returns its error. The context's deadline ends it
// with ErrTimeout, its cancellation with ErrCanceled; the op's own DeadlineNs
// holds too. A write that ends so may still be executed later.
func (c *Client) Do(ctx context.Context, op *Op) error {
	return c.do(ctx, op, false)
}

// do runs an operation; last says that it is Close's own.
func (c *Client) do(ctx context.Context, op *Op, last bool) error {
	wake := make(call)
	var timeout time.Duration
	if until, ok := ctx.Deadline(); ok {
		timeout = max(1, time.Until(until))
	}
	c.submit(ctx, wake, timeout, last, op)
	select {
	case <-wake:
		return op.Err
	case <-ctx.Done():
	}
	// The device has the same deadline; its timer is the one that counts, but
	// it must not be waited for.
	c.mu.Lock()
	if op.waiter != nil {
		c.abort(ctx, op)
		c.act()
	}
	c.unlock()
	return op.Err
}

// submit starts operations. w gets each one when it has ended, or was refused.
func (c *Client) submit(ctx context.Context, w waiter, timeout time.Duration, last bool, ops ...*Op) {
	c.mu.Lock()
	defer c.unlock()
	var refusal error
	if ctx.Err() != nil { // before anything leaves
		refusal = errorOf(ctx)
	} else if c.closing && !last {
		refusal = ErrDown
	}
	now := c.host.clock()
	for _, op := range ops {
		if refusal != nil {
			op.Err, op.Reply, op.FramesSent = refusal, nil, 0
			w.take(op)
			continue
		}
		if ns := now + int64(timeout); timeout > 0 && (op.DeadlineNs == 0 || ns < op.DeadlineNs) {
			op.DeadlineNs = ns
		}
		op.waiter = w
		c.dev.Submit(now, op)
	}
	c.act()
}

// errorOf says how a context has ended.
func errorOf(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return ErrTimeout
	}
	return ErrCanceled
}

// abort ends an operation whose context has ended. The session is locked.
func (c *Client) abort(ctx context.Context, op *Op) {
	if c.dev.Cancel(c.host.clock(), op); errors.Is(op.Err, ErrCanceled) {
		op.Err = errorOf(ctx)
	}
}

// waiter takes an operation that has ended, while the session is locked.
type waiter interface{ take(*Op) }

// call is the waiter of a call of Do.
type call chan struct{}

func (c call) take(*Op) { close(c) }

// unlock unlocks the session after act, and passes ended operations to their queues' callers.
func (c *Client) unlock() {
	for c.firstReady != nil {
		q, done := c.firstReady, c.firstReady.done
		c.firstReady, q.nextReady, q.done = q.nextReady, nil, nil
		c.mu.Unlock()
		q.ended(done)
		c.mu.Lock()
	}
	c.mu.Unlock()
}

// receive takes a frame; it says whether the client has to be flushed for it and
// was not marked for that before.
func (c *Client) receive(iface int, frame []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.dev.Receive(c.host.clock(), iface, frame)
	was := c.dirty
	c.dirty = true
	return !was
}

func (c *Client) flush() {
	c.mu.Lock()
	defer c.unlock()
	c.act()
}

func (c *Client) tick() {
	c.mu.Lock()
	defer c.unlock()
	c.armedNs = never
	if !c.closed {
		c.dev.Tick(c.host.clock())
		c.act()
	}
}

// act carries out what the device wants. The session is locked.
func (c *Client) act() {
	c.dirty = false
	e := c.dev.Take()
	c.host.send(e.Frames)
	for _, op := range e.Done {
		if w := op.waiter; w != nil {
			op.waiter = nil // clear it first: a woken goroutine may reuse the operation
			w.take(op)
		}
	}
	// The timer is only ever moved forward: one that fires too early costs
	// less than one that is set for every frame.
	if next := e.NextTickNs; next < c.armedNs && !c.closed {
		c.armedNs = next
		c.timer.Reset(time.Duration(max(0, next-c.host.clock())))
	}
}
