package snapcopy

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"clade/raid"
)

// A node abandons a step after ten seconds, but the disks still execute it. If too many steps wait
// for saturated disks, all are abandoned and repeated without end. So a slow step halves the number
// of its volume's concurrent steps, a fast one doubles it, and an abandoned one reduces it to one.
const (
	slowStep = 4 * time.Second
	fastStep = time.Second
)

// window limits the concurrent steps of all transfers of one volume.
type window struct {
	slots     *semaphore.Weighted
	weight    atomic.Int64  // slots that a step occupies
	successes atomic.Uint64 // of steps
	users     int           // guarded by windows.mu
}

// windows has the windows that are in use, or narrowed.
type windows struct {
	mu       sync.Mutex
	byVolume map[raid.VolumeID]*window
}

// open returns a volume's window, and a function to call after its use.
func (t *windows) open(vol raid.VolumeID) (w *window, done func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w = t.byVolume[vol]; w == nil {
		w = &window{slots: semaphore.NewWeighted(ahead)}
		w.weight.Store(1)
		t.byVolume[vol] = w
	}
	w.users++
	return w, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		w.users--
		if w.users == 0 && w.weight.Load() == 1 {
			delete(t.byVolume, vol)
		}
	}
}

// run executes a step when the window has space for it.
func (w *window) run(ctx context.Context, step func() error) error {
	weight := w.weight.Load()
	if err := w.slots.Acquire(ctx, weight); err != nil {
		return err
	}
	defer w.slots.Release(weight)
	began := time.Now()
	err := step()
	switch took := time.Since(began); {
	case took > slowStep && err != nil:
		w.weight.Store(ahead)
	case took > slowStep:
		w.weight.CompareAndSwap(weight, min(2*weight, ahead))
	case took < fastStep:
		w.weight.CompareAndSwap(weight, max(weight/2, 1))
	}
	if err == nil {
		w.successes.Add(1)
	}
	return err
}
