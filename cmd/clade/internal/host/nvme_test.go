//go:build linux

package host

import (
	"strings"
	"testing"

	"clade/cluster/core/nvme/target"
	"clade/cluster/refusal"
)

func TestCheckOfAHostWithOnlyNVMe(t *testing.T) {
	const path = "sys/class/nvme/nvme2/"
	const multipath = "sys/module/nvme_core/parameters/multipath"
	for want, damage := range map[string]map[string]string{
		"No problems found":                          nil,
		"/dev/nvme1n1 to [2001:db8::1]:4420 is down": {path + "state": "connecting"},
		"its I/O waits":                              {path + "nvme1c2n1/ana_state": "inaccessible"},
		"ctrl_loss_tmo":                              {path + "ctrl_loss_tmo": "600"},
		"nvme_core.multipath=Y":                      {multipath: "N"},
	} {
		root := t.TempDir()
		put(t, root, map[string]string{
			multipath:                    "Y",
			"dev/nvme1n1":                "",
			path + "subsysnqn":           target.NQNPrefix + "aa:1",
			path + "address":             "traddr=2001:db8::1,trsvcid=4420,src_addr=2001:db8::2",
			path + "state":               "live",
			path + "ctrl_loss_tmo":       "off",
			path + "nvme1c2n1/ana_state": "optimized",
		})
		put(t, root, damage)
		out, code := runHost(t, root, nil, "check")
		if !strings.Contains(out, want) || strings.Contains(out,
			"AoE") || (code == refusal.Refused) != (damage != nil) {
			t.Errorf("exit code %d, want %q in:\n%s", code, want, out)
		}
	}
}
