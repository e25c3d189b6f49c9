package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"

	"clade/integration/lab/outside"
)

// packagedCapabilities is the CapabilityBoundingSet of clade.service.
const packagedCapabilities uint64 = 1<<unix.CAP_NET_RAW | 1<<unix.CAP_SYS_NICE

// debianSocketBytes is the largest socket buffer that Debian 12 grants without CAP_NET_ADMIN. The
// sysctls for that limit apply to the whole machine, so a lab's node applies the limit itself.
const debianSocketBytes = 2 * 212992

// startNode starts the i-th node in its namespace, with the rights that the Spec asks for.
func (l *Lab) startNode(i int, cmd *exec.Cmd) error {
	if l.Spec.Privileged {
		return inside(l.nodeNamespace(i), cmd.Start)
	}
	cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", outside.SocketBytesVariable, debianSocketBytes))
	keep := packagedCapabilities
	if privateToAnotherUser(cmd.Path) || privateToAnotherUser(l.Spec.Dir) { // as after sudo in a home directory
		keep |= 1 << unix.CAP_DAC_OVERRIDE
	}
	return inside(l.nodeNamespace(i), func() error {
		runtime.LockOSThread() // never unlocked: the thread ends, as it cannot regain its bounding set
		if err := limitBoundingSet(keep); err != nil {
			return fmt.Errorf("drop capabilities: %w; --privileged keeps them", err)
		}
		return cmd.Start()
	})
}

// limitBoundingSet limits the capabilities of the programs that this thread starts.
func limitBoundingSet(keep uint64) error {
	for capability := range uintptr(64) {
		if keep&(1<<capability) != 0 {
			continue
		}
		err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0)
		if err != nil && !errors.Is(err, unix.EINVAL) { // EINVAL: this kernel has no such capability
			return err
		}
	}
	return nil
}

// privateToAnotherUser reports whether root needs a capability to enter or execute a path.
func privateToAnotherUser(path string) bool {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		var st unix.Stat_t
		if unix.Stat(path, &st) == nil && int(st.Uid) != os.Geteuid() && st.Mode&unix.S_IXOTH == 0 {
			return true
		}
	}
	return false
}
