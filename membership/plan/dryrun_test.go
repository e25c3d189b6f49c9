package plan

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	. "clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// foresee applies a command as a node does: unless its moves could not end.
func (m *machine) foresee(c Body) error {
	m.T.Helper()
	if _, err := DryRun(m.State, c); err != nil {
		return err
	}
	m.Must(1, c)
	return nil
}

func (m *machine) lose(d raid.DiskID) {
	m.T.Helper()
	m.Must(1, &DiskSetState{Disk: d, Gen: 1, State: DiskFailed})
	for _, v := range m.State.Volumes {
		if v.Data.Member(d) != nil {
			m.Must(v.Data.Owner, volCmd(raid.VolumeCommand{Kind: raid.CmdStale, Vol: v.ID(),
				Epoch: v.Data.Epoch, Ver: v.Data.Ver, Disk: d}))
		}
	}
}

// A volume migrates to the disks that an operator has chosen, in few steps. It is not rebalanced
// until the operator releases it.
func TestChosenDisksStay(t *testing.T) {
	m, now, p := fourNodes(t), int64(10e9), New(Config{})
	chosen := raid.NewDiskSet(5, 6, 8)
	for vol := range raid.VolumeID(2) {
		if err := m.foresee(&VolumeMove{Vol: vol + 1, Disks: chosen}); err != nil {
			t.Fatal(err)
		}
	}
	did := m.leads(p, &now, 2*3600e9)
	for _, v := range m.State.Volumes {
		if !slices.Equal(v.Data.Disks(), chosen) || v.Choice.Moves || strings.Count(strings.Join(did, " ")+" ", "move ") > 6 {
			t.Fatalf("volume %d is stored on %v after %v", v.ID(), v.Data.Disks(), did)
		}
	}
	if m.Must(1, &VolumeMove{Vol: 1, Undo: true}); len(m.State.Volume(1).Choice.Disks) == 0 {
		t.Fatal("the repetition of a command that has ended a move lets the volume go")
	}
	if err := m.foresee(&VolumeMove{Vol: 1, Undo: true}); err != nil {
		t.Fatal(err)
	}
	m.leads(p, &now, 60e9)
	if a, b := m.State.Volume(1).Data.Disks(), m.State.Volume(2).Data.Disks(); len(a) < 5 || !slices.Equal(b, chosen) {
		t.Errorf("the volumes are stored on %v and %v", a, b)
	}
}

// The refusal leaves the state unchanged.
func TestAMigrationThatCannotCompleteIsRefused(t *testing.T) {
	for why, c := range map[string]struct {
		before func(m *machine)
		then   Body
	}{
		"needs disks on 3 nodes, without n2 there are 2: add a node first": {func(m *machine) {
			m.Must(1, &NodeRetire{Node: 1})
		}, &NodeRetire{Node: 2}},
		"needs disks on 3 nodes, without disk 7 there are 2: add a disk first": {func(m *machine) {
			m.Must(1, &NodeRetire{Node: 1})
			m.Must(1, &DiskEvacuate{Disk: 3, Gen: 1})
		}, &DiskEvacuate{Disk: 7, Gen: 1}},
		"or node n2 is down or drained": {func(m *machine) {
			m.Must(1, &SetDraining{Node: 2, On: true})
		}, &NodeRetire{Node: 1}},
		"but the chosen disks provide 2": {func(*machine) {}, &VolumeMove{Vol: 1, Disks: raid.NewDiskSet(1, 5, 2)}},
		"the chosen disks have too little": {func(m *machine) {
			m.State.Disk(8).CapacityMiB = 2000
		}, &VolumeMove{Vol: 1, Disks: raid.NewDiskSet(5, 6, 8)}},
		"disk 5 is being evacuated": {func(m *machine) {
			m.Must(1, &NodeRetire{Node: 1})
		}, &VolumeMove{Vol: 1, Disks: raid.NewDiskSet(5, 6, 8)}},
		"is switched off": {func(m *machine) {
			m.Must(1, &Handoff{Vol: 1, Epoch: 1, Rest: true})
		}, &NodeRetire{Node: 1}},
		"clade upgrade finish": {func(m *machine) {
			m.State.FeatureLevel = levelFormat3
		}, &DiskEvacuate{Disk: 1, Gen: 1}},
		"its node is being retired": {func(m *machine) {
			m.Must(1, &NodeRetire{Node: 1})
		}, &DiskEvacuate{Disk: 1, Gen: 1, Undo: true}},
		"name the disks":                      {func(*machine) {}, &VolumeMove{Vol: 1}},
		"is not being migrated, and no disks": {func(*machine) {}, &VolumeMove{Vol: 1, Undo: true}},
	} {
		m := fourNodes(t)
		c.before(m)
		was := m.State.Snapshot()
		if err := m.foresee(c.then); err == nil || !strings.Contains(err.Error(), why) ||
			!slices.Equal(was, m.State.Snapshot()) {
			t.Errorf("%v, want %q", err, why)
		}
	}
}

