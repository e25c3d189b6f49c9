package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/raid"
)

// Each disk has a class, and each volume is stored on the disks of one class. This file has the
// disks' side, and class_volume.go decides which disks a volume may use. Below capClasses all
// classes are empty, and restrict nothing. docs/dev/classes.md states the rules P1 to P9.

// DiskClass names a kind of disk. It is empty until the disk's node has detected it.
type DiskClass string

// The classes that Clade knows by name. Operators may define others.
const (
	ClassSSD DiskClass = "ssd"
	ClassHDD DiskClass = "hdd"
	ClassAny DiskClass = "any" // only for volumes: all disks are suitable
)

// Valid returns an error unless a disk may be given this class.
func (c DiskClass) Valid() error {
	switch {
	case !validName(string(c)):
		return fmt.Errorf("disk class %.80q: use letters, digits, '-', '_' and '.', at most %d: %w",
			c, MaxNameBytes, ErrInvalid)
	case strings.EqualFold(string(c), string(ClassAny)):
		return fmt.Errorf("disk class %q is reserved for volumes that may use all disks: %w", c, ErrInvalid)
	}
	return nil
}

// Specific reports whether c stands for some disks rather than for all.
func (c DiskClass) Specific() bool { return c != "" && c != ClassAny }

// Among returns an error unless a volume may be given this class in a cluster with these classes.
func (c DiskClass) Among(classes []DiskClass) error {
	if c == ClassAny || slices.Contains(classes, c) {
		return nil
	}
	var names []string
	for _, name := range classes {
		names = append(names, string(name))
	}
	return fmt.Errorf("disk class %.80q: %w; the classes are %s", c, ErrNotFound,
		strings.Join(append(names, string(ClassAny)), ", "))
}

// Detection is the class that a node has found for a device. The zero value means unknown.
type Detection struct {
	Class   DiskClass `json:"class"`             // ClassSSD or ClassHDD
	Guessed bool      `json:"guessed,omitempty"` // the device does not reveal what it is made of
}

func (d Detection) valid() error {
	if d != (Detection{}) && d.Class != ClassSSD && d.Class != ClassHDD {
		return fmt.Errorf("detected class %.80q: %w", d.Class, ErrInvalid)
	}
	return nil
}

// At returns the part of d that may be proposed at a feature level.
func (d Detection) At(level int) Detection {
	if !capClasses.At(level) {
		return Detection{}
	}
	return d
}

// Classes answers questions about the classes of a State's disks.
type Classes []Disk

// Names returns the classes that exist, sorted.
func (l Classes) Names() (names []DiskClass) {
	for i := range l {
		if class := l[i].Class; class != "" && !slices.Contains(names, class) {
			names = append(names, class)
		}
	}
	slices.Sort(names)
	return names
}

// Disks returns the disks of a class.
func (l Classes) Disks(class DiskClass) (out raid.DiskSet) {
	for i := range l {
		if l[i].Class == class {
			out = append(out, l[i].ID)
		}
	}
	return out
}

// common returns the class that the given disks share, or else ClassAny. It returns "" while that
// depends on a disk whose class is not known yet.
func (l Classes) common(disks raid.DiskSet) (class DiskClass) {
	unknown := false
	for _, id := range disks {
		switch d := (&State{Disks: l}).Disk(id); {
		case d == nil || d.Class == "":
			unknown = true
		case class != "" && d.Class != class:
			return ClassAny
		default:
			class = d.Class
		}
	}
	if unknown {
		return ""
	}
	return class
}

// changed updates the volumes after disks have got a class, or have come or gone. It starts no
// migration (P7).
func (l Classes) changed(s *State) {
	if !s.Has(capClasses) {
		return
	}
	names := l.Names()
	for _, v := range s.Volumes {
		c := v.Choice
		c.settle(l, names, v)
		if c.ToClass {
			c.Disks = l.Disks(c.Class.Name)
		}
		if c.Class != v.Choice.Class || !slices.Equal(c.Disks, v.Choice.Disks) {
			w := *v
			w.Choice = c
			s.putVolume(&w)
		}
	}
}

// checkClass returns what is wrong with the class of a new disk.
func (c *DiskAdd) checkClass(s *State) error {
	if c.needs() == capBase {
		return nil
	}
	if err := cmp.Or(FitsLevel(c, s.FeatureLevel), c.Detected.valid()); err != nil || c.Class == "" {
		return err
	}
	return c.Class.Valid()
}

