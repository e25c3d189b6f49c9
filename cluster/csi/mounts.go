//go:build linux

package csi

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/machine"
)

// mountAt returns the uppermost mount at a path; nil: there is none. It does not touch the path itself, where a dead file system may be.
func mountAt(path string) (*mountinfo.Info, error) {
	parent, err := filepath.EvalSymlinks(filepath.Dir(path))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	path = filepath.Join(parent, filepath.Base(path))
	if to, err := os.Readlink(path); err == nil { // mount follows it, too
		if !filepath.IsAbs(to) {
			to = filepath.Join(parent, to)
		}
		path = filepath.Clean(to)
	}
	all, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) { return m.Mountpoint != path, false })
	if err != nil || len(all) == 0 {
		return nil, err
	}
	return all[len(all)-1], nil
}

// hasFailed reports whether a file system has given up after errors: XFS shuts down, and ext4 stops writing.
func hasFailed(m *mountinfo.Info, readOnly bool) bool {
	options := strings.Split(m.VFSOptions, ",")
	return !machine.Exists(m.Mountpoint) || slices.ContainsFunc(options, func(option string) bool {
		return (option == "ro" && !readOnly) || option == "emergency_ro" || option == "shutdown"
	})
}

// unmount removes the uppermost mount at a path. With lazily it does so also while programs use it, which suits only a dead file system.
func unmount(m *mountinfo.Info, lazily bool) error {
	flags := 0
	if lazily {
		flags = unix.MNT_DETACH
	}
	if err := unix.Unmount(m.Mountpoint, flags); err != nil {
		return fmt.Errorf("unmount %s: %w", m.Mountpoint, err)
	}
	return nil
}

// flush writes out what the page cache holds for a path's file system, or for a device and the file system on it. Unmounting does not while a copy
// of the mount exists in another mount namespace.
func flush(path string) error {
	if blockdev.Number(path) != 0 {
		return blockdev.WithFile(path, func(fd int) error {
			return errors.Join(unix.IoctlSetInt(fd, unix.BLKFLSBUF, 0), unix.Fsync(fd))
		})
	}
	return blockdev.WithFile(path, unix.Syncfs)
}

// bind makes a directory or a device file appear at a target, which it creates.
func bind(source, target string, block bool) error {
	err := os.MkdirAll(filepath.Dir(target), 0o750)
	if err == nil && block {
		var f *os.File
		if f, err = os.OpenFile(target, os.O_CREATE|os.O_RDONLY, 0o600); err == nil {
			err = f.Close()
		}
	} else if err == nil {
		err = os.MkdirAll(target, 0o750)
	}
	if err != nil {
		return err
	}
	if err := unix.Mount(source, target, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind %s to %s: %w", source, target, err)
	}
	return nil
}

// makeReadOnly changes a bind mount, and keeps its other restrictions.
func makeReadOnly(target string) error {
	var st unix.Statfs_t
	err := unix.Statfs(target, &st)
	if err == nil {
		kept := uintptr(st.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC)
		err = unix.Mount("", target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|kept, "")
	}
	if err != nil {
		return fmt.Errorf("make %s read-only: %w", target, err)
	}
	return nil
}
