package disks

import (
	"context"
	"fmt"
	"uuid"

	"clade/cluster/core/report"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// A disk that works is replaced in another way than a lost one. The new disk, its heir, gets a number of its own, and the shards move there while the
// old disk goes on serving.

// works reports whether the disk that a request replaces is in use, here or on another node.
func (m *Manager) works(ctx context.Context, d raid.DiskID) (bool, error) {
	if d == 0 {
		return false, nil
	}
	if err := m.UntilLetGo(ctx, d); err != nil { // its node may have died a moment ago
		return false, err
	}
	return inbox.Ask(ctx, m.opt.Inbox, func() bool { return working(m.opt.Node.View(clock.BootNs()), d) })
}

func working(w *report.View, d raid.DiskID) bool {
	row := w.State.Disk(d)
	return row != nil && w.DiskState(row) == "ok" && w.Up(row.Node)
}

// mayInherit returns the command that has the shards of a disk move to a device, without the number that the device will get. It is called before
// anything is destroyed.
func (m *Manager) mayInherit(ctx context.Context, d raid.DiskID, dev device.Device) (*membership.DiskEvacuate, error) {
	room, err := store.CapacityOf(dev)
	if err != nil {
		return nil, err
	}
	s, err := inbox.Ask(ctx, m.opt.Inbox, func() *membership.State { return m.opt.Node.State().Clone() })
	if err != nil {
		return nil, err
	}
	c := &membership.DiskEvacuate{Disk: d, Remove: true}
	if row := s.Disk(d); row != nil {
		c.Gen = row.AttachGen
	}
	add := &membership.DiskAdd{Node: m.opt.ID.Node, UUID: membership.UUID(uuid.New()), CapacityMiB: room}
	if err := plan.DryRunReplacement(s, add, *c); err != nil {
		return nil, refusal.WithCode(refusal.CodeOf(err), refusal.New("", "%v", err))
	}
	return c, nil
}

// inherit has the shards move to a disk that was just added.
func (m *Manager) inherit(ctx context.Context, c *membership.DiskEvacuate, heir raid.DiskID) error {
	c.Replacement = heir
	if _, err := m.opt.Propose(ctx, c); err != nil { // no refusal: the disk stays
		return fmt.Errorf("the new disk is disk %d now, but the data of disk %d may not be migrating (%s); "+
			"see clade migration, or run: clade disk evacuate %d",
			heir, c.Disk, err.Error(), c.Disk)
	}
	return nil
}
