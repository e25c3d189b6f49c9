package node

import (
	"bufio"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"clade/integration/need"
)

// mapping is a stretch of this process' memory as the kernel sees it.
type mapping struct {
	from, to uintptr
	kiB      int64 // in use
	huge     bool  // may lie in huge pages
}

func mappings(t *testing.T) (out []mapping) {
	t.Helper()
	f, err := os.Open("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var m mapping
	for lines := bufio.NewScanner(f); lines.Scan(); {
		line := lines.Text()
		_, _ = fmt.Sscanf(line, "%x-%x ", &m.from, &m.to) // or it is another line
		_, _ = fmt.Sscanf(line, "Rss: %d kB", &m.kiB)
		if flags, ok := strings.CutPrefix(line, "VmFlags:"); ok {
			m.huge = strings.Contains(flags+" ", " hg ")
			out = append(out, m)
			m = mapping{}
		}
	}
	return out
}

// What is allocated later lies in huge pages, and the preparation itself uses no memory. It is the first thing that a process does.
func TestAHeapIsPrepared(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		need.Missing(t, "a kernel with transparent huge pages")
	}
	if reservableBytes() < 1<<30 {
		need.Missing(t, "an unlimited address space (ulimit -v)")
	}
	h := prepareHeap(512<<20, slog.New(slog.DiscardHandler))
	defer h.hold()
	used := int64(0)
	for _, m := range mappings(t) {
		if m.huge {
			used += m.kiB
		}
	}
	if used > 32<<10 {
		t.Errorf("%d MiB are used", used>>10)
	}
	var kept [][]byte
	for range 100 {
		kept = append(kept, make([]byte, 1<<20))
	}
	all, huge := mappings(t), 0
	for _, b := range kept {
		at := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
		if slices.ContainsFunc(all, func(m mapping) bool { return m.huge && m.from <= at && at < m.to }) {
			huge++
		}
	}
	if huge < 90 {
		t.Errorf("%d of 100 MiB may lie in huge pages", huge)
	}
}

// Where addresses are counted nothing is reserved: Go would end the process.
func TestAProcessOfLimitedAddressesReservesNothing(t *testing.T) {
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_DATA, &old); err != nil {
		t.Fatal(err)
	}
	limit := old
	limit.Cur = min(old.Max, 1<<40)
	if err := unix.Setrlimit(unix.RLIMIT_DATA, &limit); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Setrlimit(unix.RLIMIT_DATA, &old) }() // the same process
	if n := reservableBytes(); n != 0 {
		t.Errorf("it would reserve %d bytes", n)
	}
}

// A process whose heap may come to more than the machine has starts all the same: Linux refuses a mapping that is larger than memory and swap,
// and Go ends the process then.
func TestAHeapLargerThanTheMachine(t *testing.T) {
	if inOwnProcess(t) {
		prepareHeap(1<<44, slog.New(slog.DiscardHandler)).hold()
	}
}

func TestGODEBUGSetsTheSamplingRateOfHeapProfiles(t *testing.T) {
	if !inOwnProcess(t, "GODEBUG=memprofilerate=4096") {
		return
	}
	prepareHeap(0, slog.New(slog.DiscardHandler)).hold()
	if runtime.MemProfileRate != 4096 {
		t.Errorf("the rate is %d, want 4096", runtime.MemProfileRate)
	}
}

// inOwnProcess reports whether the test has a process to itself. If not, it runs the test in a new
// process, with additional environment variables.
func inOwnProcess(t *testing.T, env ...string) bool {
	t.Helper()
	const marker = "CLADE_TEST_HEAP"
	if os.Getenv(marker) != "" {
		return true
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = slices.Concat(os.Environ(), env, []string{marker + "=1"})
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%.600s", err, out)
	}
	return false
}
