package membership

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"clade/raid"
)

// VolumeClass is the class of disks on which a volume is stored.
type VolumeClass struct {
	// Name is empty until it is known: for a volume from before capClasses, until all of its disks
	// have a class.
	Name DiskClass `json:"name"`
	// Named says that an operator has named the class, which then binds the volume. A class that
	// Clade has chosen is a preference, and is never the reason for a refusal.
	Named bool `json:"named,omitempty"`
}

// NamedClass returns the class that an operator has named, or the zero value for an empty name.
func NamedClass(name string) VolumeClass {
	return VolumeClass{Name: DiskClass(name), Named: name != ""}
}

// Binds reports whether the volume must do without the disks of other classes.
func (c VolumeClass) Binds() bool { return c.Named && c.Name.Specific() }

// check returns why a volume cannot get this class, together with disks that an operator has
// chosen.
func (c VolumeClass) check(s *State, chosen raid.DiskSet) error {
	if !c.Named && !c.Name.Specific() {
		return nil
	}
	if !c.Named { // it may no longer exist, and is replaced then
		return c.Name.Valid()
	}
	return cmp.Or(c.Name.Among(Classes(s.Disks).Names()), c.checkDisks(s, chosen))
}

// checkDisks returns an error if an operator has chosen a disk that the class rules out.
func (c VolumeClass) checkDisks(s *State, chosen raid.DiskSet) error {
	for _, id := range chosen {
		if d := s.Disk(id); d != nil && (&Choice{Class: c}).Suits(d) == Forbidden {
			return fmt.Errorf("disk %d is not of the volume's class %s; choose other disks, or the class any: %w",
				id, c.Name, ErrInvalid)
		}
	}
	return nil
}

// Suitability says whether a volume may use a disk. Higher is better.
type Suitability uint8

// The degrees of suitability.
const (
	Forbidden Suitability = iota // except to restore redundancy: see MayMigrate
	Fallback                     // only if the suitable disks are not enough
	Suitable
)

// Suits decides whether a volume may use a disk. Every operation that places shards asks it (P4).
func (c *Choice) Suits(d *Disk) Suitability {
	switch {
	case !c.Class.Name.Specific() || d.Class == c.Class.Name:
		return Suitable
	case c.Class.Named:
		return Forbidden
	case c.Disks.Has(d.ID): // an operator's choice counts for more than Clade's
		return Suitable
	}
	return Fallback
}

// Within returns those of the given disks that suit the volume at least as well as least.
func (c *Choice) Within(s *State, disks raid.DiskSet, least Suitability) raid.DiskSet {
	if !c.Class.Name.Specific() {
		return disks
	}
	return slices.DeleteFunc(slices.Clone(disks), func(id raid.DiskID) bool {
		d := s.Disk(id)
		return d == nil || c.Suits(d) < least
	})
}

// Tiers returns the subsets of the given disks that a placement tries in turn: the suitable ones,
// and then, if that makes a difference, those together with the fallback.
func (c *Choice) Tiers(s *State, disks raid.DiskSet) []raid.DiskSet {
	suitable, allowed := c.Within(s, disks, Suitable), c.Within(s, disks, Fallback)
	if len(suitable) == len(allowed) {
		return []raid.DiskSet{suitable}
	}
	return []raid.DiskSet{suitable, allowed}
}

// MayMigrate reports whether a shard may go from one disk to another if no better one can take it.
// Redundancy comes first, so the shard of a lost or detached disk may go anywhere (P5). So may a
// shard that is outside its class already. A disk's replacement takes its shards in any case (P9).
func (c *Choice) MayMigrate(s *State, from, to *Disk) bool {
	replaces := from != nil && from.Replacement == to.ID && s.Has(capOwnClass)
	if c.Suits(to) > Forbidden || replaces {
		return true
	}
	if from == nil {
		return false
	}
	rebuilds := s.Lost(from) || from.State == DiskDetached
	return rebuilds || c.Suits(from) < Suitable
}

// Outside returns the disks outside the volume's class that hold its shards.
func (c *Choice) Outside(s *State, v *Volume) raid.DiskSet {
	if !c.Class.Name.Specific() {
		return nil
	}
	disks := v.Data.Disks()
	if v.Growth != nil {
		disks = disks.Union(v.Growth.Disks)
	}
	return disks.Minus(c.Within(s, disks, Suitable))
}

