// Package ownuse finds out how a node's machine uses the volumes of the node's own cluster. Some
// uses deadlock: a node whose files are on a volume waits for itself when it serves that volume.
//
// Start with ownuse.go.
package ownuse

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"clade/cluster/core/nvme/target"
	"clade/cluster/refusal"
)

// Host is a machine whose system directories are below Root.
type Host struct {
	Root    string
	Cluster [16]byte                 // its NVMe devices count like the volumes of the given shelves
	number  func(path string) string // instead of deviceOf; for tests
}

// Volume is a volume that the host's AoE driver has found.
type Volume struct {
	Name       string   // e7.1
	Interfaces []string // over which the driver reaches it
}

// Volumes returns those of the given shelves.
func (h Host) Volumes(shelves ...uint16) (out []Volume) {
	found, _ := filepath.Glob(filepath.Join(h.Root, "/sys/block/etherd!e*")) // the pattern is good
	for _, path := range found {
		if volumeOn(path, shelves) == "" {
			continue
		}
		netif, _ := os.ReadFile(filepath.Join(path, "netif")) // a device that has just gone: on none
		out = append(out, Volume{strings.TrimPrefix(filepath.Base(path), "etherd!"),
			strings.FieldsFunc(strings.TrimSpace(string(netif)), func(r rune) bool { return r == ',' })})
	}
	return out
}

// UsesVolumes reports whether the kernel's AoE or NVMe driver has a volume of the cluster.
func (h Host) UsesVolumes(shelves ...uint16) bool {
	devices, _ := os.ReadDir(filepath.Join(h.Root, "/sys/block")) // only Linux has it
	return slices.ContainsFunc(devices, func(d os.DirEntry) bool {
		return h.under("/sys/block/"+d.Name(), shelves...) != ""
	})
}

// RefuseDisk refuses a disk of a node, or a file that is to be one, on a volume of the node's own
// cluster.
func RefuseDisk(path string, cluster [16]byte, shelves ...uint16) error {
	return Host{Cluster: cluster}.refuseDisk(path, shelves...)
}

func (h Host) refuseDisk(path string, shelves ...uint16) error {
	at := path
	if _, err := os.Stat(at); err != nil {
		at = filepath.Dir(at)
	}
	if v := h.Under(at, shelves...); v != "" {
		return refusal.New("name a disk of this host", "disk %s is stored on %s, a volume of this cluster, "+
			"which would deadlock", path, v)
	}
	return nil
}

// Under returns the volume of the given shelves that stores a file, a directory or a block device,
// be it through partitions, LVM, RAID or LUKS. It returns "" if there is none.
func (h Host) Under(path string, shelves ...uint16) string {
	at := h.device(path)
	if strings.HasPrefix(at, "0:") { // btrfs and others number their files in their own way
		at = h.mounted(path)
	}
	if at == "" {
		return "" // the program that opens it says what is wrong
	}
	return h.under("/sys/dev/block/"+at, shelves...)
}

func (h Host) device(path string) string {
	if h.number != nil {
		return h.number(path)
	}
	return deviceOf(path)
}

// mounted returns the number of the device that is mounted where a path lies.
func (h Host) mounted(path string) string {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return ""
	}
	f, err := os.Open(filepath.Join(h.Root, "/proc/self/mountinfo"))
	if err != nil {
		return ""
	}
	defer f.Close() //nolint:errcheck // only read
	source, longest := "", -1
	for lines := bufio.NewScanner(f); lines.Scan(); {
		before, after, _ := strings.Cut(lines.Text(), " - ")
		a, b := strings.Fields(before), strings.Fields(after)
		if len(a) < 5 || len(b) < 2 || len(a[4]) < longest {
			continue
		}
		if point := strings.TrimSuffix(a[4], "/"); path == point || strings.HasPrefix(path, point+"/") {
			source, longest = b[1], len(a[4])
		}
	}
	return h.device(source)
}

var isVolume = regexp.MustCompile(`^etherd!(e(\d+)\.\d+)(p\d+)?$`)

// volumeOn returns the address of a block device in /sys if it is a volume on one of the shelves.
func volumeOn(path string, shelves []uint16) string {
	m := isVolume.FindStringSubmatch(filepath.Base(path))
	if m == nil || !slices.ContainsFunc(shelves, func(shelf uint16) bool { return m[2] == fmt.Sprint(shelf) }) {
		return ""
	}
	return m[1]
}

// under follows a block device in /sys down to what it consists of.
func (h Host) under(path string, shelves ...uint16) string {
	real, err := filepath.EvalSymlinks(filepath.Join(h.Root, path))
	if err != nil {
		return ""
	}
	if v := volumeOn(real, shelves); v != "" {
		return v
	}
	if _, err := os.Stat(filepath.Join(real, "partition")); err == nil {
		real = filepath.Dir(real)
	}
	nqn, _ := os.ReadFile(filepath.Join(real, "device/subsysnqn")) // only NVMe devices have it
	if strings.HasPrefix(string(nqn), fmt.Sprintf("%s%x:", target.NQNPrefix, h.Cluster)) {
		return filepath.Base(real)
	}
	parts, _ := filepath.Glob(filepath.Join(real, "slaves", "*")) // the pattern is good
	for _, p := range parts {
		if v := h.under(strings.TrimPrefix(p, filepath.Clean(h.Root)), shelves...); v != "" {
			return v
		}
	}
	return ""
}

// Device returns the path of a volume that Under has found.
func Device(volume string) string {
	if strings.HasPrefix(volume, "nvme") {
		return "/dev/" + volume
	}
	return "/dev/etherd/" + volume
}

// Swaps returns the volumes of the given shelves to which the host swaps.
func (h Host) Swaps(shelves ...uint16) (out []string) {
	text, _ := os.ReadFile(filepath.Join(h.Root, "/proc/swaps")) // a kernel without swap
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 1 && strings.HasPrefix(f[0], "/") {
			if v := h.Under(f[0], shelves...); v != "" && !slices.Contains(out, v) {
				out = append(out, v)
			}
		}
	}
	return out
}
