package backup

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// layered returns a backup with 100 parts, below the layers of 5 increments.
func layered(t *testing.T) (*fixture, Backup) {
	f := inMemory(t, 800)
	f.write(0, 800)
	f.backUp()
	for i := range 5 {
		f.write(i*90+3, 11)
		clear(f.blocks(i*70, 2))
		f.backUp()
	}
	return f, f.series().Newest()
}

// countParts delays every request, and counts the downloads of parts.
func (f *fixture) countParts(latency time.Duration) *atomic.Int32 {
	count := &atomic.Int32{}
	f.memory.hook = func(_, name string) error {
		if strings.Contains(name, "/part-") {
			count.Add(1)
		}
		time.Sleep(latency)
		return nil
	}
	return count
}

func TestAKilledRestoreFetchesOnlyItsWindowAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, b := layered(t)
		fetched := f.countParts(0)
		must(t, f.restore(b))
		once := fetched.Load()
		for seed := range uint64(10) {
			fetched.Store(0)
			image := make([]byte, len(f.image))
			var to Target
			to.Write = func(ctx context.Context, spans []Span, data []byte) error { // writes end out of order
				time.Sleep(time.Duration(rand.New(rand.NewPCG(seed, spans[0].Offset)).IntN(1000)) * time.Millisecond)
				if ctx.Err() != nil {
					return ctx.Err()
				}
				return into(image)(ctx, spans, data)
			}
			to.Checkpoint = func(_ context.Context, done uint64) error {
				to.ResumeAt = done
				return nil
			}
			killed, cancel := context.WithTimeout(t.Context(), time.Duration(1+seed)*time.Second)
			_, err := f.Restore(killed, b, "db", to)
			cancel()
			wantError(t, err, context.DeadlineExceeded)
			_, err = f.Restore(t.Context(), b, "db", to)
			if again := fetched.Load() - once; err != nil || again > partsAhead+2 || !bytes.Equal(image, f.image) {
				t.Errorf("seed %d: %v, %d parts fetched again, or wrong bytes", seed, err, again)
			}
		}
	})
}

func TestAResumedRestoreStillReportsGaps(t *testing.T) {
	f, b := layered(t)
	delete(f.memory.data, f.memory.names("part")[90])
	to := Target{Write: into(make([]byte, len(f.image))), Salvage: true}
	to.Checkpoint = func(_ context.Context, done uint64) error {
		to.ResumeAt = done
		return nil
	}
	for range 2 {
		gaps, err := f.Restore(t.Context(), b, "db", to)
		if !slices.Equal(gaps, []Span{{720 * BlockBytes, 8 * BlockBytes}}) || to.ResumeAt == 0 {
			t.Fatal(gaps, to.ResumeAt, err)
		}
	}
	to.Salvage = false
	_, err := f.Restore(t.Context(), b, "db", to)
	wantError(t, err, ErrDamaged)
}

func TestRequestsOfARestoreOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, b := layered(t)
		fetched := f.countParts(time.Second)
		began := time.Now()
		must(t, f.restore(b))
		if roundTrips := int32(time.Since(began) / time.Second); roundTrips > 3+fetched.Load()/partsAhead {
			t.Errorf("%d parts took %d round trips", fetched.Load(), roundTrips)
		}
	})
}