// borrow records that new shards of v are about to go to the given disks, so that those outside the
// class return later. A disk that v uses already is outside because it was relabelled, and its
// shards stay (P7).
func (c *Choice) borrow(s *State, v *Volume, disks raid.DiskSet) {
	outside := disks.Minus(c.Within(s, disks, Suitable))
	outside = slices.DeleteFunc(slices.Clone(outside), v.Uses)
	if len(outside) > 0 {
		unused := func(id raid.DiskID) bool { return !v.Uses(id) }
		c.Borrowed = outside.Union(slices.DeleteFunc(slices.Clone(c.Borrowed), unused))
	}
}

// settle derives the class from the disks that v is on, if it has none yet, or if the one that
// Clade chose no longer exists.
func (c *Choice) settle(all Classes, names []DiskClass, v *Volume) {
	if name := c.Class.Name; c.Class.Named || name == ClassAny || slices.Contains(names, name) {
		return
	}
	disks := v.Data.Disks()
	if c.Moves {
		disks = c.Disks
	}
	c.Class.Name = all.common(disks)
}

// chooseInClass is chooseFrom for the first tier of the allowed disks that is enough.
func (a *allocation) chooseInClass(s *State, c *Choice, allowed raid.DiskSet) {
	tiers := c.Tiers(s, allowed)
	for i, disks := range tiers {
		a.chooseFrom(s, disks)
		if i == len(tiers)-1 || a.possible(s) {
			return
		}
	}
}

// classAdvice completes the error of a placement that a named class has restricted (P2). It names
// the other classes, and how much each could take.
func (a allocation) classAdvice(s *State, class VolumeClass, err error) string {
	if !class.Binds() || !errors.Is(err, ErrNoSpace) {
		return ""
	}
	var others []string
	space := s.Space().Only(s.Eligible(BlocksExtents))
	for _, name := range Classes(s.Disks).Names() {
		if name != class.Name {
			mib := space.Only(Classes(s.Disks).Disks(name)).UsableMiB(a.layout, a.domain)
			others = append(others, fmt.Sprintf("%s (%s free with this layout)", name, humanize.IBytes(mib<<20)))
		}
	}
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf("; only the disks of class %s count, and the other classes are %s",
		class.Name, strings.Join(others, ", "))
}

// choice returns the Choice of the new volume, as far as it is known before the placement.
func (c *Create) choice() *Choice { return &Choice{Class: c.Class} }

// offered returns the disks that count for the defaults of the new volume; empty means all.
func (c *Create) offered(s *State) raid.DiskSet {
	if len(c.Disks) == 0 && c.Class.Binds() {
		return Classes(s.Disks).Disks(c.Class.Name)
	}
	return c.Disks
}

// Inherit gives a clone, a copy or a replica the class of its source (P3), unless an operator has
// named a class or disks. Nobody has named it for the new volume, so it is a preference.
func (c *Create) Inherit(class DiskClass) {
	if c.Class.Name == "" && len(c.Chosen) == 0 {
		c.Class.Name = class
	}
}

// chooseClass gives the new volume a class unless it has one that exists (P2). Only a class that
// can hold the cluster's default layout is a candidate, so that one wrongly detected disk does not
// weaken the volume.
func (c *Create) chooseClass(s *State) {
	all := Classes(s.Disks)
	names := Classes(s.Disks).Names()
	if c.Class.Named || (len(names) > 0 && c.Class.Name.Among(names) == nil) {
		return
	}
	c.Class.Name = ""
	if len(names) == 0 {
		return
	}
	if s.Defaults.Class.Among(names) == nil {
		c.Class.Name = s.Defaults.Class
		return
	}
	space := s.Space().Only(s.Eligible(DiskEvacuating | NodeRetiring | NodeNeedsRack))
	mostMiB := uint64(0)
	layout, domain := space.Defaults(s)
	toleratesRack := func(disks Space) bool {
		return Racks(s.Nodes).Named() && disks.LeastPerRack(domain, layout.Width()) <= layout.M
	}
	for _, name := range names {
		disks := space.Only(all.Disks(name))
		weakens := domain.Kind().Count(disks) < layout.Width() || (toleratesRack(space) && !toleratesRack(disks))
		if weakens {
			continue
		}
		mib := disks.UsableMiB(layout, domain)
		better := cmp.Or(all.preference(name)-all.preference(c.Class.Name), cmp.Compare(mib, mostMiB)) > 0
		if c.Class.Name == "" || better {
			c.Class.Name, mostMiB = name, mib
		}
	}
	if c.Class.Name == "" && len(all.Disks("")) == 0 { // otherwise the disks that it gets will decide
		c.Class.Name = ClassAny
	}
}

