package membership

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"clade/raid"
)

// growPool plans the next part of the pool of volume 1.
func (m *machine) growPool() {
	m.t.Helper()
	c, err := m.vol().NextPoolPart(m.s, m.s.Working(), 1<<40)
	if err != nil {
		m.t.Fatal(err)
	}
	m.must(1, c)
	if r := m.apply(1, c); r.OK() {
		m.t.Fatal("a repetition has planned another part")
	}
}

// poolHistory adds three parts to volume 1, one of which is planned twice. It then releases two,
// and adds another.
func poolHistory(t *testing.T) (all []moment, parts [][]uint64) {
	m, least := servedAt(t, levelMoves), 0
	note := func(what string) {
		v := m.vol()
		x, ends := moment{what: what, state: m.s.Clone(), least: least}, []uint64(nil)
		if n := len(all); !v.Data.Active {
			x.roster, ends = all[n-1].roster, parts[n-1]
		} else if x.roster = (&raid.InSyncList{Epoch: v.Data.Epoch, No: 1, In: v.Data.InSync(),
			Places: v.Data.Places()}); v.Pool != nil {
			ends = v.Pool.Parts
		}
		if back, err := Restore(m.s.Snapshot()); err != nil || !bytes.Equal(back.Snapshot(), m.s.Snapshot()) {
			t.Fatalf("%s: the state does not survive a round trip: %v", what, err)
		}
		all, parts = append(all, x), append(parts, ends)
	}
	turn := func() {
		least = len(all) - 1
		m.release()
		note("handed over")
		m.activate(m.vol().Data.InSync()...)
		note("active")
	}
	grow := func() {
		m.growPool()
		note("planned")
		for _, d := range m.vol().Growth.Disks {
			m.grown(d)
		}
		turn()
	}
	note("plain")
	grow()
	m.growPool()
	note("planned, in vain")
	grow()
	grow()
	for _, stage := range []ShrinkStage{ShrinkLeaving, ShrinkEmpty} {
		m.must(1, &ShrinkPool{Vol: 1, Ver: m.vol().Data.Ver, Parts: 1, Stage: stage})
		note(fmt.Sprint("stage ", stage))
	}
	m.must(1, &ShrinkPool{Vol: 1, Ver: m.vol().Data.Ver, Parts: 1, Stage: ShrinkKnown})
	turn()
	grow()
	return all, parts
}

// A recovery finds the pool if its metadata is as recent as the backups guarantee. It does not
// trust older metadata.
func TestARecoveryFindsThePoolOrServesNothing(t *testing.T) {
	all, parts := poolHistory(t)
	for j, now := range all {
		for i, was := range all[:j+1] {
			f := &Recovery{Cluster: UUID{2}, Nodes: []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}}}
			for d := range was.state.Disks {
				f.Disks = append(f.Disks, FoundDisk{UUID: was.state.Disks[d].UUID,
					Volumes: []FoundVolume{{ID: 1, Shards: 1, InSyncList: now.roster}}})
			}
			name := fmt.Sprintf("state %d (%s), disks %d (%s)", i, was.what, j, now.what)
			s, err := was.state.Recover(f)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			v, loss := s.Volume(1), was.state.Fates(f)[0].Loss
			var has []uint64
			if v.Pool != nil {
				has = v.Pool.Parts
			}
			refused := now.roster.Epoch > v.Data.LastActive && v.Data.Elsewhere(now.roster.Places) // as a takeover judges
			fits := slices.Equal(has, parts[j]) || i >= now.least                                  // else it is ahead of the disks, by empty parts
			switch {
			case refused != (loss == LossPool) || (!refused && loss != LossNone):
				t.Errorf("%s: loss %q, and a takeover refuses: %t", name, loss, refused)
			case refused && i >= now.least, !refused && !fits:
				t.Errorf("%s: loss %q with parts %v, where the disks have %v", name, loss, has, parts[j])
			case v.SizeBytes() != 2<<30:
				t.Errorf("%s: hosts see %d bytes", name, v.SizeBytes())
			}
		}
	}
}

// mapped returns a cluster of three nodes whose volume 1 has a pool.
func mapped(t *testing.T) *machine {
	m := servedAt(t, levelMoves)
	m.growPool()
	for _, d := range m.vol().Growth.Disks {
		m.grown(d)
	}
	m.release()
	m.activate(1, 2, 3)
	return m
}

