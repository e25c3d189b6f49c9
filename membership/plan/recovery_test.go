package plan

import (
	"slices"
	"testing"

	. "clade/membership"
	"clade/raid"
)

// foundWith returns a recovery that finds the shards of stored on all disks of served, except the
// missing ones. Their in-sync lists are those of the epoch of served.
func (m *machine) foundWith(served, stored *raid.Volume, missing ...raid.DiskID) *Recovery {
	f := &Recovery{Cluster: UUID{9}, Nodes: []RecoveryNode{{Name: "n1"}}}
	roster := &raid.InSyncList{Epoch: served.Epoch, No: 1, In: served.InSync(), Places: served.Places()}
	for _, id := range served.Disks().Minus(raid.NewDiskSet(missing...)) {
		disk := FoundDisk{UUID: m.State.Disk(id).UUID}
		if shards := stored.ShardsOn(id); len(shards) > 0 {
			x := FoundVolume{ID: served.ID, Fence: roster.Epoch, InSyncList: roster, Shards: len(shards)}
			for _, shard := range shards {
				x.Gen = max(x.Gen, shard.Gen)
			}
			disk.Volumes = []FoundVolume{x}
		}
		f.Disks = append(f.Disks, disk)
	}
	return f
}

// recovered returns the state that is recovered from a metadata backup.
func recovered(t *testing.T, backup *State, f *Recovery) *State {
	t.Helper()
	s, err := backup.Recover(f)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// servable reports whether an owner would serve v if the disks hold the shards of stored, and their
// in-sync lists are from served. A disk that lacks a shard reports that it is damaged.
func servable(v, served, stored *raid.Volume, missing ...raid.DiskID) bool {
	intact := slices.DeleteFunc(v.Disks().Minus(raid.NewDiskSet(missing...)), func(d raid.DiskID) bool {
		return slices.ContainsFunc(v.ShardsOn(d), func(s raid.ShardRef) bool {
			return !slices.Contains(stored.ShardsOn(d), s)
		})
	})
	return v.EveryExtentKeeps(intact) && !(served.Epoch > v.LastActive && v.Elsewhere(served.Places()))
}

// evacuating starts to migrate the shards of volume 1 from disk 4 to its three other disks. It
// returns the state in which the migration was only planned.
func evacuating(t *testing.T) (m *machine, planned *State) {
	m = volumesOn(newClusterAt(t, levelMoves, 4, 1))
	c := &Move{Vol: 1, Why: MoveEvacuate}
	for i, x := range m.vol().Data.Extents {
		if to := (raid.DiskSet{1, 2, 3, 4}).Minus(raid.NewDiskSet(ShardDisks(x.Shards)...))[0]; to != 4 {
			c.Shards = append(c.Shards, ShardMove{Extent: uint32(i), From: 4, To: to})
		}
	}
	m.Must(1, c)
	planned = m.State.Clone()
	for _, d := range m.vol().Planned.Disks() {
		m.makeRound(d)
	}
	m.release()
	m.activate(m.vol().Data.InSync()...)
	return m, planned
}

// TestARecoveryForgetsACancelledMigration whose destination disks also hold source shards.
func TestARecoveryForgetsACancelledMigration(t *testing.T) {
	m, planned := evacuating(t)
	before, served := planned.Volume(1).Data, m.vol().Data
	if servable(served, served, before) {
		t.Fatal("the test needs more destination disks than the volume has parity shards")
	}
	for _, c := range []struct {
		name            string
		backup          *State
		stored          *raid.Volume
		missing         raid.DiskSet
		dropped, forced bool
	}{
		{"not cancelled", m.State, served, nil, false, false},
		{"not cancelled, older backup", planned, served, nil, false, false},
		{"cancelled", m.State, before, nil, true, false},
		{"cancelled, a disk is missing", m.State, before, raid.DiskSet{4}, true, false},
		{"cancelled, older backup", planned, before, nil, true, true},
		{"cancelled, older backup, a disk is missing", planned, before, raid.DiskSet{4}, true, true},
	} {
		f, s := m.foundWith(served, c.stored, c.missing...), c.backup
		for attempt := range byte(2) { // the first recovery is lost before the volume is active
			f.Cluster[1] = attempt
			loss := s.Fates(f)[0].Loss
			s = recovered(t, s, f)
			got := s.Volume(1).Data
			if ok := servable(got, served, c.stored, c.missing...); !ok || loss != LossNone ||
				(len(got.Dests) == 0) != c.dropped || got.Forced != c.forced {
				t.Errorf("%s, recovery %d: servable %v, loss %q, %d destination shards, forced %v",
					c.name, attempt+1, ok, loss, len(got.Dests), got.Forced)
			}
		}
	}
	f := m.foundWith(served, before, 3, 4)
	if got := recovered(t, planned, f).Volume(1).Data; got.Forced || got.Elsewhere(served.Places()) {
		t.Errorf("too few disks: forced %v, places %+v", got.Forced, got.Places())
	}
}

// TestACutoverIsNoCancellation: the disks have deleted the source shards, but their in-sync lists
// still name the migration. Dropping it would make them delete the only copy of the data.
func TestACutoverIsNoCancellation(t *testing.T) {
	cutOver := func(m *machine) (backup *State, served, stored *raid.Volume) {
		m.copies()
		backup, served = m.State.Clone(), m.vol().Data
		m.release()
		m.activate(m.vol().Data.InSync()...)
		return backup, served, m.vol().Data
	}
	keepsDestinations := func(t *testing.T, backup *State, f *Recovery) {
		if got := recovered(t, backup, f).Volume(1).Data; len(got.Dests) == 0 {
			t.Error("the destination shards were dropped")
		}
	}
	t.Run("evacuation", func(t *testing.T) {
		m, _ := evacuating(t)
		backup, served, stored := cutOver(m)
		keepsDestinations(t, backup, m.foundWith(served, stored))
	})
	t.Run("a disk was restored from an old copy", func(t *testing.T) {
		m := sixNodes(t)
		before := m.vol().Data
		m.asksLayout(4, 2)
		m.beginsLayout()
		backup, served, stored := cutOver(m)
		f := m.foundWith(served, stored)
		f.Disks[0] = m.foundWith(before, before).Disks[0]
		keepsDestinations(t, backup, f)
	})
	t.Run("a disk has no shard of the last batch", func(t *testing.T) {
		m := volumesOn(newClusterAt(t, levelMoves, 4, 1))
		m.asksLayout(1, 2) // as many shards as before
		m.beginsLayout()
		m.Must(1, &Grow{Vol: 1, SizeBytes: 5<<30 + 64<<20})
		g := m.vol().Growth
		for _, d := range g.Disks {
			m.Must(m.State.Disk(d).Node, &Grown{Vol: 1, Gen: g.Gen, Disk: d, UUID: m.State.Disk(d).UUID})
		}
		m.release()
		m.activate(m.vol().Data.InSync()...)
		m.beginsLayout()
		backup, served, stored := cutOver(m)
		keepsDestinations(t, backup, m.foundWith(served, stored))
	})
}
