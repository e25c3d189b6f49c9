package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// Moving holds the cluster-wide settings and progress of data migrations.
type Moving struct {
	Stopped   bool `json:"stopped,omitempty"` // all migrations are paused
	Fast      bool `json:"fast,omitempty"`    // migrations are not throttled, until they have ended
	Rebalance bool `json:"spread,omitempty"`  // automatic rebalancing is on

	Priority raid.RebuildPriority `json:"priority,omitempty"` // capRebuildPriority

	Declined bool `json:"declined,omitempty"` // an operator turned rebalancing off: do not suggest it
	Now      bool `json:"now,omitempty"`      // rebalance without waiting for more disks, until done
	// Held suspends rebalancing after disks have changed their class or rack, until an operator
	// turns it on again or adds a disk. Feature level 11.
	Held bool `json:"held,omitempty"`

	// Said counts changes of this struct, so that a late MovesDone has no effect.
	Said          uint64 `json:"said,omitempty"`
	Begun         bool   `json:"begun,omitempty"`      // a migration was planned since all last ended
	RebalancedMiB uint64 `json:"spread_mib,omitempty"` // planned since rebalancing began; 0: not in progress
	Gone          []Gone `json:"gone,omitempty"`       // oldest first; a command replaces the slice
}

// Gone is a disk or node that left the cluster after its evacuation. It is remembered for a while,
// so that operators can see what to unplug.
type Gone struct {
	Disk  raid.DiskID `json:"disk,omitempty"` // 0: the whole node
	Label string      `json:"label,omitempty"`
	Node  string      `json:"node"`

	Shared bool `json:"shared,omitempty"` // for a node: other nodes run on its machine
}

// goneMax limits the length of Moving.Gone.
const goneMax = 16

// startEvacuation records how much data must leave a disk, unless it is leaving already.
func (d *Disk) startEvacuation(s *State) {
	if !d.Leaving(s) && !d.Rebuilding {
		d.EvacuationMiB = s.UsedMiB(d.ID)
	}
}

// Leaving reports whether all shards of a disk must migrate to other disks.
func (d *Disk) Leaving(s *State) bool {
	n := s.Node(d.Node)
	return d.Evacuating || (n != nil && n.Retires)
}

// DiskEvacuate migrates all data of a disk to other disks, online.
type DiskEvacuate struct {
	Disk        raid.DiskID `json:"disk"`
	Gen         uint64      `json:"gen"`              // the disk's expected attach generation
	Replacement raid.DiskID `json:"heir,omitempty"`   // the preferred destination; 0: any disk
	Remove      bool        `json:"remove,omitempty"` // remove the disk from the cluster afterwards
	Undo        bool        `json:"undo,omitempty"`   // cancel; migrated shards stay where they are
}

// CommandType returns the tag on the wire.
func (*DiskEvacuate) CommandType() string { return "disk_empty" }

func (*DiskEvacuate) needs() Capability { return capMigration }

func (c *DiskEvacuate) apply(s *State, _ Header) Result {
	d, err := s.attached(c, c.Disk, c.Gen)
	replacement := s.Disk(c.Replacement)
	switch {
	case err != nil:
		return Result{Err: err}
	case c.Undo && !d.Evacuating && d.Leaving(s):
		return void("disk %d is being evacuated because its node is being retired: %w; to keep the node: "+
			"clade node retire %s --undo", d.ID, ErrInUse,
			s.NodeName(d.Node))
	case c.Undo && !d.Evacuating:
		return void("disk %d is not being evacuated: %w", d.ID, ErrNotFound)
	case c.Undo:
		d.Evacuating, d.Replacement, d.Removes = false, 0, false
		return Result{Disk: d.ID, Node: d.Node}
	case c.Replacement != 0 && (replacement == nil || replacement == d || replacement.Leaving(s)):
		return void("disk %d cannot take the data of disk %d: %w", c.Replacement, d.ID, ErrInvalid)
	}
	d.startEvacuation(s)
	d.Evacuating, d.Replacement, d.Removes = true, c.Replacement, c.Remove
	if replacement != nil && s.Has(capClasses) && !s.DiskInUse(replacement.ID) && !replacement.keepsOwnClass(s, *d) {
		replacement.inheritClass(*d)
		Classes(s.Disks).changed(s)
	}
	for _, v := range slices.Clone(s.Volumes) {
		if c.Replacement != 0 && v.Choice.Disks.Has(d.ID) {
			w := *v
			w.Choice.Disks = v.Choice.Disks.With(c.Replacement)
			s.putVolume(&w)
		}
	}
	return Result{Disk: d.ID, Node: d.Node}
}

