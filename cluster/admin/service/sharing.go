package service

import (
	"fmt"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
)

// CheckSharing rejects the attach of a further host to a volume that another host uses, unless the
// volume is shared. Two hosts that mount an ordinary file system destroy it.
//
// Below CapShared, any volume may have several hosts, so CheckSharing clears c.Shared.
func CheckSharing(s *report.Status, v *report.VolumeStatus, c *membership.VolumeAttach) error {
	if !membership.CapShared.At(s.FeatureLevel) {
		c.Shared = false
		return nil
	}
	further := slices.ContainsFunc(c.Hosts, func(host string) bool { return !slices.Contains(v.Attached, host) })
	users := slices.DeleteFunc(slices.Clone(v.Attached), func(host string) bool { return !uses(host, v) })
	if v.Shared || c.Shared || !further || len(users) == 0 {
		return nil
	}
	attach := words(append([]string{"volume", "attach", v.Address}, c.Hosts...))
	if c.NVMe {
		attach = append(attach, "--nvme")
	}
	return fail(api.CodeInUse, fmt.Sprintf("to move the volume, unmount it there and fence that host: %s. "+
		"If the hosts coordinate their writes, as a cluster file system does: %s",
		refusal.Command(words(append([]string{"volume", "detach", v.Address}, users...))...),
		refusal.Command(append(attach, "--shared")...)),
		"volume %s (%s) is in use by %s until that host is detached, and is not shared", v.Address, v.Name,
		strings.Join(users, ", "))
}

func words(texts []string) []any { return collect(texts, func(text *string) any { return *text }) }

// uses reports whether an attached host may have the volume mounted, or may mount it again. The
// connections count too, because the cluster records a first use only after a moment.
func uses(host string, v *report.VolumeStatus) bool {
	if x := v.NVMeOf(host); !v.Unused || (x != nil && len(x.Paths) > 0) {
		return true
	}
	return slices.ContainsFunc(v.Clients, func(c report.ClientStatus) bool { return c.Host == host && !c.Former })
}
