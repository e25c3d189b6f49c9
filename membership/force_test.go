package membership

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"clade/raid"
)

// Older binaries stop at a Force command, and do not know the state that it leaves. So it has no
// effect below level 7.
func TestNoVolumeIsForcedBelowLevel7(t *testing.T) {
	m := servedAt(t, levelTrust-1)
	v := m.s.Volume(1).Data
	cmd := &Force{Vol: 1, Epoch: v.Epoch, Ver: v.Ver, Gone: raid.NewDiskSet(2, 3)}
	if err := FitsLevel(cmd, levelTrust-1); err == nil {
		t.Error("Force can be proposed at level 6")
	}
	if r := m.apply(1, cmd); !errors.Is(r.Err, ErrNotRelease) || bytes.Contains(m.s.Snapshot(), []byte("gone_for_good")) {
		t.Errorf("at level 6: %v", r.Err)
	}
	m.s.FeatureLevel = levelTrust
	m.must(1, cmd)
	s, err := Restore(m.s.Snapshot())
	if err != nil || !s.Volume(1).Data.GoneForGood.Has(3) {
		t.Errorf("at level 7: %v", err)
	}
}

// The volume may change while the operator reads the plan.
func TestAStaleOrInvalidForceIsRejected(t *testing.T) {
	m := servedAt(t, levelTrust)
	v := m.s.Volume(1).Data
	for want, cmd := range map[error]*Force{
		ErrNotFound:     {Vol: 9, Epoch: v.Epoch, Ver: v.Ver, Gone: raid.NewDiskSet(2, 3)},
		raid.ErrEpoch:   {Vol: 1, Epoch: v.Epoch + 1, Ver: v.Ver, Gone: raid.NewDiskSet(2, 3)},
		raid.ErrVersion: {Vol: 1, Epoch: v.Epoch, Ver: v.Ver - 1, Gone: raid.NewDiskSet(2, 3)},
		raid.ErrEnough:  {Vol: 1, Epoch: v.Epoch, Ver: v.Ver, Gone: raid.NewDiskSet(3)},
		raid.ErrSet:     {Vol: 1, Epoch: v.Epoch, Ver: v.Ver, Gone: raid.NewDiskSet(3, 9)},
	} {
		if r := m.apply(1, cmd); !errors.Is(r.Err, want) {
			t.Errorf("%+v: %v, want %v", cmd, r.Err, want)
		}
	}
}

// TestForcePlan checks the plan of clade volume force when disk 1 is intact and disks 2
// and 3 are lost. Each disk holds data in two of three regions, and parity in the third.
func TestForcePlan(t *testing.T) {
	m := servedAt(t, levelTrust)
	v := m.s.Volume(1)
	f := v.Forcing(raid.NewDiskSet(1))
	if f.Needless || !slices.Equal(f.Gone, raid.NewDiskSet(2, 3)) || !slices.Equal(f.Whole, raid.NewDiskSet(1)) || f.Empty != 1 || f.SafeBytes+f.DoubtBytes != v.Data.Size ||
		f.SafeBytes == 0 || f.SafeBytes > v.Data.Size/2 {
		t.Errorf("%+v", f)
	}
	if f = v.Forcing(raid.NewDiskSet(1, 2)); !f.Needless || f.Resyncing {
		t.Errorf("with two of three disks: %+v", f)
	}
	if f = v.Forcing(nil); !f.OldDataOnly || f.SafeBytes != 0 {
		t.Errorf("without any disk: %+v", f)
	}
}

