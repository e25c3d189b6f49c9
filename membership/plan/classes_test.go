package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	. "clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// classCluster is a cluster whose leader and owners a test plays.
type classCluster struct {
	*machine
	planner *Planner
	nowNs   int64
}

func newClassCluster(t *testing.T, nodes int, opt Config) *classCluster {
	return &classCluster{newClusterAt(t, MaxFeatureLevel, nodes, 0), New(opt), 10e9}
}

// mixed returns three nodes with an SSD of 4 GiB (disks 1 to 3) and a hard disk of 40 GiB each.
func mixed(t *testing.T) *classCluster {
	c := newClassCluster(t, 3, Config{})
	c.addDisks(ClassSSD, 4, 1, 2, 3)
	c.addDisks(ClassHDD, 40, 1, 2, 3)
	return c
}

// addDisks adds a disk to each of some nodes. The classes ssd and hdd are detected.
func (c *classCluster) addDisks(class DiskClass, gib uint64, nodes ...raid.NodeID) {
	c.T.Helper()
	for _, n := range nodes {
		add := &DiskAdd{Node: n, UUID: UUID{0xD1, byte(c.State.NextDisk)}, CapacityMiB: gib << 10}
		if add.Detected.Class = class; class != ClassSSD && class != ClassHDD && class != "" {
			add.Class, add.Detected.Class = class, ClassSSD
		}
		c.Must(1, add)
	}
}

// create proposes a volume as a node does, and has node 1 serve it.
func (c *classCluster) create(create *Create) (*Volume, error) {
	c.T.Helper()
	create.Prefer(c.State, c.State.Working())
	r := c.Apply(1, create)
	if r.Err != nil {
		return nil, r.Err
	}
	c.Must(1, &Takeover{Vol: r.Volume, Next: 1, Node: 1, Term: 1})
	err := c.Own(r.Volume, raid.VolumeCommand{Kind: raid.CmdActivate, F: c.State.Volume(r.Volume).Data.InSync()})
	return c.State.Volume(r.Volume), err
}

// volume creates a 2+1 volume. An empty class is left to Clade.
func (c *classCluster) volume(class string, gib uint64) *Volume {
	c.T.Helper()
	v, err := c.create(c.spec(class, gib))
	if err != nil {
		c.T.Fatal(err)
	}
	return v
}

func (c *classCluster) spec(class string, gib uint64) *Create {
	create := statetest.Create(Slot(c.State.NextVolume), 2, 1, gib<<10)
	create.Class = NamedClass(class)
	return create
}

// settle lets the leader work, and returns how many migrations it has started.
func (c *classCluster) settle() (migrations int) {
	c.T.Helper()
	for _, did := range c.leads(c.planner, &c.nowNs, 200e9) {
		migrations += boolRank(did == "move")
	}
	return migrations
}

// wantOn checks the classes of the disks that hold a volume's shards.
func (c *classCluster) wantOn(id raid.VolumeID, classes string) {
	c.T.Helper()
	var got []string
	for i := range c.State.Disks {
		if d := &c.State.Disks[i]; c.State.Volume(id).Uses(d.ID) {
			got = append(got, string(d.Class))
		}
	}
	if slices.Sort(got); strings.Join(slices.Compact(got), " ") != classes {
		c.T.Fatalf("volume %d is on %v, want %s", id, got, classes)
	}
}

// fail fails a disk, and lets the volumes continue without it.
func (c *classCluster) fail(id raid.DiskID) { c.takeOut(id, DiskFailed) }

func (c *classCluster) takeOut(id raid.DiskID, state DiskState) {
	c.T.Helper()
	c.Must(1, &DiskSetState{Disk: id, Gen: c.State.Disk(id).AttachGen, State: state})
	for _, v := range slices.Clone(c.State.Volumes) {
		if v.Data.InSync().Has(id) {
			if err := c.Own(v.ID(), raid.VolumeCommand{Kind: raid.CmdStale, Disk: id}); err != nil {
				c.T.Fatal(err)
			}
		}
	}
}

