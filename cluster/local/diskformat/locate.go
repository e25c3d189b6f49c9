package diskformat

import (
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"clade/cluster/local/drives"
	"clade/cluster/mesh"
	"clade/membership"
	"clade/store"
	"clade/store/device"
)

// locatePatience is how long Locate waits for a device.
const locatePatience = 5 * time.Second

// uuidReads makes a hung device cost only one thread.
var uuidReads singleflight.Group

// Locate returns the present paths of a disk, whose device may have been renamed. It also looks at
// the listed paths, and prefers those. It writes and locks nothing. Several results are copies of
// each other, or several cables to one drive.
func Locate(disk mesh.KnownDisk, listed []string) (found []string) {
	named := append(slices.Clone(listed), disk.Path)
	paths := slices.Concat(named, drives.This.OtherNames(disk.Path))
	matches := make([]bool, len(paths))
	var reads sync.WaitGroup
	for i, path := range paths {
		reads.Go(func() {
			readUUID := func() (any, error) { return membership.UUID(readIdentity(path).UUID), nil }
			select {
			case r := <-uuidReads.DoChan(path, readUUID):
				matches[i] = r.Val == disk.UUID && (i < len(named) || !isClone(path, disk.Serial))
			case <-time.After(locatePatience):
			}
		})
	}
	reads.Wait()
	for i, path := range paths {
		if matches[i] && !Includes(found, path) {
			found = append(found, path)
		}
	}
	return found
}

// isClone reports whether a device is known to be another drive than the one with this serial
// number. A backup that is attached to the machine must not stand in for a missing disk.
func isClone(path, serial string) bool {
	has := drives.This.SerialOf(path)
	return serial != "" && has != "" && has != serial
}

// Includes reports whether one of the paths leads to the same storage as path.
func Includes(paths []string, path string) bool {
	return slices.ContainsFunc(paths, func(other string) bool { return other == path || device.Overlap(other, path) })
}

// readIdentity takes no lock. It returns zero unless the path holds a readable disk.
func readIdentity(path string) (id store.Identity) {
	if info, err := os.Stat(path); err != nil || info.Mode().Type()&^fs.ModeDevice != 0 {
		return id // opening a pipe or a character device has effects
	}
	f, err := os.Open(path)
	if err != nil {
		return id
	}
	defer f.Close()                  //nolint:errcheck // it was only read
	size, _ := f.Seek(0, io.SeekEnd) // without a size, it has no identity
	id, _ = store.ReadIdentity(readOnly{f, size})
	return id
}
