package membership

import (
	"errors"
	"fmt"
	"slices"

	"clade/raid"
)

// Every node can plan moves as the leader does: to show how much is left, and to refuse at once what could not end.

// MoveMemo remembers a plan for as long as nothing changes that it depends on. A large cluster takes tens of milliseconds to plan. The zero value is
// ready.
type MoveMemo struct {
	key  []uint64
	plan *MovePlan
}

// Plan is Moves.Plan. The result must not be changed.
func (m *MoveMemo) Plan(s *State, opt MoveOptions) *MovePlan {
	if key := opt.key(s); m.plan == nil || !slices.Equal(key, m.key) {
		m.key, m.plan = key, PlanMigrations(s, opt)
	}
	return m.plan
}

// key lists all that a plan depends on. Extents change only with their number, or by rounds, which have generations.
func (opt MoveOptions) key(s *State) []uint64 {
	key := []uint64{flags(opt.Spread, opt.Spreading), uint64(opt.Limit), uint64(len(s.Nodes)), uint64(len(s.Disks))}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		key = append(key, uint64(n.ID), uint64(Machines(s.Nodes).Of(n.ID)), flags(n.Held, n.Draining, n.Leaving, n.Retires))
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		key = append(key, uint64(d.ID), d.AttachGen, d.KeepsMiB, uint64(d.Heir), flags(d.State == DiskOK, d.Leaves, opt.Lost.Has(d.ID),
			opt.Avoid.Has(d.ID)))
	}
	for _, v := range s.Volumes {
		d := v.Data
		key = append(key, uint64(d.ID), uint64(len(d.Extents)), uint64(d.Pooled), d.Moved, v.RoundUnderWay(),
			flags(d.Swapped, v.Dropped, v.Frozen(), v.Resting(), v.Choice.Moves, v.Parting, v.Domain == DomainNode, v.Domain == DomainDisk))
		key = append(key, uint64(v.Choice.Layout.K)<<8|uint64(v.Choice.Layout.M))
		for _, g := range v.Making() {
			key = append(key, g.Gen)
		}
		for _, disk := range v.Choice.Disks {
			key = append(key, 1<<32|uint64(disk))
		}
		for _, disk := range v.Choice.For {
			key = append(key, uint64(4+v.Choice.Parity)<<32|uint64(disk))
		}
		for _, m := range d.Members {
			if !m.InSync {
				key = append(key, 2<<32|uint64(m.Disk))
			}
		}
		key = append(key, 3<<32)
	}
	return key
}

func flags(all ...bool) (out uint64) {
	for i, set := range all {
		if set {
			out |= 1 << i
		}
	}
	return out
}

// CurrentOptions returns the options for all that is going to move, as far as the state tells: only the leader knows for how long a disk has been lost, until
// its shards begin to move.
func CurrentOptions(s *State) MoveOptions {
	opt := MoveOptions{Spread: s.Moving.Spread, Spreading: s.Moving.SpreadMiB > 0}
	for i := range s.Disks {
		if d := &s.Disks[i]; d.Heals && s.lost(d) {
			opt.Lost = append(opt.Lost, d.ID)
		}
	}
	return opt
}

// TooManyLost returns the lost disks if they are too many to be rebuilt on other disks without an operator's word: more than a quarter of all. Then
// something that they share has probably failed, and they may be back soon. Those whose shards have left do not count, nor those of
// nodes that retire.
func TooManyLost(s *State) (lost raid.DiskSet) {
	for i := range s.Disks {
		d := &s.Disks[i]
		if n := s.Node(d.Node); s.lost(d) && (n == nil || !n.Retires) && (!d.Heals && !d.Leaves || s.DiskInUse(d.ID)) {
			lost = append(lost, d.ID)
		}
	}
	if 4*len(lost) <= len(s.Disks) || mutated("HEAL_ALL") {
		return nil
	}
	return lost
}

// aboutMoves reports whether Foresee has something to say about a command.
func aboutMoves(b Body) bool {
	switch b.(type) {
	case *DiskEmpty, *NodeRetire, *VolumeMove, *SetMoving:
		return true
	}
	return false
}

