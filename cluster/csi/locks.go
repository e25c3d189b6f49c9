//go:build linux

package csi

import (
	"context"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// locks lets one call at a time work on a volume. A caller that has lost patience repeats its call while the first one still runs.
type locks struct {
	mu   sync.Mutex
	held map[string]chan struct{} // closed when the key is free again
}

// try takes a key if it is free. Otherwise it returns what to wait for.
func (l *locks) try(key string) (unlock func(), freed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c, ok := l.held[key]; ok {
		return nil, c
	}
	if l.held == nil {
		l.held = map[string]chan struct{}{}
	}
	c := make(chan struct{})
	l.held[key] = c
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.held, key)
		close(c)
	}, nil
}

// lock waits for a key as long as the caller does.
func (l *locks) lock(ctx context.Context, key string) (unlock func(), err error) {
	for {
		unlock, freed := l.try(key)
		if unlock != nil {
			return unlock, nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return nil, status.Error(codes.Aborted, "another call for this volume is still running")
		}
	}
}