// A replacement disk is also never used as a spare, and the migration waits while it is missing.
func TestAReplacementDiskTakesAllShardsOrNone(t *testing.T) {
	m := fourNodes(t)
	c := DiskEvacuate{Disk: 3, Gen: 1, Remove: true}
	add := &DiskAdd{Node: 3, UUID: UUID{99}, CapacityMiB: m.State.UsedMiB(3) - 1}
	if err := DryRunReplacement(m.State, add, c); !errors.Is(err, ErrNoSpace) {
		t.Errorf("a disk that is too small: %v", err)
	}
	add.CapacityMiB++
	if err := DryRunReplacement(m.State, add, c); err != nil {
		t.Fatal(err)
	}
	m.Must(1, add)
	c.Replacement = 9
	m.Must(1, &c)
	if !m.State.Blocked(m.State.Disk(9), DiskReserved) {
		t.Error("the new disk is a spare")
	}
	m.Must(1, &DiskSetState{Disk: 9, Gen: 1, State: DiskFailed})
	if p := Migrations(m.State, Options{}); len(p.Moves) > 0 || len(p.Blocked) == 0 ||
		!strings.Contains(p.Blocked[0].Why.String(), "bring it back") {
		t.Errorf("while it is away: %+v", p)
	}
}

// They are kept even if an operator pauses all migrations.
func TestDestinationsThatMayHoldTheLastCopyAreKept(t *testing.T) {
	m, yes, p := fourNodes(t), true, New(Config{})
	m.Must(1, &DiskEvacuate{Disk: 1, Gen: 1})
	c := p.planMigrations(m.State, 10e9)[0].Propose.(*Move)
	m.Must(1, c)
	for _, d := range m.State.Volume(c.Vol).Planned.Disks() {
		m.Must(m.State.Disk(d).Node,
			&Grown{Vol: c.Vol, Gen: m.State.Volume(c.Vol).Planned.Gen, Disk: d, UUID: m.State.Disk(d).UUID})
	}
	d := m.State.Volume(c.Vol).Data
	m.Must(d.Owner, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: c.Vol, Epoch: d.Epoch, Ver: d.Ver}))
	for _, at := range d.Extents[c.Shards[0].Extent].Shards[:2] {
		m.Must(1, &DiskSetState{Disk: at.Disk, Gen: 1, State: DiskFailed})
	}
	m.Must(1, &SetMoving{Stopped: &yes})
	if out := p.planMigrations(m.State, 20e9); len(out) > 0 || len(m.State.Volume(c.Vol).Data.Dests) == 0 {
		t.Errorf("the leader decides %+v", out)
	}
}

// The rebuild ends when the disk returns. Settings for the current migrations end with them.
func TestARebuildSurvivesALeaderChange(t *testing.T) {
	m, now, yes := fourNodes(t), int64(10e9), true
	opt := Config{SpareNs: 60e9, RebuildNs: 60e9}
	m.Must(1, &SetMoving{Rebalance: new(bool), Fast: &yes})
	m.lose(1)
	had, p := m.State.UsedMiB(1), New(opt)
	p.planSpares(m.State, now)
	c := p.planMigrations(m.State, now+61e9)[0].Propose.(*Move)
	c.Shards = c.Shards[:1]
	m.Must(1, c)
	m.runRound(c.Vol)
	if d := m.State.Disk(1); !d.Rebuilding || d.EvacuationMiB != had || !m.State.Moving.Fast {
		t.Fatalf("%+v, %+v", d, m.State.Moving)
	}
	if m.leads(New(opt), &now, 30e9); m.State.UsedMiB(1) > 0 || m.State.Moving.Fast {
		t.Errorf("%d MiB are left; %+v", m.State.UsedMiB(1), m.State.Moving)
	}
	m.Must(1, &DiskSetState{Disk: 1, Gen: 1, State: DiskOK})
	if m.leads(p, &now, 120e9); m.State.Disk(1).Rebuilding {
		t.Error("the rebuild continues although the disk is back")
	}
}

