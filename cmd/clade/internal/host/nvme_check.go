//go:build linux

package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"clade/cluster/host/fabrics"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

const endedCause = "the volume was detached or rolled back, or its cluster was recovered"

// discovered has an entry for each subsystem whose cluster has answered: nil if it is not listed.
type discovered map[string]*fabrics.Volume

func discoverAll(ctx context.Context, subsystems []*fabrics.Subsystem) discovered {
	listed := discovered{}
	for _, group := range fabrics.ByLogin(subsystems) {
		volumes, err := fabrics.Rediscover(ctx, group...)
		if err != nil { // the states of the paths show it
			continue
		}
		for _, s := range group {
			listed[s.NQN] = nil
		}
		for _, v := range volumes {
			listed[v.NQN] = v
		}
	}
	return listed
}

func (d discovered) ended(s *fabrics.Subsystem) bool {
	v, answered := d[s.NQN]
	return answered && v == nil
}

// checkNVMe also covers volumes that nvme-cli has connected.
func (h *hostOptions) checkNVMe(ctx context.Context, r *hostReport) error {
	subsystems := fabrics.ListBelow(h.root)
	var off *refusal.Failure
	if len(subsystems) > 0 && errors.As(fabrics.CheckMultipath(h.root), &off) {
		r.add(off.Next, "NVMe volumes are connected, but %v.", off.Err)
	}
	var listed discovered
	var volumes []*nvmeVolume
	var err error
	if h.running() && os.Geteuid() == 0 {
		listed = discoverAll(ctx, subsystems)
		volumes, err = nvmeVolumes()
	}
	for _, s := range subsystems {
		r.judgeSubsystem(ctx, s, listed)
	}
	for _, v := range volumes {
		if v.subsystem == nil {
			r.add(refusal.Command("host", "connect", v), "The NVMe volume %s has no device.", v)
		}
	}
	if len(volumes) > 0 && !follower.ServerRuns() {
		r.add(refusal.Command("host", "connect", volumes[0]),
			"The process that maintains NVMe paths is not running: new nodes get no path, and failover is slower.")
	}
	return err
}

func (r *hostReport) judgeSubsystem(ctx context.Context, s *fabrics.Subsystem, listed discovered) {
	name := cmp.Or(s.Device, s.Serial)
	r.NVMe = append(r.NVMe, name)
	connect := refusal.Command("host", "connect", s.Serial, "--transport", "nvme")
	if listed.ended(s) {
		r.add(connect, "All I/O to %s fails: %s. Unmount it, and connect it again.", name, endedCause)
		return
	}
	if !s.Serves() {
		r.add("clade status", "No path of %s leads to its owner, so its I/O waits.", name)
	}
	for _, p := range s.Paths {
		if !p.Live() {
			r.add("clade status", "The path from %s to %s is down (%s).", name, p.Address, p.State)
		}
	}
	if v := listed[s.NQN]; v != nil && len(v.Missing(s)) > 0 {
		r.add(connect, "%s has no path to %s, so it cannot fail over there.", name,
			strings.Join(cli.Texts(v.Missing(s), netip.AddrPort.String), ", "))
	}
	if listed[s.NQN] != nil && s.KeyIsOutdated(ctx) {
		r.add(connect, "%s has an outdated key, so its paths cannot reconnect. First store the new key in %s.",
			name, fabrics.KeyFile)
	}
	if slices.ContainsFunc(s.Paths, fabrics.Path.GivesUp) {
		r.add(connect, "After a long outage, the kernel deletes the paths of %s and fails its I/O (ctrl_loss_tmo).",
			name)
	}
}

func (r *hostReport) add(do, what string, args ...any) {
	r.Problems = append(r.Problems, hostProblem{fmt.Sprintf(what, args...), do})
}
