//go:build linux

package device

import (
	"bytes"
	"math/rand/v2"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"clade/integration/need"
)

func TestCachedRangeHasWholeFolios(t *testing.T) {
	const mib = 1 << 20
	for pageBytes, want := range map[int64]byteRange{
		4 << 10:  {66 * mib, 200 * mib},
		16 << 10: {96 * mib, 192 * mib},
		64 << 10: {128 * mib, 128 * mib},
	} {
		if got := (byteRange{64*mib + 8192, 201 * mib}).wholeFolios(largestFolio(pageBytes)); got != want {
			t.Errorf("pages of %d bytes: got %v, want %v", pageBytes, got, want)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// largeBlockDevice returns a device that the kernel caches in blocks of 64 KiB, as on some arm64
// machines. Kernels before 6.15 keep their page size instead.
func largeBlockDevice(t *testing.T, sizeBytes int64) (string, Device) {
	t.Helper()
	file, dev := newFile(t, t.TempDir(), sizeBytes)
	must(t, dev.Close())
	path := need.LoopDevice(t, file)
	dev, err := OpenFile(path)
	must(t, err)
	if err := unix.IoctlSetPointerInt(int(dev.(*fileDevice).f.Fd()), unix.BLKBSZSET, 64<<10); err != nil {
		t.Logf("no large blocks: %v", err)
	}
	return path, dev
}

// All kinds of writes and reads are mixed around the ends of the cached range and of the device.
// Reads return the latest data, and no folio outside of the cached range ever becomes dirty.
func TestDirectAndCachedWritesStayApart(t *testing.T) {
	size := 3 * folioBytesMax
	for name, open := range map[string]func(*testing.T) (string, Device){
		"large blocks":     func(t *testing.T) (string, Device) { return largeBlockDevice(t, size) },
		"file of odd size": func(t *testing.T) (string, Device) { return newFile(t, t.TempDir(), size+700) },
		"without AIO": func(t *testing.T) (string, Device) {
			path, dev := largeBlockDevice(t, size)
			dev.(*fileDevice).placed.never = true
			return path, dev
		},
	} {
		t.Run(name, func(t *testing.T) {
			path, dev := open(t)
			defer dev.Close()
			want := mixAccesses(t, dev.(*fileDevice))
			must(t, dev.Close())
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				t.Errorf("the closed device lacks writes: %v", err)
			}
		})
	}
}

// mixAccesses returns the contents that the device must have afterwards.
func mixAccesses(t *testing.T, d *fileDevice) []byte {
	const window = 8 * PageBytes
	CacheWrites(d, folioBytesMax-2*PageBytes, folioBytesMax+4*PageBytes)
	model := make([]byte, d.size)
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 600 {
		base := min((1+random.Int64N(3))*folioBytesMax-window/2, 3*folioBytesMax-window)
		span := blocksOf(base+random.Int64N(7)*PageBytes, byte(step), byte(step))
		off, data := span.Off, span.appendTo(nil)
		switch random.IntN(4) {
		case 0:
			must(t, WritePlaces(d, []Span{span}))
		case 1:
			must(t, WriteDurable(d, data, off))
		case 2:
			off = min(off+random.Int64N(PageBytes), d.size-int64(len(data)))
			fallthrough
		default:
			must(t, WriteFull(d, data, off))
		}
		copy(model[off:], data)
		if d.bypassesCache() && dirtyPages(t, d, 0)+dirtyPages(t, d, 2*folioBytesMax) > 0 {
			t.Fatalf("step %d: the write at %d has dirtied a folio that takes direct writes", step, off)
		}
		got := AlignedBytes(PageBytes)[:PageBytes]
		off = base + random.Int64N(8)*PageBytes
		if step%2 == 0 {
			must(t, ReadPast(d, got, off))
		} else if !ReadCached(d, got, off) {
			must(t, ReadFull(d, got, off))
		}
		if !bytes.Equal(got, model[off:][:PageBytes]) {
			t.Fatalf("step %d: outdated data at %d", step, off)
		}
	}
	return model
}

func dirtyPages(t *testing.T, d *fileDevice, folioOff int64) uint64 {
	var stat unix.Cachestat_t
	folio := unix.CachestatRange{Off: uint64(folioOff), Len: uint64(folioBytesMax)}
	if unix.Cachestat(uint(d.f.Fd()), &folio, &stat, 0) != nil {
		need.Missing(t, "cachestat (Linux 6.5)")
	}
	return stat.Dirty
}

func TestPageThatIsReplacedDuringAFlushStaysBuffered(t *testing.T) {
	var b writeBuffer
	b.put(0, make([]byte, PageBytes))
	b.put(PageBytes, make([]byte, PageBytes))
	flushed := b.spans()
	b.put(PageBytes, make([]byte, PageBytes))
	b.remove(flushed)
	if b.overlaps(0, PageBytes) || !b.overlaps(PageBytes, 1) {
		t.Errorf("%d pages remain, want only the second", b.count.Load())
	}
}
