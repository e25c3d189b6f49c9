package store

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"clade/integration/need"
)

// Long writes that the kernel executes with their group all arrive. Reads through the page cache find them, also if they ran meanwhile.
func TestWritesThatAreStartedTogether(t *testing.T) {
	const size = 4 << 20
	for name, create := range map[string]func(*testing.T) string{
		"block device": func(t *testing.T) string { return blockDevice(t, size) },
		"file": func(t *testing.T) string {
			path := filepath.Join(t.TempDir(), "disk")
			if err := CreateFile(path, size); err != nil {
				t.Fatal(err)
			}
			return path
		},
	} {
		t.Run(name, func(t *testing.T) {
			dev, err := OpenFile(create(t))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = dev.Close() }()
			if _, err := dev.WriteThrough(alignedBytes(size)[:size], 0); err != nil {
				t.Fatal(err)
			}
			started := 0
			for round := range 40 {
				if startAndRead(t, dev.(*fileDevice), byte(3*round), round%2 == 1) {
					started++
				}
			}
			if started == 0 {
				need.Missing(t, "native AIO with O_DIRECT, and Linux 6.5")
			}
		})
	}
}

// startAndRead reports whether the kernel has executed three writes by itself. With meanwhile, their places are read before they have ended.
func startAndRead(t *testing.T, d *fileDevice, fill byte, meanwhile bool) bool {
	t.Helper()
	bell, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Close(bell) }()
	var writes []sideWrite
	for i, n := range []int{512 << 10, 128 << 10, pageBytes} {
		writes = append(writes, sideWrite{int64(i) << 20, append(alignedBytes(n), bytes.Repeat([]byte{fill + byte(i)}, n)...)})
	}
	d.uncache(0, d.size)
	err = errAgain
	if d.startTogether(writes, bell) {
		if meanwhile {
			_, _ = d.ReadAt(make([]byte, pageBytes), writes[1].off)
			_, _ = d.ReadAt(make([]byte, pageBytes), writes[0].off)
		}
		_, err = d.EndThrough(true)
	}
	alone := err == nil
	if errors.Is(err, errAgain) {
		err = writeTogether(d, writes, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i, w := range writes {
		got := make([]byte, len(w.bytes))
		if _, err := d.ReadAt(got, w.off); err != nil || !bytes.Equal(got, w.bytes) {
			t.Fatalf("write %d reads as %d, not %d: %v", i, got[0], w.bytes[0], err)
		}
	}
	return alone
}