func TestWhatAForcePreviewSaysOfEachDisk(t *testing.T) {
	type preview struct {
		gone, behind, missing raid.DiskSet
		needless, oldData     bool
	}
	stale := func(m *machine) { m.mustDo(raid.VolumeCommand{Kind: raid.CmdStale, Disk: 3, S: 9}) }
	damaged := func(m *machine) { m.mustDo(raid.VolumeCommand{Kind: raid.CmdDamaged, Disk: 3}) }
	unsure := func(m *machine) { m.vol().Data.Unsure = true }
	for name, c := range map[string]struct {
		state func(*machine)
		works raid.DiskSet
		want  preview
	}{
		"a stale disk has old data": {stale, raid.DiskSet{2, 3},
			preview{gone: raid.DiskSet{1}, behind: raid.DiskSet{3}, oldData: true}},
		"a damaged disk has none": {damaged, raid.DiskSet{2, 3}, preview{gone: raid.DiskSet{1}}},
		"the stale disk is away":  {stale, raid.DiskSet{2}, preview{gone: raid.DiskSet{1}, missing: raid.DiskSet{3}}},
		"unsure, with k disks":    {unsure, raid.DiskSet{2, 3}, preview{gone: raid.DiskSet{1}}},
		"unsure, with all":        {unsure, raid.DiskSet{1, 2, 3}, preview{needless: true}},
		"unsure, a stale one is away": {func(m *machine) { stale(m); unsure(m) }, raid.DiskSet{1, 2},
			preview{gone: raid.DiskSet{3}, missing: raid.DiskSet{3}}},
	} {
		m := servedAt(t, levelTrust)
		c.state(m)
		f := m.vol().Forcing(c.works)
		expect(t, name, preview{f.Gone, f.Behind, f.Missing, f.Needless, f.OldBytes > 0}, c.want)
	}
	expect(t, "at risk in a degraded volume with snapshots", mapped(t).vol().Forcing(raid.DiskSet{1, 2}).DoubtBytes, 0)
}

// The older block map may still inherit blocks, so the parent's snapshot must not be deleted.
func TestARewindPinsTheOriginOfAFlattenedCloneAgain(t *testing.T) {
	for name, c := range map[string]struct {
		origin *Origin
		level  Capability
		want   OriginState
	}{
		"flattened":          {&Origin{Parent: 1, State: Independent}, capRewindPins, Flattening},
		"linked":             {&Origin{Parent: 1, State: Linked}, capRewindPins, Linked},
		"its parent is gone": {&Origin{Parent: 9, State: Independent}, capRewindPins, Independent},
		"during an upgrade":  {&Origin{Parent: 1, State: Independent}, capRewind, Independent},
	} {
		m := mapped(t)
		m.mustDo(raid.VolumeCommand{Kind: raid.CmdStale, Disk: 3, S: 9})
		v := m.vol()
		m.s.FeatureLevel, v.Origin, v.Data.Layout.K = int(c.level), c.origin, 1
		m.all(&Force{Vol: 1, Epoch: v.Data.Epoch, Ver: v.Data.Ver, Gone: raid.DiskSet{1, 2}, OldData: true,
			Rewind: raid.DiskSet{3}})
		expect(t, name, m.vol().Origin.State, c.want)
		m.release()
		m.all(&Takeover{Vol: 1, Epoch: v.Data.Epoch, Next: v.Data.Epoch + 1, Node: 1, Term: 1})
		expect(t, name+": the next epoch", m.vol().Data.Epoch, v.Data.RewindEpoch())
	}
}

// Until its data is known to be whole, a cutover could delete the only copy of some blocks.
func TestAVolumeInDoubtKeepsItsSourceShards(t *testing.T) {
	for name, doubt := range map[string]func(*raid.Volume){
		"unsure":   func(d *raid.Volume) { d.Unsure = true },
		"forced":   func(d *raid.Volume) { d.Forced = true },
		"a rewind": func(d *raid.Volume) { d.RewindTo = raid.DiskSet{1, 2} },
	} {
		m := full(t)
		expect(t, "ready without a doubt", m.vol().ReadyForCutover(m.s), true)
		doubt(m.vol().Data)
		expect(t, name+": ready", m.vol().ReadyForCutover(m.s), false)
		expect(t, name+": rescued by a cutover", m.vol().Forcing(raid.DiskSet{1, 4}).DoubtBytes == 0, false)
	}
}
