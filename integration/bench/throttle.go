package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// throttle limits how many bytes this process and its children write to the disk below a directory in a second, all together. So what limits is the disk, also
// where that is faster than the processors. undo ends it.
func throttle(dir string, perSecond uint64) (undo func() error, err error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	device := fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
	if _, err := os.Stat("/sys/dev/block/" + device + "/partition"); err == nil { // limits are for whole disks
		path, err := filepath.EvalSymlinks("/sys/dev/block/" + device)
		if err != nil {
			return nil, err
		}
		whole, err := os.ReadFile(filepath.Join(filepath.Dir(path), "dev"))
		if err != nil {
			return nil, err
		}
		device = strings.TrimSpace(string(whole))
	}
	root := "/sys/fs/cgroup"
	file := "io.max"
	limit := fmt.Sprintf("%s wbps=%d", device, perSecond)
	if _, err := os.Stat("/sys/fs/cgroup/blkio"); err == nil { // the first version of control groups
		root, file, limit = "/sys/fs/cgroup/blkio", "blkio.throttle.write_bps_device", fmt.Sprintf("%s %d", device, perSecond)
	} else if err := os.WriteFile(filepath.Join(root, "cgroup.subtree_control"), []byte("+io"), 0); err != nil {
		return nil, fmt.Errorf("no limits for disks here: %w", err)
	}
	was, err := groupOf(root)
	if err != nil {
		return nil, err
	}
	group := filepath.Join(root, fmt.Sprintf("%s%d", namePrefix, os.Getpid()))
	if err := os.Mkdir(group, 0o755); err != nil {
		return nil, err
	}
	self := []byte(fmt.Sprint(os.Getpid()))
	undo = func() error {
		return errors.Join(os.WriteFile(filepath.Join(was, "cgroup.procs"), self, 0), os.Remove(group))
	}
	for _, w := range []struct {
		name string
		text []byte
	}{{file, []byte(limit)}, {"cgroup.procs", self}} {
		if err := os.WriteFile(filepath.Join(group, w.name), w.text, 0); err != nil {
			return nil, errors.Join(fmt.Errorf("limit the disk %s: %w", device, err), undo())
		}
	}
	return undo, nil
}

// groupOf returns the directory of this process' control group below a hierarchy's root.
func groupOf(root string) (string, error) {
	raw, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	for line := range strings.SplitSeq(string(raw), "\n") {
		if part := strings.SplitN(line, ":", 3); len(part) == 3 &&
			(part[1] == "blkio" || (part[1] == "" && filepath.Base(root) != "blkio")) {
			return filepath.Join(root, part[2]), nil
		}
	}
	return root, nil
}
