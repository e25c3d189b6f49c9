package fabrics

import (
	"cmp"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// entry is a controller in /sys/class/nvme. Linux reuses its name, but not its inode number.
type entry struct {
	controller

	inode uint64
}

// controllers returns those of all vendors, ordered by name.
func controllers(root string) []entry {
	all := readControllers(filepath.Join(root, "/sys/class/nvme"))
	slices.SortFunc(all, func(a, b entry) int { return cmp.Compare(a.controller, b.controller) })
	return all
}

// knownNQNs holds the subsystem of each controller in the last listing. A connect looks for its
// subsystem a dozen times, and a host may have a thousand controllers.
var knownNQNs struct {
	sync.Mutex

	of map[entry]string // never changed, only replaced
}

// withNQNs yields the controllers with the names of their subsystems.
func withNQNs(root string) iter.Seq2[controller, string] {
	all := controllers(root)
	nqns := make(map[entry]string, len(all))
	knownNQNs.Lock()
	defer knownNQNs.Unlock()
	for _, e := range all {
		// Until a controller has identified its subsystem, Linux shows "(efault)".
		if nqns[e] = knownNQNs.of[e]; !strings.HasPrefix(nqns[e], "nqn.") {
			nqns[e] = e.read("subsysnqn")
		}
	}
	knownNQNs.of = nqns
	return func(yield func(controller, string) bool) {
		for _, e := range all {
			if !yield(e.controller, nqns[e]) {
				return
			}
		}
	}
}

// readAttribute is machine.Text for sysfs, with a third of the system calls.
func readAttribute(path string) string {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd) //nolint:errcheck // nothing was written
	var text [1024]byte
	n, _ := unix.Read(fd, text[:]) // -1 if the controller has gone
	return strings.TrimSpace(string(text[:max(n, 0)]))
}
