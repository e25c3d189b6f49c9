package disktest

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"clade/integration/need"
	"clade/store/device"
)

func TestMemory(t *testing.T) {
	Run(t, func(_ *testing.T, size int64) device.Device { return New(size, 5) })
}

func TestFile(t *testing.T) {
	Run(t, func(t *testing.T, size int64) device.Device { return openFile(t, size) })
}

// A file in memory is written where it is mapped, and its groups are not copied together before.
func TestMappedFile(t *testing.T) {
	dir, n := need.Tmpfs(t, 1024), 0
	Run(t, func(t *testing.T, size int64) device.Device {
		n++
		return openIn(t, filepath.Join(dir, strconv.Itoa(n)), size)
	})
}

// unplugged is a file with a volatile cache whose process is killed.
type unplugged struct {
	device.Device
	file device.Device
}

func (u *unplugged) Crash() { u.Device = device.VolatileCache(u.file) }

func TestVolatileFile(t *testing.T) {
	Run(t, func(t *testing.T, size int64) device.Device {
		f := openFile(t, size)
		return &unplugged{device.VolatileCache(f), f}
	})
}

func openFile(t *testing.T, size int64) device.Device {
	t.Helper()
	return openIn(t, filepath.Join(t.TempDir(), "disk"), size)
}

func openIn(t *testing.T, path string, size int64) device.Device {
	t.Helper()
	if err := device.CreateFile(path, size); err != nil {
		t.Fatal(err)
	}
	f, err := device.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = f.Close()
		_ = os.Remove(path) // in memory there is no room for those of all tests together
	})
	return f
}
