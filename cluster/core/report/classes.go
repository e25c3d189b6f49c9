package report

import (
	"fmt"
	"slices"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// Classes answers questions about the classes of a status's disks.
type Classes []DiskStatus

// Names returns the classes that exist, sorted.
func (l Classes) Names() (names []membership.DiskClass) {
	for i := range l {
		if class := l[i].Class; class != "" && !slices.Contains(names, class) {
			names = append(names, class)
		}
	}
	slices.Sort(names)
	return names
}

// Disks returns the disks of a class. It is empty for the class any.
func (l Classes) Disks(class membership.DiskClass) (out raid.DiskSet) {
	for i := range l {
		if class != "" && l[i].Class == class {
			out = append(out, l[i].ID)
		}
	}
	return out
}

// Matter reports whether classes are worth showing: there are several, or an operator has named
// the only one.
func (l Classes) Matter() bool {
	names := l.Names()
	return len(names) > 1 || (len(names) == 1 && names[0] != membership.ClassSSD && names[0] != membership.ClassHDD)
}

// ClassCapacity is the space of the disks of one class. A volume with shards in several classes
// counts in each with its share.
type ClassCapacity struct {
	Class membership.DiskClass `json:"class"`
	Capacity
}

// ClassCapacities lists the capacity of each class, sorted by name.
type ClassCapacities []ClassCapacity

// Of returns the capacity of a class. That of the cluster stands for its only class, and for any.
func (l ClassCapacities) Of(class membership.DiskClass, cluster *Capacity) *Capacity {
	for i := range l {
		if l[i].Class == class {
			return &l[i].Capacity
		}
	}
	return cluster
}

// addClassCapacities divides the capacity by class, if there are several (P6).
func (w *View) addClassCapacities(out *Status) {
	names := Classes(out.Disks).Names()
	if len(names) < 2 {
		return
	}
	for _, class := range names {
		out.Classes = append(out.Classes, ClassCapacity{class, w.classCapacity(out, class)})
	}
}

func (w *View) classCapacity(out *Status, class membership.DiskClass) (c Capacity) {
	disks := Classes(out.Disks).Disks(class)
	typical := *w.State
	typical.Volumes = nil
	present, taken := map[string]bool{}, uint64(0)
	for i, v := range w.State.Volumes {
		x, share := &out.Volumes[i], shareOn(v, disks)
		part := func(bytes uint64) uint64 { return uint64(float64(bytes) * share) }
		c.AllocatedBytes += part(x.AllocatedBytes)
		c.WrittenBytes += part(x.WrittenBytes)
		c.TrashBytes += part(x.trashBytes())
		taken += part(x.DisksBytes)
		present[x.Address] = share > 0
		if x.Class == class {
			c.ProvisionedBytes, typical.Volumes = c.ProvisionedBytes+x.SizeBytes, append(typical.Volumes, v)
		} else if !x.Class.Specific() {
			c.ProvisionedBytes += part(x.SizeBytes)
		}
	}
	ofClass := slices.DeleteFunc(slices.Clone(out.Disks), func(d DiskStatus) bool { return d.Class != class })
	usable := c.addDisks(ofClass)
	layout, domain := typicalLayout(&typical, usable)
	c.addFree(layout, freeMiB(w.State, usable, layout, domain)<<20, taken)
	c.tooFewDomains = domain.Kind().Count(w.State.Space().Only(usable)) < layout.Width()
	c.Holders = slices.DeleteFunc(slices.Clone(out.Capacity.Holders), func(h Holder) bool { return !present[h.Volume] })
	return c
}

// shareOn returns the part of a volume's shards that is on some disks, from 0 to 1.
func shareOn(v *membership.Volume, disks raid.DiskSet) float64 {
	var there, all uint64
	for _, m := range v.Data.Members {
		mib := v.UsedMiB(m.Disk)
		all += mib
		if disks.Has(m.Disk) {
			there += mib
		}
	}
	return float64(there) / float64(max(all, 1))
}

// classNotices names the replacements that seem to be another kind of drive (P9), and the volumes
// with shards outside their class (P5, P7).
func (w *View) classNotices(out *Status) {
	for i := range out.Disks {
		if d := &out.Disks[i]; d.UnlikeClass != "" {
			what, do := UnlikeText(d.ID, d)
			out.choice(DiskKey(d.ID)+"-class", do, "%s", what)
		}
	}
	// One relabelled disk may concern every volume, so volumes with the same remedy share a note.
	type remedy struct {
		class   membership.DiskClass
		returns bool
	}
	var remedies []remedy
	volumes := map[remedy][]*VolumeStatus{}
	for i, v := range w.State.Volumes {
		if x := &out.Volumes[i]; len(x.OutsideClass) > 0 && !v.Choice.Moves {
			r := remedy{x.Class, x.OutsideClass.SubsetOf(v.Choice.Borrowed)}
			if volumes[r] = append(volumes[r], x); len(volumes[r]) == 1 {
				remedies = append(remedies, r)
			}
		}
	}
	for _, r := range remedies {
		first, others := volumes[r][0], volumes[r][1:]
		what := OutsideText(first)
		if len(others) > 0 {
			what += "; likewise " + addresses(others)
		}
		out.notice(volumeKey(first.ID)+"-class", outsideAdvice(w.State, first, r.returns), "%s", what)
	}
}

// outsideAdvice says how the shards of a volume get back into its class. returns says that the
// class could not take them.
func outsideAdvice(s *membership.State, v *VolumeStatus, returns bool) string {
	migrate := func(class membership.DiskClass) string {
		return refusal.Command("volume", "migrate", v.Address, "--class", string(class))
	}
	do := "to move them: " + migrate(v.Class)
	disks := membership.Classes(s.Disks).Disks(v.Class)
	width := s.Volume(v.ID).Data.Layout.Width()
	switch domains := v.Domain.Kind().Count(s.Space().Only(disks)); {
	case len(disks) == 0:
		other := membership.DiskClass("CLASS")
		if d := s.Disk(v.OutsideClass[0]); d != nil && d.Class != "" {
			other = d.Class
		}
		do = fmt.Sprintf("no disk has the class %s any more, so choose another: %s", v.Class, migrate(other))
	case returns:
		do = fmt.Sprintf("they return automatically when the class can take them: add a disk of class %s, "+
			"or free space there", v.Class)
	case domains < width:
		do = fmt.Sprintf("%s needs disks on %d %ss, but class %s provides %d: correct the classes with "+
			"clade disk set, or add a disk of that class and then, %s",
			v.Address, width, v.Domain, v.Class, domains, do)
	}
	return do + ". To accept other classes: " + migrate(membership.ClassAny)
}

// leavesClass reports whether a step puts a shard outside the volume's class that is not outside
// already.
func leavesClass(s *membership.State, v *membership.Volume, step plan.Step) bool {
	outside := func(id raid.DiskID) bool {
		d := s.Disk(id)
		return d != nil && v.Choice.Suits(d) < membership.Suitable
	}
	return outside(step.To) && !outside(step.From)
}

// OutsideText says that a volume has shards outside its class.
func OutsideText(v *VolumeStatus) string {
	return fmt.Sprintf("volume %s (%s) has shards outside its class %s, on %s", v.Address, v.Name, v.Class,
		v.OutsideClass.Text())
}

// UnlikeText says that a replacement seems to be of another class than it has, and what to do.
func UnlikeText(id raid.DiskID, c *DiskStatus) (what, do string) {
	set := func(class membership.DiskClass) string {
		return refusal.Command("disk", "set", id, "--class", string(class))
	}
	what = fmt.Sprintf("disk %d took the class %s from the disk that it replaced, but seems to be of class %s",
		id, c.Class, c.UnlikeClass)
	if c.ClassGuessed && c.UnlikeClass == c.DetectedClass {
		what += " (a guess)"
	}
	return what, fmt.Sprintf(
		"if it is slower, it slows down every volume on it; then replace it, or: %s. To keep its class: %s",
		set(c.UnlikeClass), set(c.Class))
}
