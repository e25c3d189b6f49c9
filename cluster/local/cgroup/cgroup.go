// Package cgroup reads the limits that control groups, v1 or v2, put on this process.
package cgroup

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// MemoryBytes returns the lowest memory limit of this process's control group and its ancestors, in
// cgroup v1 or v2, or math.MaxUint64. Files that cannot be read set no limit.
func MemoryBytes(root fs.FS) uint64 {
	limit := uint64(math.MaxUint64)
	lower := func(text string) {
		if n, err := strconv.ParseUint(text, 10, 64); err == nil { // "max" is no limit
			limit = min(limit, n)
		}
	}
	for _, dir := range cgroupDirs(root, "memory") {
		for _, name := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			lower(readLines(root, path.Join(dir, name))[0])
		}
		// In v1, this also covers the ancestors that a container cannot see.
		for _, line := range readLines(root, path.Join(dir, "memory.stat")) {
			lower(strings.TrimPrefix(line, "hierarchical_memory_limit "))
		}
	}
	return limit
}

// cgroupDirs returns the directories of the control groups in which a controller can limit this
// process.
func cgroupDirs(root fs.FS, controller string) (dirs []string) {
	controls := func(list string) bool { return slices.Contains(strings.Split(list, ","), controller) }
	groups := map[string]string{} // by type of file system
	for _, line := range readLines(root, "/proc/self/cgroup") {
		switch fields := strings.SplitN(line, ":", 3); { // id, controllers, path
		case len(fields) < 3:
		case fields[1] == "":
			groups["cgroup2"] = fields[2]
		case controls(fields[1]):
			groups["cgroup"] = fields[2]
		}
	}
	for _, line := range readLines(root, "/proc/self/mountinfo") {
		before, after, _ := strings.Cut(line, " - ")
		mount, system := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(system) < 3 {
			continue
		}
		subtree, mountPoint, kind, options := mount[3], mount[4], system[0], system[2]
		if groups[kind] == "" || (kind == "cgroup" && !controls(options)) {
			continue
		}
		dirs = append(dirs, mountPoint)
		below, visible := strings.CutPrefix(groups[kind], strings.TrimSuffix(subtree, "/")+"/")
		for ; visible && below != "." && fs.ValidPath(below); below = path.Dir(below) {
			dirs = append(dirs, path.Join(mountPoint, below))
		}
	}
	return dirs
}

// readLines returns the lines of a file with an absolute path, or one empty line.
func readLines(root fs.FS, name string) []string {
	raw, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/"))
	return strings.Split(string(raw), "\n")
}
