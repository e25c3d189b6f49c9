package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// Moving is what operators have said about moves in general.
type Moving struct {
	Stopped   bool `json:"stopped,omitempty"` // nothing moves
	Fast      bool `json:"fast,omitempty"`    // moves are not held back for initiators, until they have ended
	Rebalance bool `json:"spread,omitempty"`  // data spread over new disks by themselves

	Priority raid.RebuildPriority `json:"priority,omitempty"` // CapRebuildPriority

	Declined bool `json:"declined,omitempty"` // an operator has switched spreading off, and is not told again that it would help
	Now      bool `json:"now,omitempty"`      // spreading does not wait for further disks to come, until the moves have ended

	Said          uint64 `json:"said,omitempty"`       // counts the changes of this struct, so that a MovesDone that is late has no effect
	Begun         bool   `json:"begun,omitempty"`      // a round was planned since the moves ended last
	RebalancedMiB uint64 `json:"spread_mib,omitempty"` // of the rounds that were planned since spreading began; 0: it is not under way
	Gone          []Gone `json:"gone,omitempty"`       // oldest first; a command replaces the slice
}

// Gone is a disk or node that has left the cluster when it was empty. It is remembered for a while, so that operators learn what to pull out.
type Gone struct {
	Disk  raid.DiskID `json:"disk,omitempty"` // 0: the whole node
	Label string      `json:"label,omitempty"`
	Node  string      `json:"node"`

	Shared bool `json:"shared,omitempty"` // of a node: others run on its machine
}

// goneMax bounds Moving.Gone.
const goneMax = 16

// startEvacuation notes how much a disk has to give away, unless it is doing that already.
func (d *Disk) startEvacuation(s *State) {
	if !d.Leaving(s) && !d.Rebuilding {
		d.EvacuationMiB = s.UsedMiB(d.ID)
	}
}

// Leaving reports whether all shards of a disk are to move to others.
func (d *Disk) Leaving(s *State) bool {
	n := s.Node(d.Node)
	return d.Evacuating || n != nil && n.Retires
}

// DiskEvacuate has all data of a disk move to others while they are served.
type DiskEvacuate struct {
	Disk        raid.DiskID `json:"disk"`
	Gen         uint64      `json:"gen"`              // the attach generation for which it was planned
	Replacement raid.DiskID `json:"heir,omitempty"`   // the disk that is to take them, if it can; 0: any
	Remove      bool        `json:"remove,omitempty"` // then the cluster forgets the disk
	Undo        bool        `json:"undo,omitempty"`   // what has moved stays
}

// CommandType returns the tag on the wire.
func (*DiskEvacuate) CommandType() string { return "disk_empty" }

func (*DiskEvacuate) needs() Capability { return CapMigration }

func (c *DiskEvacuate) apply(s *State, _ Header) Result {
	d, err := s.attached(c, c.Disk, c.Gen)
	replacement := s.Disk(c.Replacement)
	switch {
	case err != nil:
		return Result{Err: err}
	case c.Undo && !d.Evacuating && d.Leaving(s):
		return void("disk %d is being emptied because its node retires: %w; to keep the node: clade node retire %s --undo", d.ID, ErrInUse,
			s.NodeName(d.Node))
	case c.Undo && !d.Evacuating:
		return void("disk %d is not being emptied: %w", d.ID, ErrNotFound)
	case c.Undo:
		d.Evacuating, d.Replacement, d.Removes = false, 0, false
		return Result{Disk: d.ID, Node: d.Node}
	case c.Replacement != 0 && (replacement == nil || replacement == d || replacement.Leaving(s)):
		return void("disk %d cannot take the data of disk %d: %w", c.Replacement, d.ID, ErrInvalid)
	}
	d.startEvacuation(s)
	d.Evacuating, d.Replacement, d.Removes = true, c.Replacement, c.Remove
	for _, v := range slices.Clone(s.Volumes) {
		if c.Replacement != 0 && v.Choice.Disks.Has(d.ID) {
			w := *v
			w.Choice.Disks = v.Choice.Disks.With(c.Replacement)
			s.putVolume(&w)
		}
	}
	return Result{Disk: d.ID, Node: d.Node}
}

// NodeRetire has a node give up its volumes and all its data while they are served. Then it leaves the cluster.
type NodeRetire struct {
	Node raid.NodeID `json:"node"`
	Undo bool        `json:"undo,omitempty"`
}

// CommandType returns the tag on the wire.
func (*NodeRetire) CommandType() string { return "node_retire" }

func (*NodeRetire) needs() Capability { return CapMigration }