// classify completes the Choice of a volume that has just been placed.
func (c *Create) classify(s *State, v *Volume) {
	if !s.Has(capClasses) {
		return
	}
	v.Choice.Class = c.Class
	v.Choice.settle(s.Disks, Classes(s.Disks).Names(), v)
	v.Choice.borrow(s, &Volume{Data: &raid.Volume{}}, v.Data.Disks())
}

// checkClass returns what is wrong with the class that the volume would have after the request.
func (c *VolumeMove) checkClass(s *State, v *Volume) error {
	if c.Class == "" {
		return v.Choice.Class.checkDisks(s, c.Disks)
	}
	return cmp.Or(FitsLevel(c, s.FeatureLevel), NamedClass(string(c.Class)).check(s, c.Disks))
}

// reclassify gives w, whose Choice was old before the request, the class that the request implies.
// A migration to a class is one to all disks of that class.
func (c *VolumeMove) reclassify(s *State, w *Volume, old *Choice) {
	x := &w.Choice
	x.Class, x.Borrowed = old.Class, old.Borrowed
	switch {
	case !s.Has(capClasses):
		return
	case c.Undo && old.Moves:
		x.Class = old.Former
		if old.ToClass {
			x.Disks = nil
		}
		x.settle(s.Disks, Classes(s.Disks).Names(), w)
		return
	case c.Undo || c.Add || (c.Class == "" && len(c.Disks) == 0):
		return
	case !old.Moves:
		x.Former = old.Class
	}
	x.ToClass, x.Borrowed = false, nil
	switch {
	case c.Class != "":
		x.Class = NamedClass(string(c.Class))
	case !x.Class.Named:
		x.Class.Name = Classes(s.Disks).common(x.Disks)
	}
	switch {
	case len(c.Disks) > 0:
	case c.Class == ClassAny:
		x.Disks, x.Moves, x.MiB, x.Former = nil, false, 0, VolumeClass{}
	default:
		x.Disks, x.Moves, x.ToClass = Classes(s.Disks).Disks(c.Class), true, true
		if !old.ToClass || old.Class != x.Class {
			x.MiB = w.OutsideMiB()
		}
	}
}

// Pinned returns the disks that an operator has chosen by their numbers.
func (c *Choice) Pinned() raid.DiskSet {
	if c.ToClass {
		return nil
	}
	return c.Disks
}

// inClassFirst narrows the sets of disks that may get a part of a pool, the best first, to the
// class. It then appends the last set with the volume's own disks outside the class, and the
// fallback.
func (c *Choice) inClassFirst(s *State, choices []raid.DiskSet, own raid.DiskSet) (out []raid.DiskSet) {
	last := choices[len(choices)-1]
	suitable := c.Within(s, last, Suitable)
	if len(suitable) == len(last) {
		return choices
	}
	for _, disks := range choices {
		out = append(out, c.Within(s, disks, Suitable))
	}
	out = append(out, suitable.Union(own))
	if c.Class.Named {
		return out
	}
	return append(out, choices...)
}

// borrows returns the destinations of a migration that count as borrowed if they are outside the
// class. A shard that was outside only because its disk was relabelled does not have to return.
func (c *Move) borrows(s *State, v *Volume, planned *Migration) (disks raid.DiskSet) {
	for _, t := range planned.Shards {
		from := s.Disk(v.SourceDisk(t))
		if from == nil || v.Choice.Suits(from) == Suitable || v.Choice.Borrowed.Has(from.ID) {
			disks = disks.With(t.Disk)
		}
	}
	return disks
}

// Competes reports whether the volume with this Choice could use space that another one occupies.
func (c *Choice) Competes(s *State, other *Volume) bool {
	return !c.Class.Binds() || c.Class.Name == other.Choice.Class.Name ||
		len(c.Within(s, other.Data.Disks(), Suitable)) > 0
}
