package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"clade/cluster/local/guardian"
)

// nodeNice is the nice value that a Clade node gives itself. Everything that is measured, and what measures, gets the same: or a node
// on a busy machine would beat even the target that stores nothing.
const nodeNice = -10

const autogroupFile = "/proc/self/autogroup"

// goFirst raises the priority of this process and of what it will start, and of this session against others where the kernel
// shares processors among sessions. The function that it returns undoes the latter.
func goFirst() (undo func(), err error) {
	undo = func() {}
	raise := func(tid int) error { return unix.Setpriority(unix.PRIO_PROCESS, tid, nodeNice) }
	if err := guardian.ChangeThreads(raise); err != nil {
		return undo, fmt.Errorf("nice value %d: %w", nodeNice, err)
	}
	raw, err := os.ReadFile(autogroupFile)
	if err != nil {
		return undo, nil //nolint:nilerr // a kernel without
	}
	before, ok := parseAutogroup(string(raw))
	if !ok || before <= nodeNice {
		return undo, nil
	}
	if err := os.WriteFile(autogroupFile, []byte(strconv.Itoa(nodeNice)), 0o644); err != nil {
		return undo, fmt.Errorf("precedence of this session: %w", err)
	}
	return func() { _ = os.WriteFile(autogroupFile, []byte(strconv.Itoa(before)), 0o644) }, nil // the session is the user's: as it was
}

// parseAutogroup reads "/autogroup-12 nice 0".
func parseAutogroup(s string) (nice int, ok bool) {
	_, value, found := strings.Cut(strings.TrimSpace(s), " nice ")
	nice, err := strconv.Atoi(value)
	return nice, found && err == nil
}
