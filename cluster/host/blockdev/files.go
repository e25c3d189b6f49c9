//go:build linux

package blockdev

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"clade/cluster/host/machine"
	"clade/store/device"
)

// The files in a device's directory.
const (
	// StateFile holds the Device, and whatever its user stores along with it.
	StateFile = "session.json"

	deviceFile = "device.json" // written by the server when the device is ready
	lockFile   = "lock"        // locked while the server runs
	stopFile   = "stop"        // tells the server to exit
	sizeFile   = "size.json"   // tells the server to resize its loop device
	failedFile = "failed"      // why the device must never carry I/O again
	memoryFile = "serial"      // see nbd.Export.Memory
	logFile    = "log"
	socketFile = "socket"
	fuseDir    = "fuse"
)

func (d *Device) file(name string) string { return filepath.Join(d.Dir, name) }

// LogTail returns the end of the server's log.
func (d *Device) LogTail(bytes int) string {
	log := machine.Text(d.file(logFile))
	return log[max(0, len(log)-bytes):]
}

// Remove deletes the directory. StateFile goes last, so that an interrupted removal is resumed.
func (d *Device) Remove() error {
	if err := d.dropFuse(); err != nil {
		return err
	}
	entries, err := os.ReadDir(d.Dir)
	for _, e := range entries {
		if e.Name() != StateFile {
			err = errors.Join(err, os.Remove(d.file(e.Name())))
		}
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(d.Dir)
}

// dropFuse hides the FUSE file. A loop device keeps it open, and nbdfuse exits when that device is
// detached. Removing the directory also removes copies of the mount from other mount namespaces.
func (d *Device) dropFuse() error {
	_ = unix.Unmount(d.file(fuseDir), unix.MNT_DETACH) // it may not be mounted; otherwise Rmdir fails
	if err := unix.Rmdir(d.file(fuseDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", d.file(fuseDir), err)
	}
	return nil
}

// Load reads the device that has a directory.
func Load(dir string) (*Device, error) {
	d := &Device{Dir: dir}
	return d, ReadJSON(d.file(StateFile), d)
}

// WriteJSON replaces a file atomically and durably.
func WriteJSON(path string, v any) error {
	raw, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return device.ReplaceFile(path, append(raw, '\n'), 0o600)
}

// Sync makes a file or directory durable.
func Sync(path string) error { return WithFile(path, unix.Fsync) }

// ReadJSON reads what WriteJSON has written.
func ReadJSON(path string, v any) error {
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(raw, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
