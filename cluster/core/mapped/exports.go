package mapped

import (
	"encoding/hex"
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid/blockmap"
)

// withdrawOrphanedExports frees the slots of exports whose snapshot no longer exists. A
// recovery from older metadata can leave such an export, and so can an owner of an earlier release.
func (v *Volume) withdrawOrphanedExports() {
	for _, x := range v.Conf.Exports {
		exists := func(s blockmap.Snapshot) bool { return s.ID == x.Snapshot }
		if !slices.ContainsFunc(v.Map.upkeep.have.Snapshots, exists) {
			v.node.Wants.Commands = append(v.node.Wants.Commands, &membership.UnexportSnapshot{Vol: v.ID, ID: x.ID})
		}
	}
}

// export proposes a slot for a snapshot, and answers when that has applied.
func (c *snapshotCall) export() {
	c.list(func(r blockmap.Result) {
		s := c.named(r.Snapshots)
		slot := membership.Slot(*c.q.Slot)
		if s == nil || !c.m.has(s.ID) { // a deletion may have come after the list
			c.end(nil, blockmap.ErrNone)
			return
		}
		refused := c.node.Known.Addresses.CheckAssignable(slot, c.node.Known.State.Volumes)
		switch x, taken := c.v.Conf.ExportOf(s.ID), c.v.front.Occupant(slot); {
		case x != nil && x.Slot == slot:
			c.end(c.reply(*s), nil)
		case x != nil:
			c.end(nil, fmt.Errorf("another slot is %w for snapshot %q: %s; unexport that first",
				membership.ErrExists, s.Name, c.node.Known.Addresses.Text(x.Slot)))
		case taken != "":
			c.end(nil, fmt.Errorf("slot %d is %w by %q", slot, membership.ErrExists, taken))
		case refused != nil:
			c.end(nil, refused)
		default:
			c.m.pins.propose(c, s.ID, &membership.ExportSnapshot{Vol: c.v.ID, Epoch: c.v.Epoch,
				ID: c.node.Known.NextVolume, Slot: slot, Snapshot: s.ID, Name: s.Name, SizeBytes: s.Size}, c.export)
		}
	})
}

// unexport frees the slot of a snapshot, if it has one. The owner does it, so that a deletion that
// follows the answer finds the snapshot free.
func (c *snapshotCall) unexport() {
	for _, x := range c.v.Conf.Exports {
		if c.m != nil && ((c.q.ID == "" && x.Name == c.q.Name) || c.q.ID == hex.EncodeToString(x.Snapshot[:])) {
			c.node.Wants.Commands = append(c.node.Wants.Commands, &membership.UnexportSnapshot{Vol: c.v.ID, ID: x.ID})
			c.when(func() bool { return !slices.Contains(c.v.Conf.Exports, x) }, func() { c.end(c.reply(), nil) })
			return
		}
	}
	c.end(c.reply(), nil)
}
