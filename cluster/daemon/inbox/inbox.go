// Package inbox is how other goroutines reach a node's core, the single goroutine that owns
// core.Node. They leave messages in the Inbox, or have the core run a function.
package inbox

import (
	"context"
	"errors"
	"sync"
	"time"
)

// ErrStopped ends calls to a node that is stopping.
var ErrStopped = errors.New("the node is stopping")

// Inbox collects messages of other goroutines to the core, and functions (func()) that it runs: one slice under one lock, swapped out whole at each
// turn, in order of arrival. It has no bound of its own; each producer bounds its part (peer readers by bytes, disks by the requests they were
// given, the admin server by its connections).
type Inbox struct {
	Wake func()          // wakes the core; it must not block
	Quit <-chan struct{} // closed when the node begins to stop

	mu     sync.Mutex
	items  []any
	spare  []any
	closed bool
}

// Put appends an item and wakes the core; false after close.
func (b *Inbox) Put(item any) bool {
	first, ok := b.Add(item)
	if first {
		b.Wake()
	}
	return ok
}

// Add is like Put, but for the core itself, which looks into the inbox before it sleeps. It returns whether the inbox was empty, and false after
// close.
func (b *Inbox) Add(item any) (first, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false, false
	}
	b.items = append(b.items, item)
	return len(b.items) == 1, true
}

// Take returns all items; the slice is valid until the next Take.
func (b *Inbox) Take() []any {
	b.mu.Lock()
	defer b.mu.Unlock()
	items := b.items
	clear(b.spare) // the slice that Take last returned
	b.items, b.spare = b.spare[:0], items
	return items
}

// Waiting reports whether there is anything to take.
func (b *Inbox) Waiting() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.items) > 0
}

// Close refuses all further items and drops those that are left.
func (b *Inbox) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.items, b.closed = nil, true
}

// Do runs look in the core's goroutine, between two turns. It must be quick, and keep nothing that belongs to the node. After an error look may
// still run, so do not read what it writes to.
func (b *Inbox) Do(ctx context.Context, look func()) error {
	done := make(chan struct{})
	if !b.Put(func() { look(); close(done) }) {
		return ErrStopped
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-b.Quit:
		return ErrStopped
	}
}

// Ask is Do for a function with a result.
func Ask[T any](ctx context.Context, b *Inbox, look func() T) (T, error) {
	var out, none T
	if err := b.Do(ctx, func() { out = look() }); err != nil {
		return none, err // the core may still write out
	}
	return out, nil
}

// untilLooks is how often Until looks.
const untilLooks = 10 * time.Millisecond

// Until waits until done returns true in the core's goroutine.
func (b *Inbox) Until(ctx context.Context, done func() bool) error {
	ticker := time.NewTicker(untilLooks)
	defer ticker.Stop()
	for {
		yes := false
		var took time.Duration
		err := b.Do(ctx, func() {
			began := time.Now()
			yes = done()
			took = time.Since(began)
		})
		if err != nil || yes {
			return err
		}
		ticker.Reset(min(max(untilLooks, 20*took), 10*untilLooks)) // done may visit thousands of volumes
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
