package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// DamagedDisksFile is the DisksFile that RebuildDisks has replaced.
const DamagedDisksFile = DisksFile + ".damaged"

// RebuildDisks replaces a list of disks that cannot be read by the paths that last held a disk,
// except the configured ones. The caller holds the node's lock.
func RebuildDisks(dir string, configured []string) error {
	_, held, damage := Disks(dir)
	if damage == nil {
		return nil
	}
	paths := slices.DeleteFunc(slices.Sorted(maps.Keys(held)), func(path string) bool {
		return slices.Contains(configured, path)
	})
	// The new list is complete before it takes the name: without a list, a node has no disks.
	list, rebuilt := filepath.Join(dir, DisksFile), filepath.Join(dir, DisksFile+".rebuilt")
	err := WriteJSON(rebuilt, append([]string{}, paths...))
	if err == nil {
		err = os.Rename(list, filepath.Join(dir, DamagedDisksFile))
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.Rename(rebuilt, list)
	}
	if err != nil {
		return fmt.Errorf("%w, and it cannot be rebuilt: %w", damage, err)
	}
	return nil
}
