package need

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// capabilities are those that the tests use as root.
var capabilities = []struct {
	bit  uint
	name string
}{
	{unix.CAP_SYS_ADMIN, "CAP_SYS_ADMIN"}, {unix.CAP_NET_ADMIN, "CAP_NET_ADMIN"}, {unix.CAP_NET_RAW, "CAP_NET_RAW"},
	{unix.CAP_SYS_NICE, "CAP_SYS_NICE"}, {unix.CAP_CHOWN, "CAP_CHOWN"}, {unix.CAP_DAC_OVERRIDE, "CAP_DAC_OVERRIDE"},
	{unix.CAP_SETUID, "CAP_SETUID"}, {unix.CAP_SETGID, "CAP_SETGID"}, {unix.CAP_KILL, "CAP_KILL"},
}

// missingPrivilege names the first of root's privileges that this process lacks, or returns "".
var missingPrivilege = sync.OnceValue(func() string {
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return "capabilities (" + err.Error() + ")"
	}
	for _, c := range capabilities {
		if sets[c.bit/32].Effective&(1<<(c.bit%32)) == 0 {
			return c.name
		}
	}
	// Root in a user namespace has every capability, but none over devices, priorities or BPF.
	if ids, err := os.ReadFile("/proc/self/uid_map"); err == nil && !strings.Contains(string(ids), "4294967295") {
		return "privileges outside of its user namespace"
	}
	// Seccomp or a security module may forbid what the capabilities allow.
	probe := exec.Command("/bin/sh", "-c", ":")
	probe.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS | unix.CLONE_NEWNET}
	if err := probe.Run(); err != nil {
		return "permission to create namespaces (" + err.Error() + ")"
	}
	return ""
})
