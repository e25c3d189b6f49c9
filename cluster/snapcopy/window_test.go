package snapcopy

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
)

// transferWith runs 80 steps on a disk that executes one at a time, also those that were abandoned.
func transferWith(t *testing.T, each time.Duration) (took time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var executed atomic.Int64
		r := New(func(context.Context, wire.AdminRequest) (wire.AdminReply, error) {
			const timeout = 10 * time.Second
			wait := time.Until(began.Add(time.Duration(executed.Add(1)) * each))
			time.Sleep(min(wait, timeout))
			if wait > timeout {
				return wire.AdminReply{Err: "no answer", Code: refusal.NoAnswer}, nil
			}
			return wire.AdminReply{}, nil
		})
		step := wire.AdminRequest{Vol: 1, Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotTransfer}}
		steps, ctx := errgroup.WithContext(t.Context())
		steps.SetLimit(ahead)
		for range 80 {
			steps.Go(func() error {
				_, err := r.Ask(ctx, step)
				return err
			})
		}
		err = steps.Wait()
		took = time.Since(began)
	})
	return took, err
}

func TestATransferFinishesOnSaturatedDisks(t *testing.T) {
	const each = 2 * time.Second
	if took, err := transferWith(t, each); err != nil || took > 2*80*each {
		t.Errorf("after %s: %v", took, err)
	}
}

func TestATransferWithoutProgressFails(t *testing.T) {
	if took, err := transferWith(t, time.Hour); refusal.CodeOf(err) != refusal.NoAnswer || took > 2*patience {
		t.Errorf("after %s: %v", took, err)
	}
}

func TestAVolumeThatHangsDoesNotStopOtherTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hanging, healthy = 1, 2
		r := New(func(ctx context.Context, q wire.AdminRequest) (wire.AdminReply, error) {
			if q.Vol == hanging {
				<-ctx.Done()
			}
			return wire.AdminReply{}, ctx.Err()
		})
		transfer := &wire.SnapshotRequest{Op: wire.SnapshotTransfer}
		for range 100 {
			go func() { _, _ = r.Ask(t.Context(), wire.AdminRequest{Vol: hanging, Snapshot: transfer}) }()
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.Ask(ctx, wire.AdminRequest{Vol: healthy, Snapshot: transfer}); err != nil {
			t.Error(err)
		}
	})
}