func (c *classCluster) identify(id raid.DiskID, class DiskClass) {
	c.Must(1, &DiskIdentify{Disk: id, Gen: 1, Hardware: Hardware{Detected: Detection{Class: class}}})
}

func TestAClassIsDetectedOnce(t *testing.T) {
	c := mixed(t)
	if c.identify(1, ClassHDD); c.State.Disk(1).Class != ClassSSD {
		t.Error("a new kernel has changed the class")
	}
}

func TestTheClassOfANewVolume(t *testing.T) {
	for disks, want := range map[string]DiskClass{ // the classes of the disks of each node
		"ssd ssd ssd":                ClassSSD,
		"ssd,hdd ssd,hdd ssd,hdd":    ClassSSD,
		"ssd,hdd ssd,hdd hdd":        ClassHDD,
		"ssd ssd hdd":                ClassAny,
		"fast,hdd fast,hdd fast,hdd": "fast",
	} {
		c := newClassCluster(t, 3, Config{})
		for i, ofNode := range strings.Fields(disks) {
			for class := range strings.SplitSeq(ofNode, ",") {
				c.addDisks(DiskClass(class), map[bool]uint64{true: 40, false: 4}[class == "hdd"], raid.NodeID(i+1))
			}
		}
		if v := c.volume("", 1); v.Choice.Class != (VolumeClass{Name: want}) || len(v.Choice.Outside(c.State, v)) > 0 {
			t.Errorf("%s: %+v, want %s", disks, v.Choice, want)
		}
	}
}

func TestANamedClassBinds(t *testing.T) {
	c := mixed(t)
	_, err := c.create(c.spec("ssd", 20))
	if !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), "hdd (80 GiB") {
		t.Errorf("a full class: %v", err)
	}
	if _, err := c.create(c.spec("sdd", 1)); err == nil || !strings.Contains(err.Error(), "hdd, ssd, any") {
		t.Errorf("a misspelled class: %v", err)
	}
	v := c.volume("ssd", 2)
	c.wantOn(1, "ssd")
	for _, refused := range []Body{
		&Grow{Vol: 1, SizeBytes: 20 << 30}, &Grow{Vol: 1, SizeBytes: 3 << 30, Disks: raid.DiskSet{4, 5, 6}},
		&DiskEvacuate{Disk: 1, Gen: 1}, &VolumeMove{Vol: 1, Disks: raid.DiskSet{4, 5, 6}},
		&VolumeMove{Vol: 1, Class: "sdd"}, &Move{Vol: 1, Shards: []ShardMove{{From: 1, To: 4}}},
	} {
		if _, err := DryRun(c.State, refused); err == nil || !strings.Contains(err.Error(), "class") {
			t.Errorf("%+v: %v", refused, err)
		}
	}
	if mib := v.PoolHeadroomMiB(c.State, c.State.Working()); mib != 6<<10 {
		t.Errorf("its snapshots could take %d MiB", mib)
	}
}

func TestADetachedDiskIsEvacuatedToAnotherClass(t *testing.T) {
	c := mixed(t)
	c.volume("ssd", 2)
	c.takeOut(3, DiskDetached)
	if n := c.settle(); n > 0 {
		t.Fatalf("%d migrations without a request", n)
	}
	evacuate := &DiskEvacuate{Disk: 3, Gen: c.State.Disk(3).AttachGen}
	if _, err := DryRun(c.State, evacuate); err != nil {
		t.Fatal(err)
	}
	c.Must(1, evacuate)
	c.settle()
	c.wantOn(1, "hdd ssd")
	c.addDisks(ClassSSD, 4, 3)
	c.settle()
	c.wantOn(1, "ssd")
}

