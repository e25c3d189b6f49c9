package mapped

import (
	"errors"
	"reflect"
	"testing"

	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// pinRig is volume 1 with one snapshot. The next volume will have id 2.
type pinRig struct {
	*pins
	t        *testing.T
	snapshot blockmap.Snapshot
}

func newPinRig(t *testing.T) *pinRig {
	conf := &membership.Volume{Data: &raid.Volume{ID: 1}}
	state := &membership.State{FeatureLevel: membership.MinServingLevel, NextVolume: 2,
		Volumes: []*membership.Volume{conf}}
	node := NewNode(Config{Known: &Known{State: state, NextVolume: 2}, Wants: &Wants{}})
	v := new(node.NewVolume(conf, nil))
	v.Map = &Map{v: v, Blocks: blockmap.New(blockmap.Config{Parts: []uint64{1 << 14}, K: 2, UnitBlocks: 16}),
		pins: pins{node: node, v: v}, Member: Member{node: node, v: v}}
	return &pinRig{&v.Map.pins, t, blockmap.Snapshot{Name: "base", ID: [16]byte{7}}}
}

// useVolumeID applies a command that takes the next id, for a clone if origin is not nil.
func (r *pinRig) useVolumeID(origin *membership.Origin) {
	k := r.node.Known
	if origin != nil {
		clone := &membership.Volume{Name: "vm", Data: &raid.Volume{ID: k.NextVolume}, Origin: origin}
		k.State.Volumes = append(k.State.Volumes, clone)
	}
	k.NextVolume++
	k.State.NextVolume++
}

func (r *pinRig) expectPinned(when string, want bool) {
	r.t.Helper()
	r.step()
	if err := r.v.Map.Blocks.Snapshots.Pin(&r.snapshot); (err != nil) != want {
		r.t.Errorf("%s: deleting the snapshot: %v", when, err)
	}
}

func TestASnapshotIsPinnedWhileItIsExported(t *testing.T) {
	r := newPinRig(t)
	r.v.Conf.Exports = []membership.Export{{Snapshot: r.snapshot.ID}}
	r.expectPinned("exported", true)
	r.v.Conf.Exports[0].Snapshot = [16]byte{8}
	r.expectPinned("another snapshot is exported", false)
}

func TestASnapshotIsPinnedUntilItsCloneIsIndependent(t *testing.T) {
	r := newPinRig(t)
	r.expectPinned("without a clone", false)
	origin := &membership.Origin{Parent: 1, Snapshot: r.snapshot.ID}
	r.useVolumeID(origin)
	r.expectPinned("cloned", true)
	if err := r.refusal(&r.snapshot); !errors.Is(err, membership.ErrInUse) {
		t.Errorf("an operator is told: %v", err)
	}
	origin.State = membership.Independent
	r.expectPinned("flattened", false)
	if err := r.refusal(&r.snapshot); err != nil {
		t.Errorf("after the flatten: %v", err)
	}
}

// Raft may commit the clone after any delay, so only the use of its id ends the pin.
func TestASnapshotIsPinnedWhileAProposedCloneCanApply(t *testing.T) {
	r := newPinRig(t)
	for range 2 {
		r.propose(&snapshotCall{node: r.node, v: r.v, m: r.v.Map}, r.snapshot.ID, &membership.Clone{}, func() {})
	}
	r.expectPinned("proposed", true)
	if commands := r.node.Wants.Commands; len(commands) != 1 {
		t.Fatalf("%d commands compete for one id", len(commands))
	}

	r.node.Tick(3600 * second)
	r.expectPinned("an hour later", true)
	if err := r.refusal(&r.snapshot); !errors.Is(err, blockmap.ErrBusy) {
		t.Errorf("an operator is told: %v", err)
	}
	commands := r.node.Wants.Commands
	if skip, ok := commands[len(commands)-1].(*membership.SkipVolumeID); !ok || skip.ID != 2 {
		t.Errorf("the id is not skipped: %+v", commands)
	}
	r.useVolumeID(nil)
	r.expectPinned("the id is skipped", false)
}

func TestOnlyExportsWithoutASnapshotAreWithdrawn(t *testing.T) {
	r := newPinRig(t)
	r.v.Map.upkeep.have.Snapshots = []blockmap.Snapshot{r.snapshot}
	r.v.Conf.Exports = []membership.Export{{ID: 2, Snapshot: r.snapshot.ID}, {ID: 3, Snapshot: [16]byte{8}}}
	r.v.withdrawOrphanedExports()
	want := []membership.Body{&membership.UnexportSnapshot{Vol: 1, ID: 3}}
	if got := r.node.Wants.Commands; !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}
