package daemon

import (
	"runtime"

	"github.com/klauspost/cpuid/v2"
)

// mayBeVirtual reports whether a hypervisor may pause this machine. Only x86 CPUs reveal one.
func mayBeVirtual() bool { return runtime.GOARCH != "amd64" || cpuid.CPU.VM() }
