package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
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

func TestAPartThatDoesNotMatchItsIndexIsDamaged(t *testing.T) {
	for name, c := range map[string]struct {
		blocks []uint64 // the first two get data, and a third one zeros
		want   error
	}{
		"the same blocks":       {[]uint64{2, 3, 5}, nil},
		"the data has moved":    {[]uint64{3, 4, 5}, ErrDamaged},
		"the zeros are missing": {[]uint64{2, 3}, ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			f := inMemory(t, 16)
			f.write(0, 16)
			f.backUp()
			f.write(2, 2)
			clear(f.blocks(5, 1))
			object := f.memory.names(f.backUp().Run + "/part")[0]
			var sealed bytes.Buffer
			must(t, f.seal(&sealed, object, func(out io.Writer) error {
				w := newPartWriter(out, roaring64.BitmapOf(5))
				must(t, w.add(c.blocks, slices.Concat(f.blocks(2, 2), zeroBlock[:])))
				return w.tar.Close()
			}))
			f.memory.data[object] = sealed.Bytes()
			if err := f.restore(f.series().Newest()); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestLargePartsShareAFewBuffers(t *testing.T) {
	const buffers, blocksPerPart = bytesAhead / partBytesMax, 3 * batchBlocks // 12 MiB
	synctest.Test(t, func(t *testing.T) {
		const blocks = (buffers + 1) * blocksPerPart
		f := inMemory(t, blocks)
		f.partBlocks = blocksPerPart
		for block := range blocks {
			binary.BigEndian.PutUint32(f.blocks(block, 1), uint32(block+1))
		}
		f.backUp()
		b, fetched := f.series().Newest(), f.countParts(0)
		var written atomic.Int64
		write := func(_ context.Context, spans []Span, data []byte) error {
			time.Sleep(time.Second) // the downloads get as far ahead as they may
			if written.Load() == 0 && fetched.Load() > buffers {
				t.Errorf("%d parts are in memory", fetched.Load())
			}
			if !bytes.Equal(data, f.image[spans[0].Offset:][:len(data)]) {
				t.Errorf("wrong bytes at %d", spans[0].Offset)
			}
			written.Add(int64(len(data)))
			return nil
		}
		_, err := f.Restore(t.Context(), b, "db", Target{Write: write})
		if err != nil || written.Load() != int64(len(f.image)) {
			t.Errorf("%d bytes are written: %v", written.Load(), err)
		}
	})
}

// Without the index, the sizes of lost parts are unknown, and so is what a checkpoint covers.
func TestASalvageWithoutAnIndexNeitherUsesNorRecordsCheckpoints(t *testing.T) {
	f := inMemory(t, 32)
	f.write(0, 32)
	f.backUp()
	b := f.series().Newest()
	delete(f.memory.data, f.memory.names("index")[0])
	delete(f.memory.data, f.memory.names("part")[0])
	image := make([]byte, len(f.image))
	to := Target{Write: into(image), Salvage: true, ResumeAt: 16 * BlockBytes}
	to.Checkpoint = func(_ context.Context, done uint64) error { return fmt.Errorf("a checkpoint at %d", done) }
	gaps, err := f.Restore(t.Context(), b, "db", to)
	must(t, err)
	clear(f.blocks(0, 8))
	if !slices.Equal(gaps, []Span{{0, 8 * BlockBytes}}) || !bytes.Equal(image, f.image) {
		t.Errorf("gaps %v, or wrong bytes", gaps)
	}
}

func TestASalvageSkipsNothingBecauseOfOtherFailures(t *testing.T) {
	unreadable := func(kind string) func(*fixture, *Target) {
		return func(f *fixture, _ *Target) { f.memory.hook = failing("get", kind, errInjected) }
	}
	for name, trouble := range map[string]func(*fixture, *Target){
		"the manifest is not delivered": unreadable("manifest"),
		"an index is not delivered":     unreadable("index"),
		"a part is not delivered":       unreadable("part"),
		"a write fails": func(_ *fixture, to *Target) {
			to.Write = func(context.Context, []Span, []byte) error { return errInjected }
		},
		"a checkpoint is not stored": func(_ *fixture, to *Target) {
			to.Checkpoint = func(context.Context, uint64) error { return errInjected }
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := twoBackups(t)
			b := f.series().Newest()
			to := Target{Write: into(make([]byte, len(f.image))), Salvage: true}
			trouble(f, &to)
			_, err := f.Restore(t.Context(), b, "db", to)
			wantError(t, err, errInjected)
		})
	}
}

func TestARestoreOfAnUnknownVolumeNamesIt(t *testing.T) {
	f := twoBackups(t)
	_, err := f.Restore(t.Context(), f.series().Newest(), "mail", Target{})
	if err == nil || !strings.Contains(err.Error(), `no volume "mail"`) {
		t.Errorf("got %v", err)
	}
}

func TestNoCheckpointCoversAPartThatArrivesAfterACancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inMemory(t, 16)
		f.write(0, 16)
		f.backUp()
		b, late := f.series().Newest(), f.memory.names("part")[1]
		f.memory.hook = func(_, name string) error {
			if name == late {
				time.Sleep(2 * time.Second)
			}
			return nil
		}
		var checkpoints []uint64
		to := Target{Write: into(make([]byte, len(f.image)))}
		to.Checkpoint = func(_ context.Context, done uint64) error {
			checkpoints = append(checkpoints, done)
			time.Sleep(3 * time.Second)
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := f.Restore(ctx, b, "db", to)
		wantError(t, err, context.DeadlineExceeded)
		if !slices.Equal(checkpoints, []uint64{8 * BlockBytes}) {
			t.Errorf("the checkpoints are %d, but only the first part was written", checkpoints)
		}
	})
}
