package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
)

// closeWait is how long it may take until every node knows that a host has closed a volume.
const closeWait = time.Second

// checkClosed rejects a command while a host has the volume open. With force, it adds a warning to
// the result instead. command has the words of the command line, for the advice.
func (g gateway) checkClosed(ctx context.Context, v *report.VolumeStatus, force bool, result *api.Result,
	command ...any) error {
	users, err := g.overriddenUsers(ctx, v, force, command...)
	for _, hosts := range users {
		result.Warnings = append(result.Warnings, inUseWarning("It", hosts))
	}
	return err
}

func inUseWarning(subject, hosts string) string {
	return subject + " may still be in use by " + hosts + ", whose I/O will fail."
}

// overriddenUsers is checkClosed for callers that word the warning themselves. It returns the hosts
// that force overrides, as one text for each transport.
func (g gateway) overriddenUsers(ctx context.Context, v *report.VolumeStatus, force bool, command ...any) (
	[]string, error) {
	users, err := checkDetached(v, force, command)
	if err != nil {
		return nil, err
	}
	var address string
	var open []report.ClientStatus
	_, _, err = g.awaitVolume(ctx, v.ID, closeWait, func(v *report.VolumeStatus) bool {
		address, open = openClients(v, slices.Contains(command, any("delete")))
		return force || len(open) == 0
	})
	if err != nil || len(open) == 0 {
		return users, err
	}
	what := fmt.Sprintf("volume %s (%s)", v.Address, v.Name)
	if address != v.Address {
		what = fmt.Sprintf("a snapshot of %s, exported as %s,", what, address)
	}
	hosts := strings.Join(collect(open, func(c *report.ClientStatus) string {
		activity := cmp.Or(Silence(c.HeardAgeNs), "last I/O "+LastIO(c))
		return strings.TrimSpace(fmt.Sprintf("%s %s %s", c.Host, c.MAC, estimate(ctx, "("+activity+")")))
	}), ", ")
	forced := refusal.Command(append(command, "--force")...)
	switch {
	case force:
		return append(users, hosts), nil
	case first(open, func(c *report.ClientStatus) bool { return Silence(c.HeardAgeNs) == "" }) == nil:
		return nil, fail(api.CodeInUse, "if they are gone permanently: "+forced+
			". If they are only powered off, they will need the volume when they return",
			"%s is still open on hosts that do not answer: %s", what, hosts)
	}
	// The cluster cannot tell which initiator a host runs.
	return nil, fail(api.CodeInUse, fmt.Sprintf("on that host: %s. If it uses NBD, unmount that device, then stop "+
		"'clade initiator nbd' or run %s. If the host is gone, or may lose the volume: %s",
		refusal.Shell("umount", "/dev/etherd/"+address), refusal.Command("host", "disconnect", address), forced),
		"%s may still be in use by %s", what, hosts)
}

// openOverNVMe returns the NVMe/TCP hosts that may have a volume mounted. Connections do not tell,
// because a host that is cut off keeps its mount. No host can use a replica.
func openOverNVMe(v *report.VolumeStatus) []string {
	if v.IsConfirmedReplica() {
		return nil
	}
	return v.NVMeHosts()
}

// checkDetached is overriddenUsers for NVMe/TCP hosts.
func checkDetached(v *report.VolumeStatus, force bool, command []any) ([]string, error) {
	open := openOverNVMe(v)
	if len(open) == 0 {
		return nil, nil
	}
	hosts := strings.Join(open, ", ") + " over NVMe/TCP"
	if force {
		return []string{hosts}, nil
	}
	detach := []any{"volume", "detach", v.Address}
	for _, host := range open {
		detach = append(detach, host)
	}
	return nil, fail(api.CodeInUse, fmt.Sprintf("unmount it there, then run %s. If the host may lose the volume: %s",
		refusal.Command(detach...), refusal.Command(append(command, "--force")...)),
		"volume %s (%s) is attached to %s, so it may still be in use", v.Address, v.Name, hosts)
}

// DiscardOptions returns how to delete a volume that a failed command has just created. Its
// NVMe/TCP attachments are as new as the volume, so they count only if a host has connected.
func DiscardOptions(v *report.VolumeStatus) api.DeleteOptions {
	return api.DeleteOptions{ID: uint64(v.ID), Force: len(v.NVMe) > 0 && !isInUse(v), SkipTrash: v.TrashSeconds > 0}
}

// isInUse reports whether a host has a volume or one of its exports open, or is connected to it.
func isInUse(v *report.VolumeStatus) bool {
	_, open := openClients(v, true)
	return len(open) > 0 || slices.ContainsFunc(v.NVMe, func(x api.NVMeAttachment) bool { return len(x.Paths) > 0 })
}

// openClients returns the clients that a command would cut off, and the address that they use. A
// deletion also ends the exports, and is nothing to a fenced host, whose cache a rollback outdates.
func openClients(v *report.VolumeStatus, deleting bool) (address string, open []report.ClientStatus) {
	targets := []report.ShownStatus{{Address: v.Address, Clients: v.Clients}}
	if deleting {
		targets = append(targets, v.Shown...)
	}
	for _, t := range targets {
		open = slices.DeleteFunc(slices.Clone(t.Clients), func(c report.ClientStatus) bool {
			return !c.Open || c.Former || (deleting && c.ShutOut)
		})
		if len(open) > 0 {
			return t.Address, open
		}
	}
	return "", nil
}

// silentAfter is when a host counts as silent. The Linux driver looks for volumes once a minute.
const silentAfter = 3 * time.Minute

// Silence says for how long a host has not been heard. It is empty if the host is alive.
func Silence(ageNs int64) string {
	switch {
	case ageNs < 0:
		return "not heard since the nodes restarted"
	case ageNs >= int64(silentAfter):
		return "not heard for " + report.SecondsText(float64(ageNs)/1e9)
	}
	return ""
}

// LastIO says when a host has sent its last I/O. Restarted nodes know only that it has.
func LastIO(c *report.ClientStatus) string {
	if c.IOAgeNs < 0 {
		return "before the nodes restarted"
	}
	return report.SecondsText(float64(c.IOAgeNs)/1e9) + " ago"
}
