package drives

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// stackedPath matches the names of device-mapper and software RAID devices.
var stackedPath = regexp.MustCompile(`^/dev/(disk/by-id/)?(mapper/|dm-|md)`)

// OtherNames returns the paths at which a device that was once at path may be now: the machine's
// block devices, and the links and device files beside it. Regular files are omitted: no boot
// renames them, and they may be backups.
func (s System) OtherNames(path string) (paths []string) {
	inDev := strings.HasPrefix(path, "/dev/") && !strings.HasPrefix(path, "/dev/shm/")
	if !inDev {
		neighbors, _ := os.ReadDir(s.path(filepath.Dir(path))) // its file system may be unmounted
		for _, n := range neighbors {
			if namesDevice(n) {
				paths = append(paths, filepath.Join(filepath.Dir(path), n.Name()))
			}
		}
		if info, err := os.Stat(s.path(path)); err != nil || info.Mode().Type() != fs.ModeDevice {
			return paths
		}
	}
	devices, _ := os.ReadDir(s.path("sys/class/block")) // only Linux has it
	for _, d := range devices {
		// One leg of a mirror or multipath device shows the same contents, but must not be written.
		name := "/dev/" + d.Name()
		if stackedPath.MatchString(name) == stackedPath.MatchString(path) && s.mayHoldDisk(d.Name()) {
			paths = append(paths, name)
		}
	}
	return paths
}

// mayHoldDisk reports whether a block device is local, writable, and not part of another device.
func (s System) mayHoldDisk(name string) bool {
	link := s.path("sys/class/block", name)
	holders, _ := os.ReadDir(filepath.Join(link, "holders")) // it may have vanished
	whole := filepath.Base(wholeDevice(link))
	usable := strings.TrimSpace(s.attribute(whole, "ro")) == "0" && strings.TrimSpace(s.attribute(whole, "size")) != "0"
	return usable && len(holders) == 0 && s.isLocal(link)
}

// isLocal is false for a device on a Clade volume: reading it may wait for this very node, and its
// host could forge a disk's identity.
func (s System) isLocal(link string) bool {
	dir := wholeDevice(link)
	if lower := lowerDevices(dir); len(lower) > 0 {
		return !slices.ContainsFunc(lower, func(link string) bool { return !s.isLocal(link) })
	}
	return isDisk(filepath.Base(dir)) && !s.isVolume(filepath.Base(dir))
}

// SerialOf returns the serial number of the drive behind a block device, or "".
func (s System) SerialOf(path string) string {
	drive, isFile := s.Holding(path)
	if drive == "" || isFile {
		return ""
	}
	return s.Identify(drive).Serial
}

// Serials returns the serial numbers of the machine's drives, as far as they have one.
func (s System) Serials() (serials []string) {
	all, _ := os.ReadDir(s.path("sys/block")) // only Linux has it
	for _, d := range all {
		if !isDisk(d.Name()) || s.isVolume(d.Name()) {
			continue
		}
		if serial := s.Identify(d.Name()).Serial; serial != "" {
			serials = append(serials, serial)
		}
	}
	return serials
}

// CountAlike counts the devices that are named like path, as sda and sdc are like sdb. The kernel
// assigns such names in sequence, so the count falls when a drive is absent and others move up.
func (s System) CountAlike(path string) (count int) {
	dir, name := filepath.Split(path)
	neighbors, _ := os.ReadDir(s.path(dir)) // its file system may be unmounted
	for _, n := range neighbors {
		alike := len(n.Name()) == len(name) && strings.HasPrefix(n.Name(), name[:(len(name)+1)/2])
		if !alike || !namesDevice(n) || s.isVolume(n.Name()) {
			continue
		}
		if _, err := os.Stat(s.path(dir, n.Name())); err == nil {
			count++
		}
	}
	return count
}

func namesDevice(e fs.DirEntry) bool { return e.Type() == fs.ModeSymlink || e.Type() == fs.ModeDevice }
