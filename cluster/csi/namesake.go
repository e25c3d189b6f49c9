//go:build linux

package csi

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/host/blockdev"
)

// A node id contains the host's MACs, and orchestrators unpublish with a node's current id. After a
// network card was replaced, only the name in the id leads to the attachment. But two machines can
// have the same name, too, and unpublishing one must not fence the other. The same holds for an
// NQN, which is lost with the state directory, and for a change of the transport.

// distinctName is the host's name in the cluster if another host already has its plain name.
func (h *host) distinctName() string { return fmt.Sprintf("%.200s-%s", h.name, h.tag()) }

// formerSelves returns the hosts that are attached to a volume and stand for h with its previous
// MACs. If the cluster has never seen h's MACs, the name decides. Otherwise a namesake that is
// using the volume is another machine.
func (a *api) formerSelves(ctx context.Context, s *report.LocalStatus, v *report.VolumeStatus,
	h host) ([]string, error) {
	own := h.namesIn(s)
	if !h.identified() || slices.ContainsFunc(own, func(n string) bool { return slices.Contains(v.Attached, n) }) {
		return nil, nil
	}
	namesake := regexp.MustCompile(fmt.Sprintf(`^(%s|%s-[0-9a-f]{12})$`,
		regexp.QuoteMeta(h.name), regexp.QuoteMeta(fmt.Sprintf("%.200s", h.name))))
	var former []string
	for _, name := range v.Attached {
		if !namesake.MatchString(name) {
			continue
		}
		if len(own) > 0 {
			if alive, err := a.isUsing(ctx, v, name); err != nil {
				return nil, err
			} else if alive {
				continue
			}
		}
		former = append(former, name)
	}
	return former, nil
}

// isUsing reports whether a host has a volume open and keeps sending requests, as the monitor of a
// running plugin does. An NVMe host only needs a live controller.
func (a *api) isUsing(ctx context.Context, v *report.VolumeStatus, name string) (alive bool, err error) {
	if v.NVMeOf(name) != nil {
		_, alive, err = a.watch(ctx, v.Serial, silenceMax, func(v *report.VolumeStatus) bool {
			attachment := v.NVMeOf(name)
			return attachment != nil && len(attachment.Paths) > 0
		})
		return alive, cmp.Or(err, ctx.Err())
	}
	const silentMax = monitorEvery + silenceMax
	last := time.Duration(-1)
	_, decided, err := a.watch(ctx, v.Serial, silentMax+blockdev.AnswerMax, func(v *report.VolumeStatus) bool {
		silent := silentMax
		for _, c := range v.Clients {
			if c.Host == name && c.Open && c.HeardAgeNs >= 0 {
				silent = min(silent, time.Duration(c.HeardAgeNs))
			}
		}
		alive, last = silent < last, silent
		return alive || silent >= silentMax
	})
	if err == nil {
		err = ctx.Err()
	}
	return alive || !decided, err
}
