package drives

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// btrfsOf returns the sysfs directory of the btrfs file system that holds a file, or "". Such a
// file has an anonymous device number, so only the mount table leads to its devices.
func (s System) btrfsOf(file string) string {
	kind, source := s.mountOf(file)
	if kind != "btrfs" {
		return ""
	}
	if device, err := filepath.EvalSymlinks(s.path(source)); err == nil { // as in /dev/mapper
		source = device
	}
	found, _ := filepath.Glob(s.path("sys/fs/btrfs/*/devices", filepath.Base(source))) // a bad pattern finds none
	if len(found) == 0 {
		return ""
	}
	return filepath.Dir(filepath.Dir(found[0]))
}

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountOf returns the type and the source of the mount that holds a file, or empty strings.
func (s System) mountOf(file string) (kind, source string) {
	file, err := filepath.Abs(file)
	if err == nil {
		file, err = filepath.EvalSymlinks(file)
	}
	if err != nil {
		return "", ""
	}
	const pointField = 4
	table, _ := os.ReadFile(s.path("proc/self/mountinfo")) // only Linux has it
	longest := 0
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		dash := slices.Index(fields, "-")
		if dash <= pointField || len(fields) < dash+3 {
			continue
		}
		point := strings.TrimSuffix(s.path(mountEscapes.Replace(fields[pointField])), "/") + "/"
		if strings.HasPrefix(file+"/", point) && len(point) >= longest {
			longest = len(point)
			kind, source = fields[dash+1], fields[dash+2]
		}
	}
	return kind, source
}