func TestAChosenClassIsAPreference(t *testing.T) {
	c := mixed(t)
	c.volume("", 2)
	c.Must(1, &Grow{Vol: 1, SizeBytes: 4 << 30})
	c.wantOn(1, "ssd")
	if v := c.volume("", 20); v.Choice.Class.Name != ClassSSD || len(v.Choice.Borrowed) == 0 {
		t.Fatalf("a volume that is too large for its class: %+v", v.Choice)
	}
	if n := c.settle(); n > 0 {
		t.Errorf("%d migrations into a class that is too small", n)
	}
	c.addDisks(ClassSSD, 20, 1, 2, 3)
	c.settle()
	c.wantOn(2, "ssd")
}

func TestACloneInheritsItsClass(t *testing.T) {
	c := mixed(t)
	parent := c.volume("hdd", 1)
	clone := (Create{Slot: 9, Name: "clone"}).WithDefaults(parent, parent.SizeBytes())
	if _, err := c.create(&clone); err != nil {
		t.Fatal(err)
	}
	c.wantOn(2, "hdd")
}

func TestRebalancingStaysInItsClass(t *testing.T) {
	c := newClassCluster(t, 3, Config{})
	c.addDisks(ClassSSD, 4, 1, 2, 3)
	c.volume("", 6)
	c.Must(1, &SetMoving{Rebalance: new(true)})
	c.addDisks(ClassHDD, 40, 1, 2, 3)
	if plan := Migrations(c.State, CurrentOptions(c.State)); len(plan.Moves) > 0 {
		t.Fatalf("hard disks attract %+v", plan.Moves)
	}
	c.addDisks(ClassSSD, 4, 1, 2, 3)
	if c.settle() == 0 {
		t.Error("new SSDs stay empty")
	}
	c.wantOn(1, "ssd")
}

func TestAVolumeMigratesToAClass(t *testing.T) {
	c := mixed(t)
	c.volume("", 4)
	c.Must(1, &VolumeMove{Vol: 1, Class: ClassHDD})
	c.Must(1, &VolumeMove{Vol: 1, Undo: true})
	if got := c.vol().Choice; c.settle() > 0 || got.Class != (VolumeClass{Name: ClassSSD}) || len(got.Disks) > 0 {
		t.Fatalf("after an undo: %+v", got)
	}
	c.Must(1, &VolumeMove{Vol: 1, Class: ClassHDD})
	c.settle()
	c.wantOn(1, "hdd")
	if got := c.vol().Choice; got.Class != NamedClass("hdd") || got.Busy() || len(got.Disks) > 0 {
		t.Errorf("after the migration: %+v", got)
	}
	if c.Must(1, &VolumeMove{Vol: 1, Class: ClassAny}); c.settle() > 0 {
		t.Error("the class any moves data")
	}
}

func TestALostShardIsRebuiltInAnotherClassAndReturns(t *testing.T) {
	c := mixed(t)
	c.volume("ssd", 2)
	c.fail(3)
	c.Must(1, &DiskEvacuate{Disk: 3, Gen: 1})
	if c.settle(); c.vol().Uses(3) {
		t.Fatal("the volume stays degraded beside empty disks")
	}
	c.wantOn(1, "hdd ssd")
	c.addDisks(ClassSSD, 4, 3)
	c.settle()
	c.wantOn(1, "ssd")
}

func TestRelabellingMovesNoData(t *testing.T) {
	c := mixed(t)
	c.volume("ssd", 6)
	c.Must(1, &SetMoving{Rebalance: new(true)})
	c.Must(1, &DiskSetClass{Disks: raid.DiskSet{4, 5, 6}, Class: ClassSSD})
	c.Must(1, &DiskSetClass{Disks: raid.DiskSet{1}, Class: "archive"})
	if n := c.settle(); n > 0 || !slices.Equal(c.vol().Choice.Outside(c.State, c.vol()), raid.DiskSet{1}) {
		t.Fatalf("%d migrations; the volume is on %v", n, c.vol().Data.Disks())
	}
	c.Must(1, &VolumeMove{Vol: 1, Class: ClassSSD})
	c.settle()
	c.wantOn(1, "ssd")
}