func TestAMappedVolumeIsNotForcedWithOldData(t *testing.T) {
	m := mapped(t)
	d := m.vol().Data
	if r := m.apply(1, &Force{Vol: 1, Epoch: d.Epoch, Ver: d.Ver, Gone: raid.DiskSet{2, 3}, OldData: true}); !errors.Is(r.Err, ErrInvalid) {
		t.Errorf("with old data: %v", r.Err)
	}
	if f := m.vol().Forcing(raid.DiskSet{1}); f.SafeBytes != 0 || f.DoubtBytes != 2<<30 {
		t.Errorf("the force plan is %+v", f)
	}
}

// A thick volume must never lack space once its snapshots are deleted.
func TestAMappedVolumeReservesSpaceWhenItGrows(t *testing.T) {
	m := mapped(t)
	m.growPool()
	if r := m.must(1, &Grow{Vol: 1, SizeBytes: 2 << 30}); r.Grows != 0 || m.vol().Growth == nil || m.vol().Enlarges() {
		t.Fatalf("asking for its size has changed the pool's growth: %+v", m.vol().Growth)
	}
	if r := m.must(1, &Grow{Vol: 1, SizeBytes: 5 << 30, FromBytes: 2 << 30}); r.Grows != 3<<30 {
		t.Fatalf("the volume grows by %d bytes", r.Grows)
	}
	for _, d := range m.vol().Growth.Disks {
		m.grown(d)
	}
	m.release()
	empty := PoolUse{FreeBytes: 1 << 40}
	if v := m.vol(); v.SizeBytes() != 5<<30 || v.UnreservedMiB() != 0 || v.PartsNeeded(empty) != 2 {
		t.Errorf("%d bytes, of which it lacks %d MiB: %+v", v.SizeBytes(), v.UnreservedMiB(), v.Pool)
	}
	m.rejects(&Grow{Vol: 1, SizeBytes: MappedBytesMax + 4096}, ErrInvalid) // beyond what a map covers
}

func TestARefusedGrowthOfAMappedVolumeSuggestsASize(t *testing.T) {
	m := servedAt(t, levelMoves)
	m.vol().Pool = &Pool{SizeBytes: m.vol().SizeBytes(), Home: 1}
	grow := func(mib uint64) error {
		_, err := (&Grow{SizeBytes: m.vol().SizeBytes() + mib<<20}).place(m.s, m.vol())
		return err
	}
	var short *noSpaceError
	if err := grow(10 << 20); !errors.As(err, &short) || short.fitsMiB == 0 {
		t.Fatal(err)
	}
	if err := grow(short.fitsMiB); err != nil {
		t.Errorf("the suggested %d MiB do not fit: %v", short.fitsMiB, err)
	}
}

// Failed disks and drained nodes are used only if there is no alternative.
func TestAPoolGrowsOnDisksThatHaveFailed(t *testing.T) {
	m := mapped(t)
	m.must(1, &DiskSetState{Disk: 3, Gen: m.s.Disk(3).AttachGen, State: DiskFailed})
	m.must(1, &SetDraining{Node: 2, On: true})
	m.growPool()
	if room := m.vol().PoolHeadroomMiB(m.s, m.s.Working()); len(m.vol().Growth.Disks) != 3 ||
		room < 17<<10 || room > 18<<10 {
		t.Errorf("%+v, with space for %d MiB", m.vol().Growth, room)
	}
}

