//go:build linux

package csi

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/machine"
	"clade/cluster/poll"
)

// A mapping is the dm-crypt device that shows the plaintext of an encrypted volume. It is named
// after its session: clones share their LUKS UUID, and a fenced session may keep its mapping.
const mappingPrefix = "clade-"

const mapperDir = "/dev/mapper/"

func (s *session) mappingName() string { return mappingPrefix + filepath.Base(s.Dir) }

// mappings returns the device mapper's devices by name. Unlike sysfs, /dev/mapper can be outdated.
func mappings() map[string]string {
	devices := map[string]string{}
	dirs, _ := filepath.Glob("/sys/block/dm-*") // the pattern is valid
	for _, dir := range dirs {
		devices[machine.Text(dir+"/dm/name")] = "/dev/" + filepath.Base(dir)
	}
	return devices
}

// dataPath returns the block device that workloads use, or "" if there is none.
func (s *session) dataPath() string {
	if s.Encrypted {
		return mappings()[s.mappingName()]
	}
	return s.Path()
}

// readOnlyView is blockdev.ReadOnlyView for a device that may be a mapping. losetup opens a mapping
// through its file in /dev/mapper, which udev may replace afterwards.
func readOnlyView(device string) string {
	view := blockdev.ReadOnlyView(device)
	if name := mappingNameOf(device); view == "" && name != "" {
		return cmp.Or(blockdev.ReadOnlyView(mapperDir+name), blockdev.ReadOnlyView(mapperDir+name+" (deleted)"))
	}
	return view
}

// mappingNameOf returns "" unless the device belongs to the device mapper.
func mappingNameOf(device string) string { return machine.Text(blockdev.Sysfs(device, "dm/name")) }

// growMapping makes the mapping fill its volume, and returns its new size.
func (s *session) growMapping() (int64, error) {
	if _, err := runMapperTool("", "cryptsetup", "resize", s.mappingName()); err != nil {
		return 0, err
	}
	device := s.dataPath()
	return blockdev.Bytes(device), growView(device)
}

// removeMappings removes the mappings of the sessions whose directories begin with a prefix. If a
// program still has one open, Linux removes it later.
func removeMappings(ctx context.Context, dirPrefix string) error {
	for name, device := range mappings() {
		if !strings.HasPrefix(name, mappingPrefix+filepath.Base(dirPrefix)) {
			continue
		}
		if view := readOnlyView(device); view != "" {
			if _, err := machine.Run("losetup", "--detach", view); err != nil {
				return err
			}
		}
		// 'cryptsetup close' would read the header, which can hang on a fenced host.
		_, err := runMapperTool("", "dmsetup", "remove", "--deferred", name)
		gone := poll.Until(ctx, time.Second, func() bool { return mappings()[name] == "" })
		if err != nil && !gone {
			return err
		}
		_ = os.Remove(mapperDir + name) // only a deferred removal leaves it
	}
	return nil
}
