package plan

import (
	"errors"
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// Every node can schedule migrations as the leader does: to show how much is left, and to reject a
// migration immediately if it cannot complete.

// CurrentOptions returns the options that cover all upcoming migrations, as far as the state shows
// them. Only the leader knows how long a disk has been lost, until its rebuild begins.
func CurrentOptions(s *membership.State) Options {
	opt := Options{Rebalance: s.Moving.Rebalances(), Rebalancing: s.Moving.RebalancedMiB > 0}
	for i := range s.Disks {
		if d := &s.Disks[i]; d.Rebuilding && s.Lost(d) {
			opt.Lost = append(opt.Lost, d.ID)
		}
	}
	return opt
}

// TooManyLost returns the lost disks if there are too many to rebuild without an operator's
// request: more than a quarter of all disks. Then a shared component has probably failed, and they
// may be back soon. Disks whose shards have all migrated do not count, nor do those of retiring
// nodes.
func TooManyLost(s *membership.State) (lost raid.DiskSet) {
	for i := range s.Disks {
		d := &s.Disks[i]
		if n := s.Node(d.Node); !s.Lost(d) || (n != nil && n.Retires) {
			continue
		}
		beingReplaced := d.Rebuilding || d.Evacuating
		if !beingReplaced || s.DiskInUse(d.ID) {
			lost = append(lost, d.ID)
		}
	}
	if 4*len(lost) <= len(s.Disks) {
		return nil
	}
	return lost
}

// DryRun returns the state after a command. It returns an error if the command would be rejected,
// or if it starts migrations that could not complete or would block others.
// The proposing node calls it first; Apply cannot, because releases may plan differently. DryRun
// also fills in the fields of a VolumeMove that the proposer must set.
func DryRun(s *membership.State, b membership.Body) (*membership.State, error) {
	if err := membership.FitsLevel(b, s.FeatureLevel); err != nil {
		return nil, err
	}
	if c, ok := b.(*membership.VolumeMove); ok && s.Volume(c.Vol) != nil {
		c.Forget = c.Undo && !s.Volume(c.Vol).Choice.Busy()
		preferAddedParity(c, s.Volume(c.Vol))
		if err := reserveParityDisks(c, s); err != nil {
			return nil, err
		}
	}
	after, r := s.DryRun(b)
	if r.Err != nil {
		return nil, r.Err
	}
	var its func(x Blocked) bool
	switch c := b.(type) {
	case *membership.DiskEvacuate:
		if !c.Undo {
			its = func(x Blocked) bool { return x.Disk == c.Disk }
		}
	case *membership.NodeRetire:
		if !c.Undo {
			its = func(x Blocked) bool { return s.DisksOf(c.Node).Has(x.Disk) }
		}
	case *membership.VolumeMove:
		if !c.Undo && !c.Add {
			its = func(x Blocked) bool { return x.Vol == c.Vol }
		}
	}
	if its == nil {
		return after, nil
	}
	opt := Options{Lost: CurrentOptions(s).Lost}
	before, plan := Migrations(s, opt), Migrations(after, opt)
	isNew := func(x Blocked) bool {
		return !slices.ContainsFunc(before.Blocked, func(o Blocked) bool { return o.Vol == x.Vol && o.Disk == x.Disk })
	}
	// A volume that cannot be rebuilt must not keep the other volumes of a lost disk degraded.
	lost := func(x Blocked) bool { d := after.Disk(x.Disk); return d != nil && after.Lost(d) && d.Leaving(after) }
	rebuilds := slices.ContainsFunc(plan.Moves, func(m Step) bool {
		from := Blocked{Disk: m.From}
		return its(from) && lost(from)
	})
	blocked := slices.DeleteFunc(plan.Blocked, func(x Blocked) bool { return rebuilds && its(x) && lost(x) })
	for _, is := range []func(Blocked) bool{its, isNew} {
		if i := slices.IndexFunc(blocked, is); i >= 0 {
			return nil, blockedError{&blocked[i]}
		}
	}
	return after, nil
}

// DryRunReplacement returns an error unless a disk that is about to be added could replace a
// working disk.
func DryRunReplacement(s *membership.State, add *membership.DiskAdd, c membership.DiskEvacuate) error {
	s, r := s.DryRun(add)
	if r.Err != nil {
		return r.Err
	}
	c.Replacement = r.Disk
	if err := checkReplacement(&c, s); err != nil { // first, because its errors are more specific
		return err
	}
	_, err := DryRun(s, &c)
	return err
}

// checkReplacement returns an error unless the replacement disk can take all shards of the old one.
func checkReplacement(c *membership.DiskEvacuate, s *membership.State) error {
	if s.Disk(c.Disk) == nil {
		return fmt.Errorf("disk %d: %w", c.Disk, membership.ErrNotFound)
	}
	replacement, instead := s.Disk(c.Replacement),
		fmt.Sprintf("to migrate some of the data to other disks: clade disk add PATH, then clade disk evacuate %d",
			c.Disk)
	if used, free := s.UsedMiB(c.Disk), uint64(max(s.Space().Disk(c.Replacement).FreeMiB, 0)); free < used {
		return fmt.Errorf("disk %d has shards of %d MiB, the new disk has space for %d MiB: %w; %s",
			c.Disk, used, free, membership.ErrNoSpace, instead)
	}
	if d := s.Disk(c.Disk); d.Node != replacement.Node {
		if err := s.CheckDomains(d.ID, replacement.Node); err != nil {
			return fmt.Errorf("the new disk cannot replace disk %d: %w; replace it on node %s, or %s",
				d.ID, err, s.NodeName(d.Node), instead)
		}
	}
	return nil
}

// blockedError says why migrations could not complete.
type blockedError struct{ *Blocked }

func (e blockedError) Error() string { return e.Why.String() }

func (e blockedError) Is(target error) bool {
	return e.NoSpace && errors.Is(target, membership.ErrNoSpace)
}

// accepts reports whether a command would take effect now.
func accepts(s *membership.State, b membership.Body) bool {
	_, r := s.DryRun(b)
	return r.OK()
}

// preferAddedParity turns a layout change that only raises the number of parity shards into added
// parity, which copies less. It does not if another layout change is in progress.
func preferAddedParity(c *membership.VolumeMove, v *membership.Volume) {
	l := v.Data.Layout
	if c.Parity == 0 && c.Layout.K == l.K && c.Layout.M > l.M && v.Choice.Layout.K == 0 && !v.ChangingLayout() {
		c.Parity, c.Layout = c.Layout.M, raid.Layout{}
	}
}