func TestAPoolGrowsAfterARecoveryWithoutSomeMachines(t *testing.T) {
	for _, parity := range []int{1, 2} {
		for _, level := range []int{11, 12} {
			m := newClusterAt(t, level, 2+parity, 1)
			m.must(1, &Create{Slot: 1, Name: "thin", SizeBytes: 1 << 30, Thin: true,
				Layout: raid.Layout{K: 2, M: parity, UnitBytes: 4096}})
			f := &Recovery{Cluster: UUID{0xEE}}
			for i, d := range m.s.Disks[:2] {
				info := NodeInfo{Addr: fmt.Sprint("new:", i+1), MaxFeature: MaxFeatureLevel}
				f.Nodes = append(f.Nodes, RecoveryNode{Name: fmt.Sprint("new", i), Info: info})
				f.Disks = append(f.Disks, FoundDisk{UUID: d.UUID, Node: i})
			}
			s := mustRecover(t, m.s, f)
			for i := range s.Nodes {
				s.Nodes[i].Held = true
			}
			c, err := s.Volumes[0].NextPoolPart(s, s.Working(), 1<<40)
			if (err == nil) != capGrowOnMissing.At(level) {
				t.Fatalf("2+%d at level %d: %v", parity, level, err)
			}
			if err != nil {
				continue
			}
			applyNext(t, s, c)
			if _, err = Restore(s.Snapshot()); err != nil || len(s.Volumes[0].Growth.Disks) != 2+parity {
				t.Errorf("2+%d grows by %+v: %v", parity, s.Volumes[0].Growth, err)
			}
		}
	}
}

func TestThinVolumesNeedTheirLevel(t *testing.T) {
	c := createCmd(1, 2, 1, 100<<20)
	c.Thin = true
	if r := newClusterAt(t, levelFormat3, 3, 1).apply(1, c); !errors.Is(r.Err, ErrFeature) {
		t.Errorf("at level 8: %v", r.Err)
	}
	m := newClusterAt(t, levelMoves, 3, 1)
	if m.must(1, c); m.vol().SizeBytes() != 100<<40 || m.s.UsedMiB(1) != thinFirstMiB/2 {
		t.Errorf("%d bytes take %d MiB of a disk", m.vol().SizeBytes(), m.s.UsedMiB(1))
	}
}

func TestAMissedDiskReturnsToANodeThatThePoolHasGrownOn(t *testing.T) {
	m := newClusterAt(t, int(capFoundDisks), 3, 1)
	m.must(1, &Create{Slot: 1, Name: "thin", SizeBytes: 1 << 30, Thin: true, Disks: []raid.DiskID{1, 2},
		Layout: raid.Layout{K: 1, M: 1, UnitBytes: 4096}})
	f := &Recovery{Cluster: UUID{0xEE}}
	for i, d := range m.s.Disks[1:] {
		info := NodeInfo{Addr: fmt.Sprint("new:", i+1), MaxFeature: MaxFeatureLevel}
		f.Nodes = append(f.Nodes, RecoveryNode{Name: fmt.Sprint("new", i), Info: info})
		f.Disks = append(f.Disks, FoundDisk{UUID: d.UUID, Node: i})
	}
	s := mustRecover(t, m.s, f)
	for i := range s.Nodes {
		s.Nodes[i].Held = true
	}
	s.Disk(2).CapacityMiB = s.UsedMiB(2) // so the next part is on disk 3 and the missed disk 1
	c, err := s.Volumes[0].NextPoolPart(s, s.Working(), 1<<40)
	if err != nil {
		t.Fatal(err)
	}
	applyNext(t, s, c)
	if s.admitFoundDisk(1, s.Disk(2).Node) == nil {
		t.Error("the disk may join its mirror from before the recovery")
	}
	applyNext(t, s, &DiskAttach{Disk: 1, Node: s.Disk(3).Node, Gen: s.Disk(1).AttachGen})
	if _, err := Restore(s.Snapshot()); err != nil || !s.Volumes[0].Separating {
		t.Errorf("separating: %v, %v", s.Volumes[0].Separating, err)
	}
}

// Nodes 1 and 2 share a machine, and hold both copies. The other machine has space only at first.
func TestAPoolGrowsWhileItsShardsCannotSeparate(t *testing.T) {
	for level, grows := range map[int]bool{13: false, int(capGrowSeparating): true} {
		m := newClusterAt(t, level, 3, 1)
		m.must(1, &Create{Slot: 1, Name: "thin", SizeBytes: 1 << 30, Thin: true, Disks: []raid.DiskID{1, 2},
			Layout: raid.Layout{K: 1, M: 1, UnitBytes: 4096}, Domain: DomainNode})
		s := m.s
		for i, name := range []string{"a", "a", "b"} {
			s.Nodes[i].Machine = Machine{Name: name, Named: true}
		}
		applyNext(t, s, &SetDomain{Vol: s.Volumes[0].ID(), Domain: DomainMachine})
		v, c := s.Volumes[0], &GrowPool{Works: s.Working(), MiB: 64}
		if extents, err := c.place(s, v); err != nil || !disksOf(extents).Has(3) {
			t.Errorf("level %d, with space: disks %v, %v", level, disksOf(extents), err)
		}
		s.Disk(3).CapacityMiB = 0
		_, err := c.place(s, v)
		if headroom := v.PoolHeadroomMiB(s, c.Works); (err == nil) != grows || (headroom > 0) != grows {
			t.Errorf("level %d: %d MiB of headroom, %v", level, headroom, err)
		}
	}
}

