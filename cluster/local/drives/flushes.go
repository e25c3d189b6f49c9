package drives

import (
	"path/filepath"
	"strings"
)

// Linux sends flushes only to a device that reports a volatile write cache. A drive with power-loss
// protection rightly reports none, so that alone is no evidence.

// FlushDoubt returns why a block device or a file probably loses acknowledged writes in a power
// cut, or "" if nothing suggests it. It reads only sysfs, so the result is a guess.
func (s System) FlushDoubt(path string) string { return s.flushDoubtOfPath(path, layersMax) }

func (s System) flushDoubtOfPath(path string, layers int) string {
	link, _ := s.deviceOf(path)
	return s.flushDoubt(link, layers)
}

// flushDoubt follows a device's sysfs directory down to its drives, as classify does.
func (s System) flushDoubt(link string, layers int) string {
	dir := wholeDevice(link)
	if dir == "" || layers == 0 {
		return ""
	}
	name := filepath.Base(dir)
	text := func(attribute string) string { return strings.TrimSpace(s.attribute(name, attribute)) }
	file := text("loop/backing_file")
	if text("queue/write_cache") == "write through" {
		switch {
		case file != "" || text("queue/fua") == "1" || s.scsiCacheEnabled(name):
			return "Linux sends no flushes to " + name + `, because its queue/write_cache was set to "write through"`
		case strings.Contains(dir, "/usb"):
			return "Linux sends no flushes to " + name + ", because its USB bridge reports no write cache"
		}
	}
	if file != "" {
		return s.flushDoubtOfPath(s.path(file), layers-1)
	}
	for _, lower := range lowerDevices(dir) {
		if doubt := s.flushDoubt(lower, layers-1); doubt != "" {
			return doubt
		}
	}
	return ""
}

// scsiCacheEnabled reports whether a SATA or SAS drive itself says that it has a write cache.
func (s System) scsiCacheEnabled(drive string) bool {
	const dir = "device/scsi_disk"
	found, _ := filepath.Glob(s.path("sys/block", drive, dir, "*")) // the pattern is valid
	if len(found) == 0 {
		return false
	}
	cache := s.attribute(drive, filepath.Join(dir, filepath.Base(found[0]), "cache_type"))
	return strings.TrimSpace(cache) == "write back"
}
