package membership

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"clade/raid"
)

func cloneCmd(s *State, parent raid.VolumeID, slot Slot) *Clone {
	p := s.Volume(parent)
	return &Clone{Epoch: p.Data.Epoch, ID: s.NextVolume,
		Volume: Create{Slot: slot, Name: fmt.Sprint("c", slot)}.WithDefaults(p, 1<<30),
		Origin: Origin{Parent: parent, Snapshot: UUID{1}, Name: "monday", SizeBytes: 1 << 30, State: Linked}}
}

// clone creates a clone, and gives it to node 1.
func (m *machine) clone(parent raid.VolumeID, slot Slot) raid.VolumeID {
	m.t.Helper()
	id := m.must(1, cloneCmd(m.s, parent, slot)).Volume
	m.must(1, &Takeover{Vol: id, Next: 1, Node: 1, Term: 1})
	return id
}

func TestOnlyTheParentsOwnerCreatesAClone(t *testing.T) {
	if m := servedAt(t, levelMoves); !errors.Is(m.apply(1, cloneCmd(m.s, 1, 8)).Err, ErrFeature) {
		t.Error("a clone is created before the upgrade is finished")
	}
	m := servedAt(t, int(capClones))
	for what, change := range map[string]func(*Clone){
		"a previous owner's": func(c *Clone) { c.Epoch-- },
		"a smaller one":      func(c *Clone) { c.Volume.SizeBytes /= 2 },
		"a thick one":        func(c *Clone) { c.Volume.Thin = false },
		"a used slot":        func(c *Clone) { c.Volume.Slot = 3 },
		"no snapshot":        func(c *Clone) { c.Origin.Snapshot = UUID{} },
	} {
		c := cloneCmd(m.s, 1, 8)
		if change(c); m.apply(1, c).OK() {
			t.Errorf("%s is accepted", what)
		}
	}
	if r := m.apply(2, cloneCmd(m.s, 1, 8)); !errors.Is(r.Err, ErrNotOwner) {
		t.Errorf("by another node: %v", r.Err)
	}
	v := m.s.Volume(m.clone(1, 8))
	if !v.Thin() || v.SizeBytes() != 1<<30 || v.Data.Layout != m.s.Volume(1).Data.Layout || !v.Origin.Pins() {
		t.Errorf("the clone is %+v", v)
	}
	if s, err := Restore(m.s.Snapshot()); err != nil || !reflect.DeepEqual(s.Volume(v.ID()).Origin, v.Origin) {
		t.Errorf("restored: %v", err)
	}
}

func TestALateCloneDoesNothing(t *testing.T) {
	m := servedAt(t, int(capClones))
	late := cloneCmd(m.s, 1, 8)
	skip := &SkipVolumeID{ID: late.ID}
	m.must(1, skip)
	if m.apply(1, late).OK() || m.apply(1, skip).OK() {
		t.Error("a command applies after its id was skipped")
	}
}

func TestAParentOutlivesItsClones(t *testing.T) {
	m := servedAt(t, int(capClones))
	a, b := m.clone(1, 8), m.clone(1, 9)
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 1, Epoch: 1}))
	remove := &Delete{Vol: 1, Epoch: 1, Ver: m.s.Volume(1).Data.Ver}
	if err := m.apply(1, remove).Err; !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), "c8, c9") {
		t.Fatalf("the deletion of a parent: %v", err)
	}
	start := &Flatten{Vol: a}
	m.must(1, start)
	m.must(1, &Flatten{Vol: a, Changes: 1, Cancel: true, OutOfSpace: true})
	if o := m.s.Volume(a).Origin; m.apply(1, start).OK() || o.State != Linked || !o.OutOfSpace {
		t.Errorf("a late start applies, or the origin is %+v", o)
	}
	m.must(1, &Flattened{Vol: a, Epoch: 1})
	if m.apply(1, &Flatten{Vol: a, Changes: 2, Cancel: true}).OK() || m.apply(1, remove).OK() {
		t.Error("a complete flatten is cancelled, or a parent with one clone is deleted")
	}
	m.must(1, &Flattened{Vol: b, Epoch: 1})
	m.must(1, remove)
	if s, err := Restore(m.s.Snapshot()); err != nil || s.Volume(a).Origin.State != Independent {
		t.Errorf("restored without the parent: %v", err)
	}
}

