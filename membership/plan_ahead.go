package membership

import (
	"errors"
	"fmt"
	"slices"

	"clade/raid"
)

// Every node can plan moves as the leader does: to show how much is left, and to refuse at once what could not end.

// MoveMemo remembers a plan for as long as nothing changes that it depends on. A large cluster takes tens of milliseconds to plan. The zero value is ready.
type MoveMemo struct {
	key  []uint64
	plan *MovePlan
}

// Plan returns PlanMoves(s, opt). The result must not be changed.
func (m *MoveMemo) Plan(s *State, opt MoveOptions) *MovePlan {
	if key := planKey(s, opt); m.plan == nil || !slices.Equal(key, m.key) {
		m.key, m.plan = key, PlanMoves(s, opt)
	}
	return m.plan
}

// planKey lists all that a plan depends on. Extents change only with their number, or by rounds, which have generations.
func planKey(s *State, opt MoveOptions) []uint64 {
	key := []uint64{flags(opt.Spread, opt.Spreading), uint64(opt.Limit), uint64(len(s.Nodes)), uint64(len(s.Disks))}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		key = append(key, uint64(n.ID), uint64(n.Term), flags(n.Held, n.Draining, n.Leaving, n.Retires))
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		key = append(key, uint64(d.ID), d.AttachGen, d.KeepsMiB, uint64(d.Heir), flags(d.State == DiskOK, d.Leaves, opt.Lost.Has(d.ID)))
	}
	for _, v := range s.Volumes {
		d := v.Data
		key = append(key, uint64(d.ID), uint64(len(d.Extents)), d.Moved, v.RoundUnderWay(), flags(d.Swapped, v.Dropped, v.Frozen(), v.Resting(), v.Choice.Moves))
		for _, g := range v.Making() {
			key = append(key, g.Gen)
		}
		for _, disk := range v.Choice.Disks {
			key = append(key, 1<<32|uint64(disk))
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

// MovesMade reports whether the cluster's feature level lets shards move.
func MovesMade(s *State) bool { return s.FeatureLevel >= levelNext }

// WholePlan returns the options for all that is going to move, as far as the state tells: only the leader knows for how long a disk has been lost, until
// its shards begin to move.
func WholePlan(s *State) MoveOptions {
	opt := MoveOptions{Spread: s.Moving.Spread, Spreading: s.Moving.SpreadMiB > 0}
	for i := range s.Disks {
		if d := &s.Disks[i]; d.Heals && s.lost(d) {
			opt.Lost = append(opt.Lost, d.ID)
		}
	}
	return opt
}

// Unhealed returns the lost disks if they are too many to be rebuilt on other disks without an operator's word: more than a quarter of all. Then
// something that they share has probably failed, and they may be back soon. Those whose shards have left do not count.
func Unhealed(s *State) (lost raid.DiskSet) {
	for i := range s.Disks {
		if d := &s.Disks[i]; s.lost(d) && (!d.Heals && !d.Leaves || inUse(s, d.ID)) {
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

// Foresee returns the state after a command about moves. It returns an error if the command would be refused, or if its moves could not end, or would keep
// others from ending. The node that proposes the command asks that first; applying it does not, as releases may differ in how they plan.
func Foresee(s *State, b Body) (*State, error) {
	if !aboutMoves(b) {
		return nil, fmt.Errorf("%s moves no data: %w", b.CommandType(), ErrInvalid)
	}
	if err := FitsLevel(b, s.FeatureLevel); err != nil {
		return nil, err
	}
	after := s.Clone()
	if err := b.apply(after, Header{}).Err; err != nil {
		return nil, err
	}
	var its func(x *StuckMoves) bool
	switch c := b.(type) {
	case *DiskEmpty:
		if !c.Undo {
			its = func(x *StuckMoves) bool { return x.Disk == c.Disk }
		}
	case *NodeRetire:
		if !c.Undo {
			its = func(x *StuckMoves) bool { return s.DisksOf(c.Node).Has(x.Disk) }
		}
	case *VolumeMove:
		if !c.Undo && !c.Add {
			its = func(x *StuckMoves) bool { return x.Vol == c.Vol }
		}
	}
	if its == nil {
		return after, nil
	}
	opt := MoveOptions{Lost: WholePlan(s).Lost}
	before, plan := PlanMoves(s, opt), PlanMoves(after, opt)
	for i := range plan.Stuck {
		x := &plan.Stuck[i]
		if its(x) || !slices.ContainsFunc(before.Stuck, func(o StuckMoves) bool { return o.Vol == x.Vol && o.Disk == x.Disk }) {
			return nil, stuckError{x}
		}
	}
	return after, nil
}

// ForeseeHeir returns an error unless a disk that is yet to be added could replace one that works.
func ForeseeHeir(s *State, add *DiskAdd, c DiskEmpty) error {
	s = s.Clone()
	r := add.apply(s, Header{})
	if r.Err != nil {
		return r.Err
	}
	c.Heir = r.Disk
	if err := takesAll(s, &c); err != nil { // first, as it says more than that the plan is stuck
		return err
	}
	_, err := Foresee(s, &c)
	return err
}

// takesAll returns an error unless the disk that replaces another can take all its shards.
func takesAll(s *State, c *DiskEmpty) error {
	if s.Disk(c.Disk) == nil {
		return fmt.Errorf("disk %d: %w", c.Disk, ErrNotFound)
	}
	heir, instead := s.Disk(c.Heir), fmt.Sprintf("to let other disks take a part: clade disk add PATH, then clade disk empty %d", c.Disk)
	if used := s.UsedMiB(c.Disk); s.freeRoom()[c.Heir] < used {
		return fmt.Errorf("disk %d has shards of %d MiB, the new disk has room for %d MiB: %w; %s", c.Disk, used, s.freeRoom()[c.Heir], ErrNoSpace, instead)
	}
	if d := s.Disk(c.Disk); d.Node != heir.Node {
		if err := s.domainsHold(d.ID, heir.Node); err != nil {
			return fmt.Errorf("the new disk cannot replace disk %d: %w; replace it on node %s, or %s", d.ID, err, s.nodeName(d.Node), instead)
		}
	}
	return nil
}

// stuckError says why moves could not end.
type stuckError struct{ *StuckMoves }

func (e stuckError) Error() string { return e.Why }

func (e stuckError) Is(target error) bool { return e.Room && errors.Is(target, ErrNoSpace) }