func (c *DiskAdd) needs() Capability {
	if c.Class != "" || c.Detected != (Detection{}) {
		return capClasses
	}
	return capBase
}

// detected gives a disk from before capClasses its class. After that, only an operator changes the
// class, whatever the kernel reports (P1).
func (d *Disk) detected(s *State) {
	found := d.Hardware.Detected.Class
	if found == "" || d.Class != "" {
		return
	}
	d.Class = found
	if len(Classes(s.Disks).Names()) > 1 {
		s.Moving.holdRebalancing()
	}
	Classes(s.Disks).changed(s)
}

// keepsOwnClass reports whether a replacement is known to be another kind of drive than the old
// disk (P9): an operator has named its class, or its node has detected a different one.
func (d *Disk) keepsOwnClass(s *State, old Disk) bool {
	found := d.Hardware.Detected
	differs := !found.Guessed && found.Class != old.Hardware.Detected.Class
	return s.Has(capOwnClass) && d.Class != "" && (d.Class != found.Class || differs)
}

// lendSpace marks the shards that a replacement of another class has taken over as borrowed, so
// that they return to their class when it can take them (P9).
func (d *Disk) lendSpace(s *State, old Disk) {
	for _, v := range s.Volumes {
		if v.Uses(d.ID) && v.Choice.Suits(&old) == Suitable && v.Choice.Suits(d) < Suitable {
			w := *v
			w.Choice.Borrowed = v.Choice.Borrowed.With(d.ID)
			s.putVolume(&w)
		}
	}
}

// inheritClass gives a replacement the class of the old disk (P9), and remembers if it seems to be
// another kind of drive. A class that an operator has defined says nothing about the kind, so the
// two drives are compared instead.
func (d *Disk) inheritClass(old Disk) {
	own := d.Class
	if old.Class == "" || own == old.Class {
		return
	}
	d.Class, d.Unlike = old.Class, own
	if old.Class != ClassSSD && old.Class != ClassHDD && own == old.Hardware.Detected.Class && old.Unlike == "" {
		d.Unlike = ""
	}
}

// DiskSetClass changes the class of disks. It moves no data (P7).
type DiskSetClass struct {
	Disks raid.DiskSet `json:"disks"`
	Class DiskClass    `json:"class"`
}

// CommandType returns the tag on the wire.
func (*DiskSetClass) CommandType() string { return "disk_class" }

func (*DiskSetClass) needs() Capability { return capClasses }

// Text is the command line.
func (c *DiskSetClass) Text(*State) string {
	var ids []string
	for _, id := range c.Disks {
		ids = append(ids, fmt.Sprint(id))
	}
	return fmt.Sprintf("disk set %s --class %.80q", strings.Join(ids, ","), c.Class)
}

func (c *DiskSetClass) apply(s *State, _ Header) Result {
	if err := cmp.Or(FitsLevel(c, s.FeatureLevel), c.Class.Valid()); err != nil {
		return Result{Err: err}
	}
	var relabelled raid.DiskSet
	for _, id := range c.Disks {
		d := s.Disk(id)
		if d == nil {
			return void("disk %d: %w", id, ErrNotFound)
		}
		if d.Class != c.Class {
			relabelled = relabelled.With(id)
		}
	}
	for _, id := range c.Disks {
		d := s.Disk(id)
		d.Class, d.Unlike = c.Class, ""
	}
	if len(relabelled) == 0 {
		return Result{}
	}
	for _, v := range s.Volumes {
		w := *v
		w.Choice.Borrowed = normalise(v.Choice.Borrowed.Minus(relabelled))
		if !slices.Equal(w.Choice.Borrowed, v.Choice.Borrowed) {
			s.putVolume(&w)
		}
	}
	if len(s.Volumes) > 0 {
		s.Moving.holdRebalancing()
	}
	Classes(s.Disks).changed(s)
	return Result{}
}

// holdRebalancing keeps a change of classes from starting a rebalancing: disks that were in balance
// with their previous class may not be with the new one.
func (m *Moving) holdRebalancing() { m.Held = m.Rebalance }

// Rebalances reports whether automatic rebalancing is on, and not held.
func (m *Moving) Rebalances() bool { return m.Rebalance && !m.Held }