func TestTheDepthOfClonesIsLimited(t *testing.T) {
	m := servedAt(t, int(capClones))
	last := raid.VolumeID(1)
	for i := range Slot(MaxAncestors) {
		last = m.clone(last, 8+i)
	}
	err := m.apply(1, cloneCmd(m.s, last, 20)).Err
	if !errors.Is(err, ErrTooDeep) || !strings.HasSuffix(err.Error(), fmt.Sprintf("flatten e%d.11", m.s.Shelf)) {
		t.Fatalf("a fifth generation: %v", err)
	}
	if n := len(Descendants(m.s.Volumes, 1)); n != MaxAncestors {
		t.Errorf("the first volume has %d descendants", n)
	}
	m.must(1, &Flattened{Vol: 2, Epoch: 1})
	m.clone(last, 20)
}

func TestOnlyNewContentsGetPhysicalBlocksOf4KiB(t *testing.T) {
	m := servedAt(t, int(capPhysical4K)-1)
	m.s.FeatureLevel = int(capPhysical4K)
	create := func(slot Slot, copyOf UUID, from raid.VolumeID) raid.VolumeID {
		c := cloneCmd(m.s, 1, slot).Volume
		c.CopyOf, c.CopyFrom = copyOf, from
		return m.must(1, &c).Volume
	}
	const old = 1
	fresh := create(8, UUID{}, 0)
	m.must(1, &Takeover{Vol: fresh, Next: 1, Node: 1, Term: 1})
	for want, volumes := range map[bool][]raid.VolumeID{
		true:  {fresh, m.clone(fresh, 9), create(10, UUID{1}, fresh)},
		false: {old, m.clone(old, 11), create(12, UUID{1}, old), create(13, UUID{1}, 0)},
	} {
		for _, id := range volumes {
			if v := m.s.Volume(id); v.Identity.Physical4K != want {
				t.Errorf("the volume in slot %d has %+v", v.Slot, v.Identity)
			}
		}
	}
}

func TestASalvageIsCountedInTheClonesThatDependOnTheVolume(t *testing.T) {
	for _, c := range []struct {
		level   Capability
		salvage bool
		want    uint32
	}{{CapOriginSalvages, true, 1}, {CapOriginSalvages, false, 0}, {CapOriginSalvages - 1, true, 0}} {
		m := servedAt(t, int(c.level))
		child, flat := m.clone(1, 8), m.clone(1, 9)
		grandchild, childOfFlat := m.clone(child, 10), m.clone(flat, 11)
		m.must(1, &Flattened{Vol: flat, Epoch: 1})

		d := m.s.Volume(1).Data
		d.Active, d.Epoch, d.RewindTo, d.Salvage = false, d.RewindEpoch(), d.Disks(), c.salvage
		activate := raid.VolumeCommand{Kind: raid.CmdActivate, Vol: 1, Epoch: d.Epoch, Ver: d.Ver, F: d.Disks(),
			Rewind: true, End: 1}
		if c.salvage {
			activate.ParityFrom = 1
		}
		m.must(1, volCmd(activate))
		want := map[raid.VolumeID]uint32{child: c.want, grandchild: c.want, flat: 0, childOfFlat: 0}
		for id, n := range want {
			if got := m.s.Volume(id).OriginSalvages(); got != n {
				t.Errorf("%+v: volume %d counts %d salvages, want %d", c, id, got, n)
			}
		}
	}
}

// The origin's snapshot may be gone by then, and a pinned origin would have to be copied again.
func TestASalvageLeavesAFlattenedCloneIndependent(t *testing.T) {
	for level, pins := range map[Capability]bool{CapSalvageKeeps: false, CapSalvageKeeps - 1: true} {
		m := servedAt(t, int(level))
		m.must(1, createCmd(4, 2, 1, 2048))
		v := m.s.Volume(1)
		v.Origin = &Origin{Parent: 2, State: Independent}
		m.must(1, &KeepSide{Vol: 1, LastActive: 1, Rewind: v.Data.Disks(), Salvage: true})
		d := m.s.Volume(1).Data
		d.Active, d.Epoch = false, d.RewindEpoch()
		m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdActivate, Vol: 1, Epoch: d.Epoch, Ver: d.Ver, F: d.Disks(),
			Rewind: true, End: 1, ParityFrom: 1}))
		if o := m.s.Volume(1).Origin; o.Pins() != pins {
			t.Errorf("at level %d: %+v", level, o)
		}
	}
}