// The memoized plan is checked after each step of a node's retirement.
func TestAMemoPlansAsTheStateIs(t *testing.T) {
	m, now, p := fourNodes(t), int64(10e9), New(Config{})
	var memo Cache
	for i, step := range []func(){
		func() {}, func() { m.Must(1, &NodeRetire{Node: 4}) }, func() { m.lose(1) },
		func() { m.Must(1, &Grow{Vol: 1, SizeBytes: 6 << 30}) },
		func() { m.Must(1, &Grow{Vol: 1, SizeBytes: 5 << 30}) },
		func() { m.Must(1, p.planMigrations(m.State, now)[0].Propose) }, func() { m.leads(p, &now, 10e9) },
	} {
		step()
		opt := CurrentOptions(m.State)
		if got, want := memo.Plan(m.State, opt), Migrations(m.State, opt); !slices.Equal(got.Moves, want.Moves) ||
			got != memo.Plan(m.State, opt) {
			t.Errorf("step %d: %+v, want %+v", i, got, want)
		}
	}
}

// BenchmarkPlanSpreading plans the rebalance when a node joins 16 others, which have 60 disks each
// and hold 100 TiB.
func BenchmarkPlanSpreading(b *testing.B) {
	s := clusterOf(rand.New(rand.NewPCG(1, 1)), 0)
	add := func() {
		n := addNode(s, nil, 0)
		for range 60 {
			addDisk(s, n, 1<<18)
		}
	}
	for range 16 {
		add()
	}
	if err := applyTo(s, statetest.Create(1, 4, 2, 100<<20)); err != nil {
		b.Fatal(err)
	}
	add()
	for b.Loop() {
		if p := Migrations(s, Options{Rebalance: true, Limit: movesAhead}); len(p.Moves) < movesAhead {
			b.Fatal(len(p.Moves))
		}
	}
}

// refuses returns an outcome: why a command is refused, up to the remedy.
func refuses(b Body) func(*world) string {
	return func(w *world) string {
		_, err := DryRun(w.State, b)
		cause, _, _ := strings.Cut(errorText(err), ": ")
		return cause
	}
}

// Volume 1 is on disks 1 to 3, and volume 2 on disks 3 to 5. Only disk 6 has space, for one shard.
func TestWhichBlockedMigrationsRefuseAnEvacuation(t *testing.T) {
	full := func(volume, disk int) string {
		return fmt.Sprintf("the other disks that e7.%d (2+1) may use have too little space for its data on disk %d",
			volume, disk)
	}
	start := migrating(stored(2, 1024, 3, 4, 5), hasFree(0, 1, 2, 3, 4, 5), hasFree(512, 6))
	scenarios{
		"a working disk must be emptied completely": after().expect(full(2, 3)),
		"a lost disk is rebuilt as far as possible": after(fails(3)).expect(""),
		"but not if nothing can be rebuilt":         after(fails(3), hasFree(0, 6)).expect(full(1, 3)),
		"nor if only another lost disk can": after(hasFree(64, 1), stored(1, 64, 6, 1), frozen(1), frozen(2),
			hasFree(600, 2), fails(3), fails(6), evacuates(6)).
			expect("e7.1 (2+1) may have lost disks permanently, and cannot be migrated until it is fully redundant"),
		"nor if only another disk can": after(fails(3), evacuates(1), hasFree(0, 6)).expect(full(1, 3)),
		"or of another lost disk": after(addsDisk(2), hasFree(512, 1), stored(1, 512, 1, 7), fails(3), fails(7),
			evacuates(7)).
			expect("the other disks that e7.3 (1+1) may use have too little space for its data on disk 7"),
		"nor at the cost of another evacuation": after(fails(3), evacuates(4)).expect(full(2, 4)),
	}.run(t, start, refuses(&DiskEvacuate{Disk: 3, Gen: 1}))
	scenarios{
		"it takes the space of another evacuation": after(evacuates(4)).expect(full(2, 4)),
		"another one was blocked before":           after(frozen(2), evacuates(4)).expect(""),
		"that one is of the same volume":           after(evacuates(4), evacuates(5)).expect(full(2, 4)),
		"that one is of the same disk":             after(evacuates(3)).expect(full(1, 3)),
	}.run(t, start, refuses(&DiskEvacuate{Disk: 1, Gen: 1}))
}

