//go:build linux

package csi

import (
	"context"
	"slices"
	"time"

	"clade/cluster/host/blockdev"
	"clade/cluster/poll"
)

// detachWait is how long after unstaging the controller is expected to have detached the volume.
const detachWait = 15 * time.Minute

// flushWhenDetached removes the AoE driver's device of a session that has ended. The driver would
// keep it forever, and a program that reads it would hang for a day. While the volume is still
// attached, the driver would only discover it again.
func (n *node) flushWhenDetached(ctx context.Context, d blockdev.Device) {
	for began := time.Now(); d.Path() != ""; poll.Sleep(ctx, time.Second+time.Since(began)/4) {
		if time.Since(began) > detachWait || (d.Hidden(ctx) && n.flushUnlessReused(&d)) {
			return
		}
	}
}

// flushUnlessReused reports whether the device is gone, or belongs to another session now.
func (n *node) flushUnlessReused(d *blockdev.Device) bool {
	n.flushing.Lock()
	defer n.flushing.Unlock()
	all, err := n.sessions("")
	reuses := func(s *session) bool { return s.Address == d.Address && s.Boot == n.boot }
	return err == nil && (slices.ContainsFunc(all, reuses) || blockdev.FlushAoE(d.Address))
}
