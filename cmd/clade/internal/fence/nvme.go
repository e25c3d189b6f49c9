package fence

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
)

const transportAuto = "auto"

// nqnFile is a variable for tests.
var nqnFile = "/etc/nvme/hostnqn"

func localNQN() string {
	lines, _ := datadir.ReadLines(nqnFile) // a machine need not have an NQN
	return cmp.Or(lines...)
}

// hasNQN reports whether a host is registered with this machine's NQN.
func hasNQN(h *report.HostStatus) bool { return h.NQN != "" && h.NQN == localNQN() }

// overNVMe returns the transport for 'on'. A detach erases an attachment's transport, so options
// that would change it after a fence are refused from the first 'on'.
func (a *apiBackend) overNVMe(s *report.LocalStatus, h *report.HostStatus, volumes []listedVolume) (bool, error) {
	onlyNVMe := h.NQN != "" && (len(h.MACs) == 0 || !s.HasSAN())
	if onlyNVMe || a.transport == api.TransportNVMe {
		return true, nil
	}
	for _, v := range volumes {
		if v.NVMeOf(h.Name) != nil {
			return false, fmt.Errorf("host %s uses %s over NVMe/TCP, but also has MAC addresses, so it would "+
				"return over AoE after a fence: set the option transport=nvme", h.Name, v.Address)
		}
	}
	return false, nil
}

// connect runs 'clade host connect'. That replaces a device from before the fence, unless it is
// still in use, and starts the process that maintains the paths.
func connect(ctx context.Context, listeners, subsystems []string, keyFile string) error {
	for _, nqn := range subsystems {
		cmd := exec.CommandContext(ctx, "/proc/self/exe", "host", "connect", nqn,
			"--nvme", strings.Join(listeners, ","), "--key-file", keyFile)
		cmd.Args[0] = "clade"
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", cmp.Or(ctx.Err(), err), strings.TrimSpace(string(out)))
		}
	}
	return nil
}