func TestARequestThatMigratesNothingIsNotRefused(t *testing.T) {
	blocked := migrating(chooses(1, 1, 2, 4), evacuates(3), hasFree(0, 4, 5, 6))
	for name, c := range map[string]*VolumeMove{
		"undo":         {Vol: 1, Undo: true},
		"another disk": {Vol: 1, Add: true, Disks: raid.DiskSet{5}},
	} {
		if _, err := DryRun(blocked(t).State, c); err != nil || c.Forget {
			t.Errorf("%s: %v, and the chosen disks are forgotten: %t", name, err, c.Forget)
		}
	}
	choose := &VolumeMove{Vol: 1, Disks: raid.DiskSet{1, 2, 3}}
	if _, err := DryRun(migrating()(t).State, choose); err != nil || choose.Forget {
		t.Errorf("the present disks: %v, and they are forgotten: %t", err, choose.Forget)
	}
	if _, err := DryRun(blocked(t).State, &VolumeMove{Vol: 9, Parity: 2}); !errors.Is(err, ErrNotFound) {
		t.Errorf("an unknown volume: %v", err)
	}
}

func TestOnlyALackOfSpaceIsErrNoSpace(t *testing.T) {
	evacuate := &DiskEvacuate{Disk: 3, Gen: 1}
	_, err := DryRun(migrating(hasFree(0, 4, 5, 6))(t).State, evacuate)
	if !errors.Is(err, ErrNoSpace) || errors.Is(err, ErrNotFound) {
		t.Errorf("all disks are full: %v", err)
	}
	if _, err := DryRun(migrating(frozen(1))(t).State, evacuate); err == nil || errors.Is(err, ErrNoSpace) {
		t.Errorf("a forced volume: %v", err)
	}
}

func TestWhichNewDiskCannotReplaceAnother(t *testing.T) {
	for name, c := range map[string]struct {
		node raid.NodeID
		old  raid.DiskID
		want error
	}{
		"on a node without shards":     {4, 3, nil},
		"on a node with another shard": {2, 3, ErrInUse},
		"on an unknown node":           {9, 3, ErrNotFound},
		"for an unknown disk":          {4, 9, ErrNotFound},
	} {
		add := &DiskAdd{Node: c.node, UUID: UUID{99}, CapacityMiB: 1024}
		if err := DryRunReplacement(migrating()(t).State, add, DiskEvacuate{Disk: c.old, Gen: 1}); !errors.Is(err,
			c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestACachedScheduleNoticesAResync(t *testing.T) {
	w, cache := storageWorld(5, stored(1, 2048, 1, 2, 3, 4), hasFree(0, 1, 5), evacuates(2))(t), Cache{}
	before := describe(cache.Plan(w.State, Options{}))
	ownerDoes(1, raid.VolumeCommand{Kind: raid.CmdStale, Disk: 3})(w)
	if now := describe(cache.Plan(w.State, Options{})); before != "v1 2>3 leaves" || now != "v1 2>4 leaves" {
		t.Errorf("%q before disk 3 was stale, and %q afterwards", before, now)
	}
}

// Node 3 has disk 3 with volume 1, and disk 7 with volume 2. Only the smaller shard finds space.
func TestOnlyLostDisksMayStayBehindWhenANodeRetires(t *testing.T) {
	const full = "the other disks that e7.1 (2+1) may use have too little space for its data on disk 3"
	scenarios{
		"both disks are lost":         after(fails(3), fails(7)).expect(""),
		"the blocked disk works":      after(fails(7)).expect(full),
		"nothing lost can be rebuilt": after(fails(3)).expect(full),
	}.run(t, migrating(addsDisk(3), stored(1, 64, 1, 7), hasFree(64, 2, 4, 5, 6)), refuses(&NodeRetire{Node: 3}))
}
