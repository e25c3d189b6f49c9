package mesh

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"
	"uuid"

	"clade/membership"
)

func newUUID() membership.UUID { return membership.UUID(uuid.New()) }

func newTestMesh(t *testing.T, id Self, put func(any) bool) *Mesh {
	t.Helper()
	return newKeyedMesh(t, id, put, nil)
}

// newKeyedMesh is like newTestMesh, with keys. If keys is nil, connections are unencrypted.
func newKeyedMesh(t *testing.T, id Self, put func(any) bool, keys *Keys) *Mesh {
	t.Helper()
	m := New(Options{Self: id, Keys: keys, Listener: listen(t), Log: slog.New(slog.DiscardHandler), Put: put,
		Join: func(context.Context, *Hello, *Welcome) error { return errors.New("nobody joins here") }})
	m.Start(nil, nil)
	t.Cleanup(m.Close)
	return m
}

// listen listens on a free port until the test ends.
func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// connect returns a connection that is closed when the test ends.
func connect(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// collected records the items that a mesh passes to Put.
type collected struct {
	mu    sync.Mutex
	items []any
	more  chan struct{}
}

func newCollected() *collected { return &collected{more: make(chan struct{}, 1)} }

func (c *collected) put(x any) bool {
	c.mu.Lock()
	c.items = append(c.items, x)
	c.mu.Unlock()
	select {
	case c.more <- struct{}{}:
	default: // a wakeup is already pending
	}
	return true
}

// until waits until cond holds for the items so far.
func (c *collected) until(t *testing.T, what string, cond func([]any) bool) []any {
	t.Helper()
	timeout := time.After(2 * time.Minute)
	for {
		c.mu.Lock()
		items := slices.Clone(c.items)
		c.mu.Unlock()
		if cond(items) {
			return items
		}
		select {
		case <-c.more:
		case <-timeout:
			t.Fatalf("%s: never; items: %#v", what, items)
		}
	}
}

// firstConn waits for a connection and returns it.
func (c *collected) firstConn(t *testing.T) *Conn {
	t.Helper()
	return ups(c.until(t, "a connection", func(x []any) bool { return len(ups(x)) > 0 }))[0]
}
