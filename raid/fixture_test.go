package raid

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

// expect compares the printed forms, so that an empty set equals nil.
func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// newVolume returns a k+m volume that is active in epoch 5. It has an extent of six regions on each
// set of disks. All earlier epochs have ended at batch 10.
func newVolume(k, m int, extents ...DiskSet) *Volume {
	v := &Volume{Layout: Layout{K: k, M: m, UnitBytes: 4 * BlockBytes}, Size: uint64(6*k*len(extents)) << 20,
		Epoch: 5, Ver: 7, Active: true, LastActive: 5, Hist: []HistRange{{1, 4, 10}}}
	for _, disks := range extents {
		v.Extents = append(v.Extents, extentOn(disks))
	}
	for _, d := range NewDiskSet(slices.Concat(extents...)...) {
		v.Members = append(v.Members, Member{Disk: d, InSync: true, Since: 5})
	}
	return v
}

func extentOn(disks DiskSet) Extent {
	x := Extent{Regions: 6}
	for _, d := range disks {
		x.Shards = append(x.Shards, Placement{Disk: d, Gen: 1})
	}
	return x
}

// twoPlusOne returns a 2+1 volume with two extents on disks 1 to 3.
func twoPlusOne() *Volume { return newVolume(2, 1, DiskSet{1, 2, 3}, DiskSet{1, 2, 3}) }

// A step is an action of an owner, an operator or the control plane.
type step func(*Volume) (*Volume, error)

type steps []step

// on returns the volume after all steps, which must succeed.
func (list steps) on(t *testing.T, v *Volume) *Volume {
	t.Helper()
	for i, step := range list {
		var err error
		if v, err = step(v); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
	return v
}

// outcomes are named sequences of steps, each with the error of its last step.
type outcomes map[string]struct {
	steps steps
	want  error
}

func (cases outcomes) check(t *testing.T, v *Volume) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			last := len(c.steps) - 1
			if _, err := c.steps[last](c.steps[:last].on(t, v)); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func edit(change func(*Volume)) step {
	return func(v *Volume) (*Volume, error) {
		n := v.Clone()
		change(n)
		return n, nil
	}
}

// propose applies a command of the current owner.
func propose(c VolumeCommand) step {
	return func(v *Volume) (*Volume, error) {
		c.Epoch, c.Ver = v.Epoch, v.Ver
		return v.Apply(c)
	}
}

func drop(d DiskID, s Seq) step { return propose(VolumeCommand{Kind: CmdStale, Disk: d, S: s}) }
func damage(d DiskID) step      { return propose(VolumeCommand{Kind: CmdDamaged, Disk: d}) }
func resync(d DiskID) step      { return propose(VolumeCommand{Kind: CmdInSync, Disk: d}) }

// activate continues with some disks. Their commit point is 20, and their last batch is 22.
func activate(disks ...DiskID) step {
	return propose(VolumeCommand{Kind: CmdActivate, F: disks, C0: 20, End: 22})
}

func force(oldData bool, gone ...DiskID) step {
	return func(v *Volume) (*Volume, error) { return v.Force(gone, oldData) }
}

var (
	takeOver     = edit(func(v *Volume) { v.Epoch, v.Active = v.NextEpoch(0), false })
	becomeUnsure = propose(VolumeCommand{Kind: CmdUnsure})
	acceptLoss   = edit(func(v *Volume) { v.Forced = true })
	findFork     = edit(func(v *Volume) { v.Fork = Fork{Disk: 3, Epoch: 4, Commit: 12} })
)
