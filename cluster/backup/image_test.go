package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
)

func (f *fixture) openImage(b Backup) *Image {
	x, err := f.OpenImage(f.t.Context(), b, "db", f.t.TempDir(), func(string) {})
	must(f.t, err)
	f.t.Cleanup(x.Close)
	return x
}

// readImage fails the test if a read succeeds with wrong bytes.
func (f *fixture) readImage(x *Image, want []byte, offset, length int) error {
	f.t.Helper()
	got := bytes.Repeat([]byte{1}, length)
	err := x.ReadAt(f.t.Context(), got, int64(offset))
	if err == nil && !bytes.Equal(got, want[offset:][:length]) {
		f.t.Fatalf("%d wrong bytes at %d", length, offset)
	}
	return err
}

func TestAnImageReadsEveryBackupAtAnyOffset(t *testing.T) {
	f, random := inMemory(t, 200), rand.New(rand.NewPCG(1, 2))
	f.image = f.image[:len(f.image)-512]
	f.row.Manual = true
	for range 12 {
		for range 6 {
			f.write(random.IntN(200), 1+random.IntN(20))
			clear(f.blocks(random.IntN(200), 1+random.IntN(6)))
		}
		f.backUp()
	}
	for _, b := range f.series().Backups {
		x, want := f.openImage(b), f.snapshots[b.Volumes[0].Snapshot]
		x.cache.limit = 3
		must(t, f.readImage(x, want, 0, len(want)))
		for range 20 {
			offset := random.IntN(len(want))
			must(t, f.readImage(x, want, offset, random.IntN(min(len(want)-offset, 40_000))))
		}
		if f.readImage(x, want, len(want)-1, 2) == nil || len(x.cache.parts) > 3 {
			t.Errorf("a read beyond the end succeeds, or %d parts are cached", len(x.cache.parts))
		}
	}
}

func TestDamageFailsOnlyTheReadsOfAnImageThatNeedIt(t *testing.T) {
	f := inMemory(t, 32)
	f.write(0, 32)
	f.backUp()
	f.write(4, 1)
	run := f.backUp().Run
	b := f.series().Newest()
	index, part := f.memory.names(run + "/index")[0], f.memory.names(run + "/part")[0]
	for _, c := range []struct {
		lost           []string
		changed, other error
	}{{[]string{index}, nil, nil}, {[]string{part}, ErrDamaged, nil}, {[]string{index, part}, ErrDamaged, ErrDamaged}} {
		flip := func() {
			for _, name := range c.lost {
				f.memory.data[name][len(f.memory.data[name])-1] ^= 1
			}
		}
		flip()
		x := f.openImage(b)
		changed, other := f.readImage(x, f.image, 4*BlockBytes, 512), f.readImage(x, f.image, 20*BlockBytes, 512)
		if !errors.Is(changed, c.changed) || !errors.Is(other, c.other) {
			t.Errorf("without %v: %v, and %v", c.lost, changed, other)
		}
		flip()
	}
}

// countingStore counts the bytes that are read from objects.
type countingStore struct {
	*memory
	read bytes.Buffer
}

func (s *countingStore) get(ctx context.Context, name string) (io.ReadCloser, error) {
	object, err := s.memory.get(ctx, name)
	return io.NopCloser(io.TeeReader(object, &s.read)), err
}

func TestAnImageDownloadsAPartOnlyUpToWhatIsRead(t *testing.T) {
	f := inMemory(t, partBlocksMax+1)
	f.partBlocks = partBlocksMax
	f.write(0, partBlocksMax+1)
	f.backUp()
	x, counted := f.openImage(f.series().Newest()), &countingStore{memory: f.memory}
	f.store = counted
	must(t, f.readImage(x, f.image, 0, BlockBytes))
	first := counted.read.Len()
	for offset := BlockBytes; offset < len(f.image); offset += 1 << 20 {
		must(t, f.readImage(x, f.image, offset, 1<<20))
	}
	if all := counted.read.Len(); first > 3<<20 || all > len(f.image)*3/2 {
		t.Errorf("downloaded %d bytes for one block, and %d for all", first, all)
	}
}