// DryRunMigration returns the state after a command about moves. It returns an error if the command would be refused, or if its moves could not end, or would
// keep others from ending. The node that proposes the command asks that first; applying it does not, as releases may differ in how they plan. It
// fills in those fields of a VolumeMove that are the proposer's.
func DryRunMigration(s *State, b Body) (*State, error) {
	if !aboutMoves(b) {
		return nil, fmt.Errorf("%s moves no data: %w", b.CommandType(), ErrInvalid)
	}
	if err := FitsLevel(b, s.FeatureLevel); err != nil {
		return nil, err
	}
	if c, ok := b.(*VolumeMove); ok && s.Volume(c.Vol) != nil {
		c.Forget = c.Undo && !s.Volume(c.Vol).Choice.Busy()
		c.chooseWay(s.Volume(c.Vol))
		if err := c.setAside(s); err != nil {
			return nil, err
		}
	}
	after := s.Clone()
	if err := b.apply(after, Header{}).Err; err != nil {
		return nil, err
	}
	var its func(x StuckMoves) bool
	switch c := b.(type) {
	case *DiskEmpty:
		if !c.Undo {
			its = func(x StuckMoves) bool { return x.Disk == c.Disk }
		}
	case *NodeRetire:
		if !c.Undo {
			its = func(x StuckMoves) bool { return s.DisksOf(c.Node).Has(x.Disk) }
		}
	case *VolumeMove:
		if !c.Undo && !c.Add {
			its = func(x StuckMoves) bool { return x.Vol == c.Vol }
		}
	}
	if its == nil {
		return after, nil
	}
	opt := MoveOptions{Lost: CurrentOptions(s).Lost}
	before, plan := PlanMigrations(s, opt), PlanMigrations(after, opt)
	anew := func(x StuckMoves) bool {
		return !slices.ContainsFunc(before.Stuck, func(o StuckMoves) bool { return o.Vol == x.Vol && o.Disk == x.Disk })
	}
	for _, is := range []func(StuckMoves) bool{its, anew} {
		if i := slices.IndexFunc(plan.Stuck, is); i >= 0 {
			return nil, stuckError{&plan.Stuck[i]}
		}
	}
	return after, nil
}

// DryRunReplacement returns an error unless a disk that is yet to be added could replace one that works.
func DryRunReplacement(s *State, add *DiskAdd, c DiskEmpty) error {
	s = s.Clone()
	r := add.apply(s, Header{})
	if r.Err != nil {
		return r.Err
	}
	c.Heir = r.Disk
	if err := c.takesAll(s); err != nil { // first, as it says more than that the plan is stuck
		return err
	}
	_, err := DryRunMigration(s, &c)
	return err
}

// takesAll returns an error unless the disk that replaces another can take all its shards.
func (c *DiskEmpty) takesAll(s *State) error {
	if s.Disk(c.Disk) == nil {
		return fmt.Errorf("disk %d: %w", c.Disk, ErrNotFound)
	}
	heir, instead := s.Disk(c.Heir), fmt.Sprintf("to let other disks take a part: clade disk add PATH, then clade disk empty %d", c.Disk)
	if used, free := s.UsedMiB(c.Disk), uint64(max(s.Space().Disk(c.Heir).FreeMiB, 0)); free < used {
		return fmt.Errorf("disk %d has shards of %d MiB, the new disk has room for %d MiB: %w; %s", c.Disk, used, free, ErrNoSpace, instead)
	}
	if d := s.Disk(c.Disk); d.Node != heir.Node {
		if err := s.domainsHold(d.ID, heir.Node); err != nil {
			return fmt.Errorf("the new disk cannot replace disk %d: %w; replace it on node %s, or %s", d.ID, err, s.NodeName(d.Node), instead)
		}
	}
	return nil
}

// stuckError says why moves could not end.
type stuckError struct{ *StuckMoves }

func (e stuckError) Error() string { return e.Why }

func (e stuckError) Is(target error) bool { return e.Room && errors.Is(target, ErrNoSpace) }
