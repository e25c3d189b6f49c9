package device

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// nullDevice accepts everything and stores nothing.
type nullDevice struct{ Device }

func (nullDevice) ReadAt(p []byte, _ int64) (int, error)       { return len(p), nil }
func (nullDevice) WriteAt(p []byte, _ int64) (int, error)      { return len(p), nil }
func (nullDevice) WriteThrough(p []byte, _ int64) (int, error) { return len(p), nil }
func (nullDevice) Sync() error                                 { return nil }

func TestHardDiskTiming(t *testing.T) {
	const far = 1 << 40
	page := make([]byte, PageBytes)
	for _, c := range []struct {
		name          string
		access        func(Device, []byte, int64) error
		second, seeks int64
	}{
		{"sequential reads", ReadFull, far + PageBytes, 1},
		{"backward reads", ReadFull, far - PageBytes, 2},
		{"distant reads", ReadFull, far + 2<<20, 2},
		{"sequential durable writes", WriteDurable, far + PageBytes, 2},
		{"cached writes", WriteFull, far - PageBytes, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			want := DiskTime{time.Duration(c.seeks*SeekNs + 2*TransferNs(PageBytes)), c.seeks, 2 * PageBytes}
			began := time.Now()
			for _, d := range []*HardDisk{NewVirtualHardDisk(nullDevice{}), NewHardDisk(nullDevice{})} {
				err := errors.Join(c.access(d, page, far), c.access(d, page, c.second), d.Sync())
				if err != nil || d.Used() != want {
					t.Errorf("%s: %+v, want %+v: %v", c.name, d.Used(), want, err)
				}
			}
			if took := time.Since(began); took != want.Busy {
				t.Errorf("%s: waited %v, want %v", c.name, took, want.Busy)
			}
		})
	}
}
