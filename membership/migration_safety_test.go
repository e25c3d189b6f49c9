package membership

import (
	"testing"

	"clade/raid"
)

// A wrong confirmation would start an epoch in which a disk counts as in sync without its shards.
func TestOnlyTheDiskItselfConfirmsItsPendingShards(t *testing.T) {
	growing := onThreeOfFive(t).all(&Grow{Vol: 1, SizeBytes: 3 << 30, Disks: raid.DiskSet{1, 2, 4}})
	deferred := mapped(t)
	deferred.growPool()
	deferred.mustDo(raid.VolumeCommand{Kind: raid.CmdStale, Disk: 3})
	deferred.grown(1)
	deferred.grown(2)
	deferred.serveNextEpoch()
	for name, c := range map[string]struct {
		m           *machine
		disk, other raid.DiskID
	}{
		"a growth":                      {growing, 4, 5},
		"a migration":                   {moving(t), 4, 5},
		"a part that a disk has missed": {deferred, 3, 2},
	} {
		t.Run(name, func(t *testing.T) {
			m := &machine{t: t, s: c.m.s}
			valid := Grown{Vol: 1, Gen: m.vol().PendingShards()[0].Gen, Disk: c.disk, UUID: m.s.Disk(c.disk).UUID}
			m.tries(verdicts{"the disk itself": {&valid, nil}})
			rejectsEach(m, valid, ErrNotFound, map[string]func(*Grown){
				"an earlier plan":       func(g *Grown) { g.Gen-- },
				"its predecessor":       func(g *Grown) { g.UUID[9]++ },
				"a removed disk":        func(g *Grown) { g.Disk = 9 },
				"a disk without a task": func(g *Grown) { g.Disk, g.UUID = c.other, m.s.Disk(c.other).UUID },
			})
		})
	}
}

// After the cutover, disk 3 deletes everything that it holds of the volume.
func TestADiskThatLeavesAVolumeAllocatesItsGrowthAgain(t *testing.T) {
	m := full(t).all(&Grow{Vol: 1, SizeBytes: 3 << 30, Disks: raid.DiskSet{1, 2, 3}})
	m.grown(1)
	m.grown(3)
	m.serveNextEpoch()
	m.lies("after the cutover", 1, 2, 4)
	expect(t, "the growth waits for", m.vol().Waits(), raid.DiskSet{2, 3})
}

// Only an active owner that hands off to itself knows that no previous owner can still write.
func TestOtherHandoffsDoNotCutOver(t *testing.T) {
	m := full(t).all(&Handoff{Vol: 1, Epoch: 2, Target: 2})
	m.release()
	expect(t, "owner", m.vol().Data.Owner, 2)
	m.lies("handed off to another node", 1, 2, 3)

	w := *m.vol()
	w.Handoff = 2
	m.s.putVolume(&w)
	m.release()
	expect(t, "epoch", m.vol().Data.Epoch, 4)
	m.lies("handed off before the activation", 1, 2, 3)
}

// While only the disks know where the data is, the destination shards may be its only copy.
func TestAnUnsureVolumeKeepsTheShardsOfACancelledMigration(t *testing.T) {
	recoding := onThreeOfFive(t)
	recoding.all(&VolumeMove{Vol: 1, Layout: createCmd(0, 1, 1, 0).Layout}, &Move{Vol: 1, Why: MoveLayout})
	recoding.startMigration()
	for name, m := range map[string]*machine{"to another disk": full(t), "to another layout": recoding} {
		m.all(&Handoff{Vol: 1, Epoch: 2, Target: 2}).release()
		m.mustDo(raid.VolumeCommand{Kind: raid.CmdUnsure})
		dests := m.vol().Data.Dests
		m.all(&MoveDrop{Vol: 1, Gen: m.vol().MigrationGen()}).handOff()
		expect(t, name, m.vol().Data.Dests, dests)

		m.activate(m.vol().Data.InSync()...)
		m.handOff()
		expect(t, name+", once it was served again", m.vol().Data.Dests, nil)
	}
}

func TestMalformedOrOutdatedMigrationCommandsAreVoid(t *testing.T) {
	m := onThreeOfFive(t)
	one := []ShardMove{{0, 3, 4}}
	m.tries(verdicts{
		"a deleted volume":    {&Move{Vol: 9, Shards: one}, ErrNotFound},
		"nothing to migrate":  {&Move{Vol: 1}, ErrInvalid},
		"shards and parity":   {&Move{Vol: 1, Shards: one, Parity: true}, ErrInvalid},
		"all three kinds":     {&Move{Vol: 1, Shards: one, Parity: true, Why: MoveLayout}, ErrInvalid},
		"too many shards":     {&Move{Vol: 1, Shards: make([]ShardMove, MaxMigrationShards+1)}, ErrInvalid},
		"parity, unrequested": {&Move{Vol: 1, Parity: true}, ErrInUse},
	})
	m.all(&Move{Vol: 1, Shards: one})
	m.tries(verdicts{"cancel an earlier one": {&MoveDrop{Vol: 1, Gen: m.vol().Planned.Gen - 1}, ErrNotFound}})

	m.startMigration()
	m.cutOver()
	m.mustDo(raid.VolumeCommand{Kind: raid.CmdStale, Disk: 4})
	m.all(&VolumeMove{Vol: 1, Parity: 2, For: raid.DiskSet{4}}).tries(verdicts{
		"to a stale member": {&Move{Vol: 1, Shards: []ShardMove{{1, 3, 4}}}, ErrInUse},
	})
	m.refuses(&Move{Vol: 1, Parity: true}, ErrInUse, "disk 4 has shards")
}

// The extent that the growth has added has no shards of the new layout yet.
func TestANewLayoutCutsOverOnlyWithAllExtents(t *testing.T) {
	m := onThreeOfFive(t)
	m.all(&VolumeMove{Vol: 1, Layout: createCmd(0, 1, 1, 0).Layout}, &Move{Vol: 1, Why: MoveLayout}).startMigration()
	m.all(&Grow{Vol: 1, SizeBytes: 3 << 30}).commitGrowth()
	m.cutOver()
	expect(t, "data shards, with an extent left", m.vol().Data.Layout.K, 2)
	m.all(&Move{Vol: 1, Why: MoveLayout}).startMigration()
	m.cutOver()
	expect(t, "data shards, with all extents copied", m.vol().Data.Layout.K, 1)
}
