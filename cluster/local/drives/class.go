package drives

import (
	"path/filepath"
	"slices"
	"strings"

	"clade/membership"
)

// guess is the class of a device that does not reveal what it is made of. Hypervisors and RAID
// controllers report most of their disks as rotational, whatever is behind them.
var guess = membership.Detection{Class: membership.ClassSSD, Guessed: true}

// layersMax ends the search in a stack of devices that loops.
const layersMax = 16

// Classify detects the class of the drives below a block device or a file. It sends no command to
// them.
func (s System) Classify(path string) membership.Detection { return s.classifyPath(path, layersMax) }

func (s System) classifyPath(path string, layers int) membership.Detection {
	link, _ := s.deviceOf(path)
	return s.classify(link, layers)
}

// classify follows a device's sysfs directory through partitions, device-mapper, software RAID and
// loop devices. One hard disk among several drives sets the speed of them all.
func (s System) classify(link string, layers int) membership.Detection {
	dir := wholeDevice(link)
	if dir == "" || layers == 0 {
		return guess
	}
	name := filepath.Base(dir)
	if file := strings.TrimSpace(s.attribute(name, "loop/backing_file")); file != "" {
		return s.classifyPath(s.path(file), layers-1)
	}
	lower := lowerDevices(dir)
	if len(lower) == 0 {
		return s.classifyDrive(name)
	}
	found := membership.Detection{Class: membership.ClassSSD}
	for _, entry := range lower {
		below := s.classify(entry, layers-1)
		if below.Class == membership.ClassHDD {
			return below
		}
		found.Guessed = found.Guessed || below.Guessed
	}
	return found
}

func (s System) classifyDrive(name string) membership.Detection {
	if !s.isPhysical(name) {
		return guess
	}
	switch strings.TrimSpace(s.attribute(name, "queue/rotational")) {
	case "0":
		return membership.Detection{Class: membership.ClassSSD}
	case "1":
		return membership.Detection{Class: membership.ClassHDD}
	}
	return guess
}

// The vendors, and the parts of model names, of virtual disks and of the volumes of RAID
// controllers. A drive that a controller passes through has its own maker's names.
var (
	logicalVendors = []string{"qemu", "0qemu", "vmware", "vbox", "msft", "google", "amazon", "xensrc", "nutanix",
		"lio-org", "iet", "scst_fio", "scst_bio", "lsi", "avago", "broadcom", "adaptec", "amcc", "areca", "intelras"}
	logicalModels = []string{"qemu", "vbox", "virtual", "volume", "logical", "raid", "perc ", "elastic block"}
)

// isPhysical reports whether the kernel talks to the drive itself.
func (s System) isPhysical(name string) bool {
	text := func(attribute string) string { return strings.ToLower(strings.TrimSpace(s.attribute(name, attribute))) }
	model := text("device/model")
	isKind := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return slices.ContainsFunc([]string{"sd", "hd", "nvme", "mmcblk", "pmem"}, isKind) &&
		!slices.Contains(logicalVendors, text("device/vendor")) &&
		!slices.ContainsFunc(logicalModels, func(part string) bool { return strings.Contains(model, part) })
}
