package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// handOver gives what root has written into a data directory to the directory's owner: the packages' unit runs as a user of its own, and
// 'sudo clade init' must not leave files that it cannot read. Disks that are files go with it; block devices stay as they are.
func handOver(dir string, disks []string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 {
		return nil
	}
	give := func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, int(owner.Uid), int(owner.Gid))
	}
	if err := filepath.WalkDir(dir, give); err != nil {
		return fmt.Errorf("give %s to its owner: %w", dir, err)
	}
	for _, path := range disks {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) || (err == nil && !info.Mode().IsRegular()) {
			continue
		}
		if err == nil {
			err = os.Chown(path, int(owner.Uid), int(owner.Gid))
		}
		if err != nil {
			return fmt.Errorf("give disk %s to the owner of %s: %w", path, dir, err)
		}
	}
	return nil
}
