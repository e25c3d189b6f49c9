package nbd

import (
	"context"
	"errors"
)

var errLongRequest = errors.New("a large range is being zeroed or discarded")

// Drain waits until the requests that are in progress now have ended. It fails if the context ends
// first, or if a request has arrived meanwhile whose duration is not bounded by its payload.
func (e *Export) Drain(ctx context.Context) error {
	for _, s := range e.order.all() {
		select {
		case <-s.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for _, s := range e.order.all() {
		if s.to-s.from > requestMax {
			return errLongRequest
		}
	}
	return nil
}
