//go:build linux

package device

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"clade/integration/need"
	"clade/raid"
)

func blocksOf(off int64, fill ...byte) Span {
	p := Span{Off: off}
	for _, b := range fill {
		p.Blocks = append(p.Blocks, bytes.Repeat([]byte{b}, raid.BlockBytes))
	}
	return p
}

// newFile makes a file for a disk and opens it.
func newFile(t *testing.T, dir string, sizeBytes int64) (path string, dev Device) {
	t.Helper()
	path = filepath.Join(dir, "disk")
	err := CreateFile(path, sizeBytes)
	if err == nil {
		dev, err = OpenFile(path)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path, dev
}

// Reads return the data of a scattered write, even if they have read those blocks before, and while
// another goroutine writes.
func TestPlacesOfAFile(t *testing.T) {
	for _, dir := range []string{t.TempDir(), "/dev/shm"} {
		dir, err := os.MkdirTemp(dir, "places") //nolint:usetesting // one of them on a tmpfs
		if err != nil {
			t.Logf("no tmpfs to test with: %v", err)
			continue
		}
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		_, dev := newFile(t, dir, 8<<20)
		var all sync.WaitGroup
		for g := range 2 {
			all.Go(func() { writeAndRead(t, dev, g) })
		}
		all.Wait()
		before := make([]byte, 8<<20)
		if err := ReadFull(dev, before, 0); err != nil {
			t.Error(err)
		}
		if err := WritePlaces(dev, []Span{blocksOf(0, 1), blocksOf(8<<20-4096, 1, 2)}); err == nil {
			t.Error("written beyond the end")
		}
		if err := errors.Join(dev.Sync(), dev.Close()); err != nil {
			t.Error(err)
		}
		if err := WritePlaces(dev, []Span{blocksOf(0, 1)}); err == nil {
			t.Error("written to a closed file")
		}
	}
}

// A file in memory is written by copying to where it is mapped. What is not there any more when it is written is an error or a system call's
// business, not the end of the process.
func TestMappedFileThatWasCutOff(t *testing.T) {
	path, dev := newFile(t, need.Tmpfs(t, 1), 1<<20)
	if f, ok := dev.(*fileDevice); !ok || (f.memory && f.mapped.b == nil) {
		t.Error("a file in memory was not mapped")
	}
	if err := os.Truncate(path, 4096); err != nil {
		t.Fatal(err)
	}
	if err := WritePlaces(dev, []Span{blocksOf(0, 1), blocksOf(8192, 2, 3)}); err != nil {
		t.Error(err)
	}
	if _, err := dev.WriteThrough(bytes.Repeat([]byte{4}, 4096), 65536); err != nil {
		t.Error(err)
	}
	if group := blocksOf(1<<17, 5, 6); WriteApart(dev, &group) != nil {
		t.Error("a group was not written")
	}
	for off, want := range map[int64]byte{0: 1, 8192: 2, 12288: 3, 65536: 4, 1 << 17: 5, 1<<17 + 4096: 6} {
		b := make([]byte, 1)
		if err := ReadFull(dev, b, off); err != nil || b[0] != want {
			t.Errorf("at %d: %d, %v", off, b[0], err)
		}
	}
	if err := dev.Close(); err != nil {
		t.Error(err)
	}
}

// writeAndRead overwrites the same places of one half of a device again and again, and reads them.
func writeAndRead(t *testing.T, dev Device, half int) {
	base := int64(half) * 4 << 20
	b := make([]byte, 4<<20)
	for round := byte(1); round < 20; round++ {
		var spans []Span
		for i := range int64(PlacesMax) {
			spans = append(spans, blocksOf(base+i*8192, round, round+100))
		}
		if err := WritePlaces(dev, spans); err != nil {
			t.Error(err)
			return
		}
		if err := ReadFull(dev, b, base); err != nil {
			t.Error(err)
			return
		}
		for i := range PlacesMax {
			if b[i*8192] != round || b[i*8192+4095] != round || b[i*8192+4096] != round+100 {
				t.Errorf("round %d, place %d: %d %d", round, i, b[i*8192], b[i*8192+4096])
				return
			}
		}
	}
}
