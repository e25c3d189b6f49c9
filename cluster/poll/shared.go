package poll

import (
	"context"
	"sync"
	"time"
)

// Shared lets concurrent callers share the result of an expensive read. Its zero value is ready.
type Shared[T any] struct {
	once  sync.Once
	lock  chan struct{} // held during a read; a channel, so that a caller can stop waiting for it
	value T
	began time.Time // when the read of value began
}

// Get returns the result of a read that began after notBefore. It calls read unless another
// caller's result qualifies. Errors are not shared. Callers must not change the result.
func (s *Shared[T]) Get(ctx context.Context, notBefore time.Time, read func(context.Context) (T, error)) (T, error) {
	s.once.Do(func() { s.lock = make(chan struct{}, 1) })
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
	case <-ctx.Done():
		return *new(T), ctx.Err()
	}
	if s.began.After(notBefore) {
		return s.value, nil
	}
	began := time.Now()
	value, err := read(ctx)
	if err == nil {
		s.value, s.began = value, began
	}
	return value, err
}
