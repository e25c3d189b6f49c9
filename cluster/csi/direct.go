//go:build linux

package csi

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/host/blockdev"
)

// readHead reads the first block of a device, bypassing the page cache.
func readHead(device string) ([]byte, error) {
	head := make([]byte, 4096)
	return head, readDirect(device, head, 0)
}

func readDirect(device string, data []byte, offset int64) error {
	f, err := os.OpenFile(device, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	// Direct I/O needs an aligned buffer.
	buf, err := unix.Mmap(-1, 0, len(data), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	_, err = f.ReadAt(buf, offset)
	copy(data, buf)
	return errors.Join(err, f.Close(), unix.Munmap(buf))
}

// tryRead finds out whether a device really reaches its volume. The kernel's AoE driver lets a
// fenced host wait, and such a read cannot be canceled.
func tryRead(ctx context.Context, device string) error {
	done := make(chan error, 1)
	go func() {
		_, err := readHead(device)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(blockdev.AnswerMax):
	case <-ctx.Done():
	}
	return status.Errorf(codes.Unavailable,
		"a read of %s gets no answer: is the volume published to this node? See: clade host check", device)
}
