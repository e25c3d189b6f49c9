package plan

import (
	"fmt"

	"clade/membership"
)

// Obstacle says why shards cannot migrate, and what an operator can do. The zero value is none.
type Obstacle struct {
	Cause, Remedy string
	Lacks         Lack

	before, after string // with LacksChosenDisks: the parts of Cause around the name of those disks
}

// Lack is what an Obstacle lacks. It is zero for other obstacles.
type Lack uint8

// The kinds of Lack.
const (
	LacksHardware    Lack = iota + 1 // the cluster needs another disk, node, machine or rack
	LacksChosenDisks                 // the disks that were chosen for the volume do not suffice
	LacksAbsentDisk                  // a disk that is unavailable would suffice
)

func (o Obstacle) exists() bool { return o.Cause != "" }

// String returns the cause with its remedy.
func (o Obstacle) String() string {
	if o.Remedy == "" {
		return o.Cause
	}
	return o.Cause + ": " + o.Remedy
}

func lacksSpace(format string, args ...any) Obstacle {
	return Obstacle{Cause: fmt.Sprintf(format, args...), Remedy: "add a disk first", Lacks: LacksHardware}
}

// lacksDomain is for a volume that needs another failure domain, of the kind unit.
func lacksDomain(v *membership.Volume, unit, format string, args ...any) Obstacle {
	return Obstacle{Cause: fmt.Sprintf(format, args...), Lacks: LacksHardware,
		Remedy: "add a " + unit + " first" + v.Domain.SpreadAdvice(v.Name)}
}

func lacksChosenDisks(before, after string) Obstacle {
	return Obstacle{Cause: before + "the chosen disks" + after, Remedy: "choose more disks", Lacks: LacksChosenDisks,
		before: before, after: after}
}

func tooFewChosenDisks(volume, needs string, provided int) Obstacle {
	return lacksChosenDisks(fmt.Sprintf("%s needs %s, but ", volume, needs), fmt.Sprintf(" provide %d", provided))
}

// inClass adapts the reason why shards find no space to a volume that is bound to a class.
func inClass(c *membership.Choice, o Obstacle) Obstacle {
	if !c.Class.Binds() || len(c.Pinned()) > 0 {
		return o
	}
	disks := fmt.Sprintf("the disks of class %s", c.Class.Name)
	switch o.Lacks {
	case LacksAbsentDisk:
		o.Remedy = fmt.Sprintf("bring it back, or add a disk of class %s first", c.Class.Name)
		return o
	case LacksChosenDisks:
		o.Cause = o.before + disks + o.after
	default:
		o.Cause += ", counting only " + disks
	}
	o.Lacks = LacksHardware
	o.Remedy = "add a disk of that class first, or choose another class (clade volume migrate --class)"
	return o
}
