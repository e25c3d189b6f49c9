// Package drives describes the physical drives of this machine: what is printed on their labels,
// what SMART says about them, their disk class (class.go), and which of them are blank.
package drives

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"clade/aoe"
	"clade/cluster/core/nvme/target"
	"clade/membership"
)

// System is the root directory below which /sys and /dev are found. Tests use a fake one.
type System string

// This is the running system.
const This System = "/"

func (s System) path(parts ...string) string {
	return filepath.Join(string(s), filepath.Join(parts...))
}

// attribute returns a sysfs file of a drive, or "" if it does not exist.
func (s System) attribute(drive, name string) string {
	raw, _ := os.ReadFile(s.path("sys/block", drive, name)) // each kind of drive has only some
	return string(raw)
}

// Holding returns the kernel's name, such as sdb, of the drive that holds a block device or a
// file. It returns "" if there is no single such drive.
func (s System) Holding(path string) (drive string, isFile bool) {
	link, isFile := s.deviceOf(path)
	return s.below(link), isFile
}

// deviceOf returns the link in sysfs to a block device, or to the one that holds a file.
func (s System) deviceOf(path string) (link string, isFile bool) {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return "", false
	}
	number := uint64(st.Rdev) //nolint:unconvert // narrower on some systems
	isFile = st.Mode&unix.S_IFMT != unix.S_IFBLK
	if isFile {
		if dir := s.btrfsOf(path); dir != "" {
			return dir, true
		}
		number = uint64(st.Dev) //nolint:unconvert // as above
	}
	return s.path("sys/dev/block", fmt.Sprintf("%d:%d", unix.Major(number), unix.Minor(number))), isFile
}

// wholeDevice returns the sysfs directory of a device, or of the one that it is a partition of. It
// returns "" if there is none.
func wholeDevice(link string) string {
	dir, err := filepath.EvalSymlinks(link)
	if err != nil || link == "" {
		return ""
	}
	if _, err := os.Stat(filepath.Join(dir, "partition")); err == nil {
		return filepath.Dir(dir)
	}
	return dir
}

// lowerDevices returns the links to what a stacked device or a btrfs file system consists of.
func lowerDevices(dir string) (links []string) {
	for _, list := range []string{"slaves", "devices"} {
		entries, _ := os.ReadDir(filepath.Join(dir, list)) // a drive has none
		for _, entry := range entries {
			links = append(links, filepath.Join(dir, list, entry.Name()))
		}
	}
	return links
}

// below follows a device's sysfs directory through partitions and device-mapper layers.
func (s System) below(link string) string {
	dir := wholeDevice(link)
	if dir == "" {
		return ""
	}
	name := filepath.Base(dir)
	lower := lowerDevices(dir)
	switch {
	case len(lower) == 0:
		return name
	case len(lower) == 1 || strings.HasPrefix(s.attribute(name, "dm/uuid"), "mpath-"):
		return s.below(lower[0])
	}
	return ""
}

// Identify returns what the kernel knows about a drive. It sends no command to the drive.
func (s System) Identify(drive string) membership.Hardware {
	const serialAt, identifyAt = 4, 60 // in the SCSI pages "unit serial number" and "ATA information"
	from := func(name string, offset int) string {
		page := s.attribute(drive, name)
		return page[min(offset, len(page)):]
	}
	// For an ATA drive, device/model has only the first 16 characters.
	ata, _ := aoe.ParseIdentify([]byte(from("device/vpd_pg89", identifyAt)))
	return membership.Hardware{
		Model: firstText(ata.Model, s.attribute(drive, "device/model")),
		Serial: firstText(ata.Serial, from("device/vpd_pg80", serialAt), s.attribute(drive, "device/serial"),
			s.attribute(drive, "serial")),
		StablePath: firstText(s.stablePath(drive)),
	}
}

// firstText returns the first value that is not blank, as membership.Hardware accepts it.
func firstText(values ...string) (text string) {
	for _, v := range values {
		text = cmp.Or(text, membership.HardwareText(v))
	}
	return text
}

// stablePath returns a drive's link in /dev/disk/by-id, or "". It prefers a link that names the
// model and serial number to one that is only a number.
func (s System) stablePath(drive string) (numeric string) {
	const dir = "/dev/disk/by-id"
	links, _ := os.ReadDir(s.path(dir)) // it is missing without udev
	for _, l := range links {
		name := l.Name()
		switch to, _ := os.Readlink(s.path(dir, name)); {
		case filepath.Base(to) != drive:
		case strings.HasPrefix(name, "wwn-"), strings.HasPrefix(name, "nvme-eui"), strings.HasPrefix(name, "nvme-nvme"):
			numeric = filepath.Join(dir, name)
		default:
			return filepath.Join(dir, name)
		}
	}
	return numeric
}

// isDisk tells disks from what is made of disks, of memory, or of another machine's disks,
// such as an AoE target's.
func isDisk(name string) bool {
	for _, kind := range []string{"sd", "vd", "xvd", "hd", "nvme", "mmcblk", "pmem", "loop"} {
		if rest, ok := strings.CutPrefix(name, kind); ok && rest != "" && !strings.Contains(name, "boot") {
			return true
		}
	}
	return false
}

// isVolume reports whether a device is a connected Clade volume: an NVMe or a loop device.
func (s System) isVolume(drive string) bool {
	if strings.HasPrefix(s.attribute(drive, "device/subsysnqn"), target.NQNPrefix) {
		return true
	}
	file, limit := s.attribute(drive, "loop/backing_file"), s.attribute(drive, "loop/sizelimit")
	return strings.HasPrefix(filepath.Base(file), "clade-") && strings.TrimSpace(limit) != "0"
}