func TestASeparatingPoolNeverBecomesMoreCrowded(t *testing.T) {
	m := newClusterAt(t, int(capGrowSeparating), 5, 1)
	m.must(1, &Create{Slot: 1, Name: "thin", SizeBytes: 1 << 30, Thin: true, Disks: []raid.DiskID{1, 2, 4},
		Layout: raid.Layout{K: 1, M: 2, UnitBytes: 4096}, Domain: DomainNode})
	s := m.s
	for i, name := range []string{"a", "a", "a", "b", "c"} {
		s.Nodes[i].Machine = Machine{Name: name, Named: true}
	}
	applyNext(t, s, &SetDomain{Vol: s.Volumes[0].ID(), Domain: DomainMachine})
	s.Disk(4).CapacityMiB, s.Disk(5).CapacityMiB = s.UsedMiB(4), 0
	if extents, err := (&GrowPool{Works: s.Working(), MiB: 64}).place(s, s.Volumes[0]); err == nil {
		t.Errorf("all three copies are on machine a: disks %v", disksOf(extents))
	}
	for _, freeMiB := range []uint64{0, 7} { // every extent needs a shard outside machine a
		s.Disk(5).CapacityMiB = freeMiB
		if mib := s.Volumes[0].PoolHeadroomMiB(s, s.Working()); mib != freeMiB {
			t.Errorf("%d MiB of headroom, want %d", mib, freeMiB)
		}
	}
}

// The last stage deletes shards, so each stage must be about the parts that the owner has emptied.
func TestAPoolReleasesOnlyThePartsThatWereEmptied(t *testing.T) {
	m := mapped(t)
	for range 2 {
		m.growPool()
		m.commitGrowth()
	}
	stage := func(stage ShrinkStage, parts int) *ShrinkPool {
		return &ShrinkPool{Vol: 1, Ver: m.vol().Data.Ver, Parts: parts, Stage: stage}
	}
	m.tries(verdicts{
		"all parts":       {stage(ShrinkLeaving, 0), ErrInvalid},
		"a skipped stage": {stage(ShrinkEmpty, 2), ErrInvalid},
	})
	late := stage(ShrinkEmpty, 2)
	m.all(stage(ShrinkLeaving, 2)).tries(verdicts{
		"the next stage":         {stage(ShrinkEmpty, 2), nil},
		"abort":                  {stage(ShrinkNone, 2), nil},
		"of an earlier attempt":  {late, raid.ErrVersion},
		"a part that is in use":  {stage(ShrinkEmpty, 1), ErrInvalid},
		"delete before emptying": {stage(ShrinkKnown, 2), ErrInvalid},
	})
}

// A repetition would discard the writes since the first rollback.
func TestARollbackAppliesOnce(t *testing.T) {
	m := mapped(t)
	c := &Rollback{Vol: 1, Epoch: m.vol().Data.Epoch}
	m.all(c).rejects(c, raid.ErrVersion)
	expect(t, "rollbacks", m.vol().Rollbacks(), 1)
}

// A sealed block map could not address the blocks of a much larger pool.
func TestAPoolStopsGrowingAtItsLimit(t *testing.T) {
	m := servedAt(t, levelMoves)
	v := m.vol()
	v.Data.Size = (poolEndMaxMiB - 4) << 20
	if c, _ := v.NextPoolPart(m.s, m.s.Working(), UnboundedMiB); c.MiB != 4 {
		t.Errorf("the last part has %d MiB", c.MiB)
	}
	v.Data.Size = poolEndMaxMiB << 20
	if _, err := v.NextPoolPart(m.s, m.s.Working(), UnboundedMiB); !errors.Is(err, ErrNoSpace) {
		t.Errorf("a further part: %v", err)
	}
}
