//go:build linux

package device

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// extent is where the contents of a path are on a file or a device below it.
type extent struct {
	from, bytes int64 // bytes = 0: it is not known where
}

// Overlap reports whether two paths lead to the same storage, wholly or in part: one of them may be
// a link, a partition or a part of the other, or both are loop devices on one file. It knows what
// the kernel knows, so a LUN with two cables has to be found by a mark (see IsOn).
func Overlap(a, b string) bool {
	x, y := newStack(a), newStack(b)
	return x.overlaps(y)
}

// HeldAs returns the path of a block device with the same contents as a path, wholly or in part,
// that is mounted or in use; "": there is none. The kernel itself refuses to open a device whose
// partition is in use, or that is a part of another device, but not one that only shares a file
// with it.
func HeldAs(path string) string {
	mine := newStack(path)
	devices, _ := os.ReadDir("/sys/class/block")
	for _, d := range devices {
		other := filepath.Join("/dev", d.Name())
		x := newStack(other)
		if _, below := mine.on[x.top]; below || !mine.overlaps(x) {
			continue
		}
		fd, err := unix.Open(other, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0)
		if err == nil {
			_ = unix.Close(fd)
		} else if errors.Is(err, unix.EBUSY) {
			return other
		}
	}
	return ""
}

// stack is what lies below a path.
type stack struct {
	top string // the path's own file or device; "": it cannot be found
	on  map[string]extent
}

func newStack(path string) stack {
	s := stack{on: map[string]extent{}}
	s.top = layers(path, s.on)
	return s
}

func (s stack) overlaps(o stack) bool {
	if s.top == "" || o.top == "" {
		return false
	}
	_, above := s.on[o.top]
	if _, below := o.on[s.top]; above || below {
		return true
	}
	for key, p := range s.on { // two partitions of one device do not overlap
		if q, both := o.on[key]; both && p.from < q.from+q.bytes && q.from < p.from+p.bytes {
			return true
		}
	}
	return false
}

// layers adds to out the file or device of a path and all that lie below it, and returns which one
// is the path's own.
func layers(path string, out map[string]extent) (top string) {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return ""
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		top = fmt.Sprintf("file %d:%d", st.Dev, st.Ino)
		out[top] = extent{0, st.Size}
	case unix.S_IFBLK:
		number := fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev))
		top = "device " + number
		below(filepath.Join("/sys/dev/block", number), top, extent{0, -1}, out)
	}
	return top
}

// below adds a block device and what lies below it. x is where the contents that are looked for are
// on it; x.bytes = -1: they are all of it.
func below(sys, key string, x extent, out map[string]extent) {
	if x.bytes < 0 {
		x.bytes = 512 * number(sys, "size")
	}
	out[key] = x
	dir, err := filepath.EvalSymlinks(sys)
	if err != nil {
		return
	}
	if _, err := os.Stat(filepath.Join(dir, "partition")); err == nil {
		whole, x := filepath.Dir(dir), x
		if x.bytes > 0 {
			x.from += 512 * number(dir, "start")
		}
		below(whole, "device "+text(whole, "dev"), x, out)
	}
	if file := text(dir, "loop/backing_file"); file != "" {
		under := map[string]extent{}
		if top := layers(file, under); top != "" {
			if x.bytes > 0 {
				x.from += number(dir, "loop/offset")
			}
			for key := range under {
				out[key] = extent{}
			}
			out[top] = x
		}
	}
	parts, _ := filepath.Glob(filepath.Join(dir, "slaves", "*")) // of device mapper, and of software RAID
	for _, part := range parts {
		below(part, "device "+text(part, "dev"), extent{}, out)
	}
}

func text(dir, name string) string {
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func number(dir, name string) int64 {
	n, err := strconv.ParseInt(text(dir, name), 10, 64)
	if err != nil {
		return 0
	}
	return n
}
