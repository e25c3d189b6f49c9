package ctl

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
)

const nvmeFlagHelp = "attach over NVMe/TCP instead of AoE (implied for hosts without MACs)"

// connectOverNVMe returns the command that connects a host to a volume, through a node that is up.
func connectOverNVMe(s *report.LocalStatus, v *report.VolumeStatus) string {
	address := "ADDRESS"
	for _, n := range s.Nodes {
		if n.State == "up" && len(n.NVMe) > 0 {
			address = n.NVMe[0]
			break
		}
	}
	return refusal.Command("host", "connect", v.Name, "--transport", "nvme", "--nvme", address)
}

// connectAdvice returns the lines that follow an attach, if one of its hosts uses NVMe/TCP.
func connectAdvice(cmd *cobra.Command, t *Target, v *report.VolumeStatus, hosts []string) string {
	if v.IsReplica() || !slices.ContainsFunc(hosts, func(host string) bool { return v.NVMeOf(host) != nil }) {
		return ""
	}
	if why := v.ExcludesNVMe(); why != "" {
		warn(cmd, fmt.Sprintf("volume %s: %s", named(v), why))
	}
	s, err := t.Status(cmd.Context(), byID(v))
	if err != nil { // the hosts are attached all the same
		return ""
	}
	return "\non the host, run: " + connectOverNVMe(s, v)
}

// warnIfOpenWithoutSAN warns that opening a volume admits only AoE hosts.
func warnIfOpenWithoutSAN(cmd *cobra.Command, t *Target, v *report.VolumeStatus) {
	if v.Access != report.AccessOpen {
		return
	}
	if s, err := t.Status(cmd.Context(), byID(v)); err == nil && !s.HasSAN() {
		warn(cmd, fmt.Sprintf("no host can use %s: the cluster has no SAN, and NVMe/TCP hosts must be attached: %s",
			v.Address, refusal.Command("volume", "attach", v.Address, "HOST", "--nvme")))
	}
}

// printFirstUse says how to put a file system on a new volume.
func printFirstUse(w io.Writer, s *report.LocalStatus, v *report.VolumeStatus) {
	where, connect := "a Linux host of the SAN", refusal.Command("host", "connect", v.Address)
	switch {
	case len(v.NVMe) > 0:
		where, connect = v.NVMe[0].Host, connectOverNVMe(s, v)
	case !s.HasSAN():
		where, connect = "a Linux host", connectOverNVMe(s, v)
	}
	fmt.Fprintf(w, "\nTo use it, on %s:\n\n  dev=$(%s) && mkfs.ext4 $dev && mount $dev /mnt\n", where, connect)
}

// printSubsystems prints how NVMe/TCP hosts see a volume.
func printSubsystems(line fieldPrinter, v *report.VolumeStatus) {
	if len(v.NVMe) == 0 {
		return
	}
	line("NGUID", "%s", v.NVMe[0].NGUID)
	for _, x := range v.NVMe {
		line("NVMe/TCP", "%s: %s", x.Host, pathsText(&x))
		line("", "%s", x.NQN)
	}
	if why := v.ExcludesNVMe(); why != "" {
		line("", "%s", why)
	}
}

// connectedOverNVMe returns the hosts that can use a volume now. It suffices for commands that only
// pause the volume: those that change its contents must count every attachment.
func connectedOverNVMe(v *report.VolumeStatus) (hosts []string) {
	for _, x := range v.NVMe {
		if len(x.Paths) > 0 {
			hosts = append(hosts, x.Host)
		}
	}
	return hosts
}
