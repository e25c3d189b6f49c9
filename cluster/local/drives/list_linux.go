package drives

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	foundDiskLeast = 64 << 20 // less is a medium with settings or firmware
	blankEnds      = 16 << 20 // partition tables, file systems and members of RAIDs have their marks in the first or the last MiBs
	blankSamples   = 128      // pieces in between that are looked at as well
	blankPiece     = 64 << 10
)

// listPatience is how long List takes at most. The API waits a little longer for each node.
const listPatience = 7 * time.Second

// inspections is shared by all calls of List.
var inspections inspector

// List looks at all drives of this machine. A drive is free only if it holds zeros wherever it is
// sampled: data without a known signature may be a database or an encrypted volume.
func List() ([]Disk, error) {
	entries, err := os.ReadDir("/sys/block")
	if err != nil {
		return nil, fmt.Errorf("list the disks: %w", err)
	}
	deadline := time.Now().Add(listPatience)
	defer takeTurn()()
	var out []Disk
	for _, e := range entries {
		name := e.Name()
		read := func(attribute string) string { return strings.TrimSpace(This.attribute(name, attribute)) }
		sectors, _ := strconv.ParseUint(read("size"), 10, 64) // one that says nothing has no size
		if isDisk(name) && sectors*512 >= foundDiskLeast && read("ro") == "0" && read("removable") == "0" &&
			read("hidden") != "1" && !This.isVolume(name) {
			out = append(out, Disk{Hardware: This.Identify(name), Name: name, Path: "/dev/" + name,
				Bytes: sectors * 512,
				id:    cmp.Or(read("device/wwid"), read("wwid"), read("device/serial"), read("serial"))})
		}
	}
	used := openDevices()
	inspections.run(out, deadline, func(d Disk) string { return d.inTheWay(used) })
	for i := range out {
		out[i].Path = cmp.Or(out[i].StablePath, out[i].Path)
		for j := range out {
			if i != j && out[i].id != "" && out[i].id == out[j].id && out[i].Why == "" {
				out[i].Why = fmt.Sprintf("%s reports the same disk ID", out[j].Name)
			}
		}
	}
	return out, nil
}

// Blank returns the drives of List that are free, and those that are silent.
func Blank() ([]Disk, error) {
	all, err := List()
	return slices.DeleteFunc(all, func(d Disk) bool { return d.Why != "" && !d.Silent }), err
}

// takeTurn waits a few seconds for the List of another node on this machine, whose open devices
// would look used. The result ends the turn.
func takeTurn() (end func()) {
	dev, err := os.Open("/dev")
	if err != nil {
		return func() {}
	}
	for range 100 {
		if !errors.Is(unix.Flock(int(dev.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	return func() { _ = dev.Close() } // it was only locked
}

// inTheWay says why a disk cannot be taken; empty: it holds nothing and nobody uses it.
func (d *Disk) inTheWay(used map[uint64]string) string {
	sys := filepath.Join("/sys/block", d.Name)
	if parts, err := filepath.Glob(filepath.Join(sys, "*", "partition")); err != nil || len(parts) > 0 {
		return "it has partitions"
	}
	if holders, err := os.ReadDir(filepath.Join(sys, "holders")); err != nil || len(holders) > 0 {
		return "it is part of another device"
	}
	f, err := os.OpenFile(d.Path, os.O_RDONLY|unix.O_EXCL, 0) // the kernel refuses it while the disk is mounted, swap, or part of anything
	if err == nil {                                           // others must be able to claim the disk while it is read
		_ = f.Close() // nothing was written
		f, err = os.Open(d.Path)
	}
	switch {
	case errors.Is(err, unix.EBUSY):
		return "it is in use"
	case errors.Is(err, os.ErrNotExist):
		return "it has no device file in this system" // as in a container
	case errors.Is(err, os.ErrPermission):
		return "there is no permission to open it"
	case err != nil:
		return err.Error()
	}
	defer f.Close() //nolint:errcheck // it was only read
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return err.Error()
	}
	if by := used[st.Rdev]; by != "" {
		return by + " has it open"
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != nil {
		return "another program has locked it"
	}
	_ = unix.Flock(int(f.Fd()), unix.LOCK_UN)               // otherwise Close releases it
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // what was read of it earlier may be older than what it holds
	blank, err := isBlank(f, int64(d.Bytes))
	if err != nil {
		return err.Error()
	}
	if !blank {
		return "it holds data"
	}
	return ""
}

// isBlank reports whether a device holds zeros at both ends and in many places between them.
func isBlank(f io.ReaderAt, size int64) (bool, error) {
	piece := make([]byte, blankPiece)
	look := func(at int64) (bool, error) {
		n, err := f.ReadAt(piece[:min(blankPiece, size-at)], at)
		if err != nil && !errors.Is(err, io.EOF) {
			return false, fmt.Errorf("read it: %w", err)
		}
		return bytes.Count(piece[:n], []byte{0}) == n, nil
	}
	for at := int64(0); at < size; {
		if blank, err := look(at); err != nil || !blank {
			return false, err
		}
		at += blankPiece
		if at >= blankEnds && at < size-blankEnds {
			step := (size/blankSamples + blankPiece) / blankPiece * blankPiece
			at = min(at+step, size-blankEnds)
		}
	}
	return true, nil
}

// openDevices returns which processes have devices open, by device number. Not every program asks for a device exclusively: virtual machines do not.
func openDevices() map[uint64]string {
	out := map[uint64]string{}
	EachOpenFile("/", func(fd string, process func() string) {
		var st unix.Statx_t // unlike stat, this does not wait for the server of a network file system
		err := unix.Statx(unix.AT_FDCWD, fd, unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE, &st)
		if err == nil && st.Mode&unix.S_IFMT == unix.S_IFBLK { // the process may have ended meanwhile
			out[unix.Mkdev(st.Rdev_major, st.Rdev_minor)] = process()
		}
	})
	return out
}

// EachOpenFile calls f with each file that a process has open, as its link in /proc, and the process in words. Only root sees those of others.
func EachOpenFile(root string, f func(fd string, process func() string)) {
	all, _ := filepath.Glob(filepath.Join(root, "/proc/[0-9]*/fd/*")) // the pattern is good
	for _, fd := range all {
		f(fd, func() string {
			process := filepath.Dir(filepath.Dir(fd))
			name, err := os.ReadFile(filepath.Join(process, "comm"))
			if err != nil {
				name = []byte("a process")
			}
			return fmt.Sprintf("%s (process %s)", strings.TrimSpace(string(name)), filepath.Base(process))
		})
	}
}