// NodeRetire hands off a node's volumes and evacuates its disks, online. The node then leaves the
// cluster.
type NodeRetire struct {
	Node raid.NodeID `json:"node"`
	Undo bool        `json:"undo,omitempty"`
}

// CommandType returns the tag on the wire.
func (*NodeRetire) CommandType() string { return "node_retire" }

func (*NodeRetire) needs() Capability { return capMigration }

func (c *NodeRetire) apply(s *State, _ Header) Result {
	n := s.Node(c.Node)
	switch {
	case !s.Has(capMigration):
		return void("node_retire: %w", ErrNotRelease)
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case n.Leaving:
		return void("node %q is leaving: %w", n.Name, ErrInUse)
	case c.Undo && !n.Retires:
		return void("node %q is not being retired: %w", n.Name, ErrNotFound)
	case !c.Undo && !slices.ContainsFunc(s.Nodes, func(o Node) bool {
		return o.ID != n.ID && !o.Retires && !o.Leaving && !o.Witness
	}):
		return void("node %q is the last one that can serve volumes: %w; add a node first", n.Name, ErrInUse)
	}
	for _, d := range s.DisksOf(n.ID) {
		s.Disk(d).startEvacuation(s)
	}
	n.Retires, n.Draining = !c.Undo, !c.Undo
	n.Drains = 0
	return Result{Node: n.ID}
}

// SetMoving changes the settings for all migrations. A nil field leaves its setting unchanged.
type SetMoving struct {
	Stopped   *bool `json:"stopped,omitempty"`
	Fast      *bool `json:"fast,omitempty"`
	Rebalance *bool `json:"spread,omitempty"`
}

// CommandType returns the tag on the wire.
func (*SetMoving) CommandType() string { return "set_moving" }

func (*SetMoving) needs() Capability { return capMigration }

func (c *SetMoving) apply(s *State, _ Header) Result {
	if !s.Has(capMigration) {
		return void("set_moving: %w", ErrNotRelease)
	}
	m := &s.Moving
	m.Said++
	if c.Stopped != nil {
		m.Stopped = *c.Stopped
	}
	if c.Fast != nil {
		m.Fast = *c.Fast
	}
	if c.Rebalance != nil {
		m.Rebalance, m.Declined, m.Now, m.Held = *c.Rebalance, !*c.Rebalance, *c.Rebalance, false
	} else if m.Rebalance && !m.Stopped && !s.migrationsRequested() {
		// only rebalancing is left, so an operator who resumes migrations means that
		m.Now = true
	}
	return Result{}
}

// migrationsRequested reports whether shards must still migrate for a reason other than
// rebalancing.
func (s *State) migrationsRequested() bool {
	return slices.ContainsFunc(s.Volumes, func(v *Volume) bool { return v.Choice.Busy() }) ||
		slices.ContainsFunc(s.Disks, func(d Disk) bool { return (d.Leaving(s) || d.Rebuilding) && s.DiskInUse(d.ID) })
}

// DiskInUse reports whether any volume uses a disk.
func (s *State) DiskInUse(d raid.DiskID) bool {
	return slices.ContainsFunc(s.Volumes, func(v *Volume) bool { return v.Uses(d) })
}

