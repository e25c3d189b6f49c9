package bench

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// limitedDevice answers one operation at each tick.
type limitedDevice <-chan time.Time

func (d limitedDevice) Bytes() uint64 { return 1 << 20 }

func (d limitedDevice) Write(context.Context, uint64, []byte) error { return errors.ErrUnsupported }

func (d limitedDevice) Read(ctx context.Context, _ uint64, _ []byte) error {
	select {
	case <-d:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestOnlyTheTimeoutFailsARunUnderALimit(t *testing.T) {
	for depth, want := range map[int]error{20: nil, 40: context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			config := Config{Op: Read, Depth: depth, MeasureNs: 2 * secondNs}
			if _, err := RunOn(config, limitedDevice(time.Tick(time.Second))); !errors.Is(err, want) {
				t.Errorf("depth %d: got %v, want %v", depth, err, want)
			}
		})
	}
}