func TestAChosenClassFollowsItsDisks(t *testing.T) {
	c := mixed(t)
	c.volume("", 1)
	if c.Must(1, &DiskSetClass{Disks: raid.DiskSet{1, 2, 3}, Class: "fast"}); c.vol().Choice.Class.Name != "fast" {
		t.Errorf("%+v", c.vol().Choice)
	}
}

func TestAnUpgradeClassifiesWithoutMovingData(t *testing.T) {
	c := &classCluster{newClusterAt(t, int(capClasses)-1, 3, 2), New(Config{}), 10e9}
	for _, disks := range []raid.DiskSet{{1, 2, 3}, {1, 5, 6}} {
		create := c.spec("", 8)
		if create.Disks = disks; errorOf(c.create(create)) != nil {
			t.Fatal("no volume")
		}
	}
	for _, early := range []Body{&DiskSetClass{Disks: raid.DiskSet{1}, Class: ClassHDD}, c.spec("any", 1),
		&VolumeMove{Vol: 1, Class: ClassAny}, &DiskAdd{Node: 1, UUID: UUID{9}, CapacityMiB: 9, Class: ClassHDD}} {
		if err := c.Apply(1, early).Err; !errors.Is(err, ErrFeature) {
			t.Errorf("%s before the upgrade: %v", early.CommandType(), err)
		}
	}
	c.Must(1, &SetMoving{Rebalance: new(true)})
	c.State.FeatureLevel = int(capClasses)
	for id := range raid.DiskID(6) {
		c.identify(id+1, []DiskClass{ClassSSD, ClassHDD}[id/3])
	}
	got := fmt.Sprint(c.State.Volume(1).Choice.Class, c.State.Volume(2).Choice.Class, c.settle())
	if got != "{ssd false} {any false} 0" {
		t.Errorf("classes and migrations: %s", got)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestAReplacementOfAnotherKindKeepsItsClassAndLendsSpace(t *testing.T) {
	for name, replace := range map[string]func(c *classCluster) raid.DiskID{
		"of a lost disk": func(c *classCluster) raid.DiskID {
			c.fail(1)
			c.Must(1, &DiskReplace{Disk: 1, Gen: 1, Node: 1, UUID: UUID{9}, CapacityMiB: 9 << 10,
				Detected: Detection{Class: ClassHDD}})
			return 1
		},
		"of a working disk": func(c *classCluster) raid.DiskID {
			c.Must(1, &DiskEvacuate{Disk: 1, Gen: 1, Replacement: 4})
			return 4
		},
		"by a spare": func(c *classCluster) raid.DiskID {
			c.fail(1)
			c.Must(1, &UseSpare{Disk: 1, Gen: 1, Spare: 4, SpareGen: 1})
			return 1
		},
	} {
		c := mixed(t)
		c.volume("ssd", 1)
		id := replace(c)
		if c.settle(); c.State.Disk(id).Class != ClassHDD || !c.vol().Uses(id) || !c.vol().Choice.Borrowed.Has(id) {
			t.Errorf("%s: %+v, %+v", name, c.State.Disk(id), c.vol().Choice)
		}
		if _, err := c.create(c.spec("ssd", 1)); !errors.Is(err, ErrNoSpace) {
			t.Errorf("%s: a new volume of class ssd: %v", name, err)
		}
		c.addDisks(ClassSSD, 4, 1)
		if moves := Migrations(c.State, Options{}).Moves; len(moves) != 1 || moves[0].Why != MoveReturn {
			t.Errorf("%s: with a new SSD: %+v", name, moves)
		}
	}
}

func TestAReplacementTakesTheClass(t *testing.T) {
	for id, x := range map[raid.DiskID]struct {
		found         Detection
		class, unlike DiskClass
	}{
		1: {Detection{Class: ClassSSD}, "fast", ""},
		4: {Detection{Class: ClassSSD, Guessed: true}, ClassHDD, ClassSSD},
	} {
		c := mixed(t)
		c.Must(1, &DiskSetClass{Disks: raid.DiskSet{1}, Class: "fast"})
		c.Must(1, &DiskReplace{Disk: id, Gen: 1, Node: 1, UUID: UUID{9}, CapacityMiB: 9 << 10, Detected: x.found})
		if d := c.State.Disk(id); d.Class != x.class || d.Unlike != x.unlike {
			t.Errorf("%+v", d)
		}
		if c.Must(1, &DiskSetClass{Disks: raid.DiskSet{id}, Class: x.class}); c.State.Disk(id).Unlike != "" {
			t.Errorf("disk %d: the note stays after the operator has confirmed the class", id)
		}
	}
}

func TestTheDefaultClass(t *testing.T) {
	c := mixed(t)
	for _, flash := range []DiskClass{"nvme", "fast"} {
		c.Must(1, &DiskSetClass{Disks: raid.DiskSet{1, 2, 3}, Class: flash})
		c.wantOn(c.volume("", 1).ID(), string(flash))
	}
	c.Rejects(&SetDefaultClass{Class: "tape"}, ErrNotFound)
	c.Must(1, &SetDefaultClass{Class: ClassHDD})
	c.wantOn(c.volume("", 1).ID(), "hdd")
	c.wantOn(c.volume("fast", 1).ID(), "fast")
	if s, err := Restore(c.State.Snapshot()); err != nil || s.Defaults.Class != ClassHDD {
		t.Errorf("a snapshot loses the default class: %v", err)
	}
	c.Must(1, &DiskSetClass{Disks: raid.DiskSet{4, 5, 6}, Class: "archive"})
	c.wantOn(c.volume("", 1).ID(), "fast")
}

func TestARelabelledReplacementDoesNotBlockAnEvacuation(t *testing.T) {
	c := mixed(t)
	c.volume("ssd", 1)
	c.addDisks(ClassSSD, 4, 1)
	c.Must(1, &DiskEvacuate{Disk: 1, Gen: 1, Replacement: 4})
	c.Must(1, &DiskSetClass{Disks: raid.DiskSet{4}, Class: ClassHDD}) // as the note about it advises
	if c.settle(); c.vol().Uses(1) {
		t.Error("the disk is not evacuated")
	}
	c.wantOn(1, "ssd")
}

func TestASpareOfTheClassIsPreferred(t *testing.T) {
	c := mixed(t)
	c.volume("ssd", 1)
	c.fail(1)
	spare := func() *Disk { return New(Config{RebuildNs: 1}).spareBeforeRebuild(c.State, c.State.Disk(1)) }
	if x := spare(); x == nil || x.ID != 4 {
		t.Errorf("with only a hard disk: %+v", x)
	}
	c.addDisks(ClassSSD, 80, 1)
	if x := spare(); x == nil || x.ID != 7 {
		t.Errorf("with an SSD: %+v", x)
	}
	if c.volume("ssd", 1); spare() != nil { // disk 7 is no spare any more, but has space
		t.Errorf("although the class can rebuild the disk: %+v", spare())
	}
	if New(Config{}).spareBeforeRebuild(c.State, c.State.Disk(1)) == nil {
		t.Error("no spare although automatic rebuilds are off")
	}
	c.Must(1, &SetMoving{Stopped: new(true)})
	if spare() == nil {
		t.Error("no spare although migrations are paused")
	}
	c.Must(1, &SetMoving{Stopped: new(false)})
	if c.fail(6); spare() == nil {
		t.Error("no spare although too many disks are lost for a rebuild")
	}
}

func TestARecoveryKeepsClasses(t *testing.T) {
	c := mixed(t)
	data := c.volume("hdd", 1).Data
	s := recovered(t, c.State.Clone(), c.foundWith(data, data))
	if s.Disk(1).Class != ClassSSD || s.Disk(4).Class != ClassHDD || s.Volume(1).Choice.Class != NamedClass("hdd") {
		t.Errorf("%+v, %+v", s.Disks, s.Volume(1).Choice)
	}
}
