package membership

import (
	"cmp"
	"fmt"
	"slices"
)

// VolumeDefaults are the cluster's settings for volumes, mostly for new ones.
type VolumeDefaults struct {
	Closed bool      // they admit no host unless they say so; feature level 11
	Class  DiskClass // empty: Clade chooses; feature level 12

	Strictness // feature level 13

	ManualDefragment bool // see SetAutoDefragment; feature level 13
	AwaitedNodes     int  // see AwaitNodes; feature level 14

	TrashSeconds int64 // see SetTrashPeriod; feature level 16
}

// SetDefaultClass sets the class that new volumes prefer, unless they name or inherit one. Existing
// volumes do not change.
type SetDefaultClass struct {
	Class DiskClass `json:"class"` // empty: Clade chooses
}

// CommandType returns the tag on the wire.
func (*SetDefaultClass) CommandType() string { return "set_default_class" }

func (*SetDefaultClass) needs() Capability { return capDefaultClass }

// Text is the command line.
func (c *SetDefaultClass) Text(*State) string {
	return fmt.Sprintf("volume default-class %.80q", cmp.Or(c.Class, "auto"))
}

func (c *SetDefaultClass) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if err := cmp.Or(c.Class, ClassAny).Among(Classes(s.Disks).Names()); err != nil {
		return Result{Err: err}
	}
	s.Defaults.Class = c.Class
	return Result{}
}

// preference ranks a class for volumes that name none: ssd, then other flash, then hard disks.
func (l Classes) preference(class DiskClass) int {
	rotates := func(d Disk) bool { return d.Class == class && d.Hardware.Detected.Class == ClassHDD }
	switch {
	case class == ClassSSD:
		return 3
	case class == "nvme":
		return 2
	case class != ClassHDD && !slices.ContainsFunc(l, rotates):
		return 1
	}
	return 0
}