// MovesDone completes an operation that needs no more migrations. The leader proposes it with one
// of the fields set. Each case has a guard, because an operator may have cancelled the operation
// since.
type MovesDone struct {
	Disk   raid.DiskID   `json:"disk,omitempty"`   // replaced and empty: remove it
	Back   raid.DiskID   `json:"back,omitempty"`   // lost, but back: its remaining shards stay
	Node   raid.NodeID   `json:"node,omitempty"`   // retired and empty: it leaves
	Vol    raid.VolumeID `json:"vol,omitempty"`    // has its chosen disks or its new parity
	All    bool          `json:"all,omitempty"`    // all migrations have ended: reset temporary settings
	Forget bool          `json:"forget,omitempty"` // operators have had time to see Moving.Gone
	Said   uint64        `json:"said,omitempty"`   // with All or Forget: the expected Moving.Said
}

// CommandType returns the tag on the wire.
func (*MovesDone) CommandType() string { return "moves_done" }

func (*MovesDone) needs() Capability { return capMigration }

func (c *MovesDone) apply(s *State, h Header) Result {
	m, d, back, n, v := &s.Moving, s.Disk(c.Disk), s.Disk(c.Back), s.Node(c.Node), s.Volume(c.Vol)
	switch {
	case !s.Has(capMigration):
		return void("moves_done: %w", ErrNotRelease)
	case d != nil && d.Evacuating && d.Removes:
		gone := Gone{Disk: d.ID, Label: d.Label, Node: fmt.Sprint(d.Node)} // the command removes the row
		if host := s.Node(d.Node); host != nil {
			gone.Node = host.Name // not NodeName: its text may change, and this is replicated
		}
		return m.left(gone, (&DiskRemove{Disk: d.ID}).apply(s, h))
	case n != nil && n.Retires && !n.Leaving:
		return m.left(Gone{Node: n.Name, Shared: len(Machines(s.Nodes).With(n.ID)) > 1},
			(&NodeLeave{Node: n.ID}).apply(s, h))
	case back != nil && back.Rebuilding && !s.Lost(back):
		back.Rebuilding = false
	case v != nil:
		w := *v
		w.Choice, _ = v.arrived()
		s.putVolume(&w)
	case c.All && c.Said == m.Said:
		m.Fast, m.Now, m.Begun, m.RebalancedMiB = false, false, false, 0
	case c.Forget && c.Said == m.Said:
		m.Gone = nil
	default:
		return void("these migrations have not finished: %w", ErrNotFound)
	}
	return Result{}
}

// left records a disk or node in Gone if r says that it has left, and returns r.
func (m *Moving) left(g Gone, r Result) Result {
	if r.OK() {
		m.Gone = slices.Concat(m.Gone[max(0, len(m.Gone)+1-goneMax):], []Gone{g})
		m.Said++
	}
	return r
}

// Text names the disk.
func (c *DiskEvacuate) Text(*State) string {
	switch {
	case c.Undo:
		return fmt.Sprintf("disk evacuate %d --undo", c.Disk)
	case c.Replacement != 0:
		return fmt.Sprintf("disk %d is replaced by disk %d", c.Disk, c.Replacement)
	}
	return fmt.Sprintf("disk evacuate %d", c.Disk)
}

// Text names the node.
func (c *NodeRetire) Text(s *State) string {
	if c.Undo {
		return "node retire --undo " + s.NodeName(c.Node)
	}
	return "node retire " + s.NodeName(c.Node)
}

// Text is the command line.
func (c *SetMoving) Text(*State) string {
	switch {
	case c.Rebalance != nil && *c.Rebalance:
		return "rebalance on"
	case c.Rebalance != nil:
		return "rebalance off"
	case c.Stopped != nil && *c.Stopped:
		return "migration pause"
	case c.Fast != nil && *c.Fast:
		return "migration fast"
	}
	return "migration resume"
}