func (c *NodeRetire) apply(s *State, _ Header) Result {
	n := s.Node(c.Node)
	switch {
	case !s.Has(CapMigration):
		return void("node_retire: %w", ErrNotRelease)
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case n.Leaving:
		return void("node %q is leaving: %w", n.Name, ErrInUse)
	case c.Undo && !n.Retires:
		return void("node %q is not being retired: %w", n.Name, ErrNotFound)
	case !c.Undo && !slices.ContainsFunc(s.Nodes, func(o Node) bool { return o.ID != n.ID && !o.Retires && !o.Leaving && !o.Witness }):
		return void("node %q is the last one that can serve volumes: %w; add a node first", n.Name, ErrInUse)
	}
	for _, d := range s.DisksOf(n.ID) {
		s.Disk(d).startEvacuation(s)
	}
	n.Retires, n.Draining = !c.Undo, !c.Undo
	return Result{Node: n.ID}
}

// SetMoving changes what holds for all moves. Fields that are nil stay.
type SetMoving struct {
	Stopped   *bool `json:"stopped,omitempty"`
	Fast      *bool `json:"fast,omitempty"`
	Rebalance *bool `json:"spread,omitempty"`
}

// CommandType returns the tag on the wire.
func (*SetMoving) CommandType() string { return "set_moving" }

func (*SetMoving) needs() Capability { return CapMigration }

func (c *SetMoving) apply(s *State, _ Header) Result {
	if !s.Has(CapMigration) {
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
		m.Rebalance, m.Declined, m.Now = *c.Rebalance, !*c.Rebalance, *c.Rebalance
	} else if m.Rebalance && !m.Stopped && !s.migrationsRequested() { // an operator who lets moves go on can mean no others than those that spread
		m.Now = true
	}
	return Result{}
}

// migrationsRequested reports whether shards have yet to move for another reason than spreading.
func (s *State) migrationsRequested() bool {
	return slices.ContainsFunc(s.Volumes, func(v *Volume) bool { return v.Choice.Busy() }) ||
		slices.ContainsFunc(s.Disks, func(d Disk) bool { return (d.Leaving(s) || d.Rebuilding) && s.DiskInUse(d.ID) })
}

func (s *State) DiskInUse(d raid.DiskID) bool {
	return slices.ContainsFunc(s.Volumes, func(v *Volume) bool { return v.Uses(d) })
}

// MovesDone ends what needs no more moves. The leader proposes it, with one of the fields; each has a guard, as an operator may have changed his mind
// since.
type MovesDone struct {
	Disk   raid.DiskID   `json:"disk,omitempty"`   // it was replaced, and is empty: the cluster forgets it
	Back   raid.DiskID   `json:"back,omitempty"`   // it was lost, and is back: the rest of its shards stay
	Node   raid.NodeID   `json:"node,omitempty"`   // it has retired, and is empty: it leaves
	Vol    raid.VolumeID `json:"vol,omitempty"`    // it lies on the disks that were chosen for it, or has its new parity
	All    bool          `json:"all,omitempty"`    // nothing moves any more: what operators have said for the time of the moves ends
	Forget bool          `json:"forget,omitempty"` // operators have had time to see Moving.Gone
	Said   uint64        `json:"said,omitempty"`   // with the last two: Moving.Said
}

// CommandType returns the tag on the wire.
func (*MovesDone) CommandType() string { return "moves_done" }

func (*MovesDone) needs() Capability { return CapMigration }

func (c *MovesDone) apply(s *State, h Header) Result {
	m, d, back, n, v := &s.Moving, s.Disk(c.Disk), s.Disk(c.Back), s.Node(c.Node), s.Volume(c.Vol)
	switch {
	case !s.Has(CapMigration):
		return void("moves_done: %w", ErrNotRelease)
	case d != nil && d.Evacuating && d.Removes:
		gone := Gone{Disk: d.ID, Label: d.Label, Node: fmt.Sprint(d.Node)} // the command removes the row
		if host := s.Node(d.Node); host != nil {
			gone.Node = host.Name // not NodeName: its text may change, and this is replicated
		}
		return m.left(gone, (&DiskRemove{Disk: d.ID}).apply(s, h))
	case n != nil && n.Retires && !n.Leaving:
		return m.left(Gone{Node: n.Name, Shared: len(Machines(s.Nodes).With(n.ID)) > 1}, (&NodeLeave{Node: n.ID}).apply(s, h))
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
		return void("these moves are not done: %w", ErrNotFound)
	}
	return Result{}
}

// left remembers a disk or node if r says that it has left, and returns r.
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
		return fmt.Sprintf("disk empty %d --undo", c.Disk)
	case c.Replacement != 0:
		return fmt.Sprintf("disk %d is replaced by disk %d", c.Disk, c.Replacement)
	}
	return fmt.Sprintf("disk empty %d", c.Disk)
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
		return "spread on"
	case c.Rebalance != nil:
		return "spread off"
	case c.Stopped != nil && *c.Stopped:
		return "moves stop"
	case c.Fast != nil && *c.Fast:
		return "moves fast"
	}
	return "moves go"
}
