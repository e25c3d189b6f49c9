package plan

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"clade/integration/need"
	. "clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// placementRun applies random operations to a random cluster. After each, the leader finishes all
// migrations, and placementRules compare the state with the one before the operation.
type placementRun struct {
	*classCluster
	r      *rand.Rand
	before *State
}

// placementOperations are tried with random arguments. The cluster may refuse them.
var placementOperations = []struct {
	name string
	run  func(*placementRun) error
}{
	{"create", (*placementRun).createVolume},
	{"create", (*placementRun).createVolume},
	{"grow", func(p *placementRun) error {
		v := p.anyVolume()
		return p.grow(v, &Grow{Vol: v.ID(), SizeBytes: v.SizeBytes() + p.gib(6)<<30})
	}},
	{"allocate", func(p *placementRun) error {
		v := p.anyVolume()
		return p.grow(v, &GrowPool{Vol: v.ID(), Ver: v.Data.Ver, MiB: p.gib(4) << 10, Works: p.State.Working()})
	}},
	{"change layout", func(p *placementRun) error {
		return p.request(&VolumeMove{Vol: p.anyVolume().ID(), Layout: p.anyLayout()})
	}},
	{"migrate", func(p *placementRun) error {
		return p.request(&VolumeMove{Vol: p.anyVolume().ID(), Class: pick(p.r, ClassSSD, ClassHDD, "fast", ClassAny)})
	}},
	{"evacuate", func(p *placementRun) error {
		d := p.anyDisk()
		return p.request(&DiskEvacuate{Disk: d.ID, Gen: d.AttachGen, Remove: true})
	}},
	{"lose", (*placementRun).loseDisk},
	{"add disk", func(p *placementRun) error { p.addDisk(pick(p.r, p.State.Nodes...).ID); return nil }},
	{"rebalance", func(p *placementRun) error { return p.request(&SetMoving{Rebalance: new(true)}) }},
	{"name rack", (*placementRun).setRack},
	{"domain", (*placementRun).setDomain},
	{"relabel", func(p *placementRun) error {
		return p.request(&DiskSetClass{Disks: raid.DiskSet{p.anyDisk().ID}, Class: p.anyClass()})
	}},
}

// placementRules hold for every volume after every operation. was is nil for a new volume.
var placementRules = map[string]func(p *placementRun, operation string, was, v *Volume) error{
	"P4": (*placementRun).staysInClass,
	"P5": (*placementRun).isRebuilt,
	"P7": (*placementRun).staysWhenRelabelled,

	"P10":         (*placementRun).keepsRacksApart,
	"P11":         (*placementRun).isSpreadOverRacks,
	"P11 (names)": (*placementRun).staysWhenRacksChange,
}

func TestPlacementProperties(t *testing.T) {
	succeeded, first := map[string]int{}, need.Seed(t)
	seeds := []uint64{
		1164,       // a layout change and rebalancing compete for free space
		1230,       // a disk gets the class that it has, just before rebalancing starts
		3302,       // a migration that waits for a resync needs the space in a better rack
		3578107070, // relabelling gives a waiting evacuation another destination
	}
	for i := range uint64(60) {
		seeds = append(seeds, first+i)
	}
	ran := 0
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			ran++
			p := newPlacementRun(t, seed)
			for step := range 30 {
				op := pick(p.r, placementOperations...)
				if len(p.State.Volumes) == 0 {
					op = placementOperations[0]
				}
				p.before = p.State.Clone()
				if op.run(p) == nil {
					succeeded[op.name]++
				}
				p.settle()
				for _, d := range p.planner.planSeparated(p.State, p.nowNs) {
					p.Must(1, d.Propose)
				}
				p.check(step, op.name)
			}
		})
	}
	for _, op := range placementOperations {
		if ran == len(seeds) && succeeded[op.name] < 10 { // -run may select a single seed
			t.Errorf("%q succeeded only %d times", op.name, succeeded[op.name])
		}
	}
}

func newPlacementRun(t *testing.T, seed uint64) *placementRun {
	r := rand.New(rand.NewPCG(seed, 73))
	p := &placementRun{classCluster: newClassCluster(t, 3+r.IntN(5), Config{}), r: r}
	p.nameRacks()
	for _, n := range p.State.Nodes {
		for range 1 + r.IntN(4) {
			p.addDisk(n.ID)
		}
	}
	return p
}

func (p *placementRun) check(step int, operation string) {
	p.T.Helper()
	for _, v := range p.State.Volumes {
		for name, holds := range placementRules {
			if err := holds(p, operation, p.before.Volume(v.ID()), v); err != nil {
				p.T.Fatalf("step %d, %s: volume %d (%+v) breaks %s: %v", step, operation, v.ID(), v.Choice, name, err)
			}
		}
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (p *placementRun) gib(most uint64) uint64 { return 1 + p.r.Uint64N(most) }
func (p *placementRun) anyVolume() *Volume     { return pick(p.r, p.State.Volumes...) }
func (p *placementRun) anyDisk() Disk          { return pick(p.r, p.State.Disks...) }

func (p *placementRun) anyClass() DiskClass {
	return pick(p.r, ClassSSD, ClassSSD, ClassSSD, ClassHDD, ClassHDD, "fast")
}

func (p *placementRun) anyLayout() raid.Layout {
	return raid.Layout{K: 1 + p.r.IntN(2), M: 1 + p.r.IntN(2)}
}

func (p *placementRun) addDisk(n raid.NodeID) { p.addDisks(p.anyClass(), 2+p.gib(16), n) }

// request proposes a command as a node does: only if its migrations could complete.
func (p *placementRun) request(c Body) error {
	if _, err := DryRun(p.State, c); err != nil {
		return err
	}
	return p.Apply(1, c).Err
}

func (p *placementRun) createVolume() error {
	l := p.anyLayout()
	c := statetest.Create(Slot(p.State.NextVolume), l.K, l.M, p.gib(8)<<10)
	c.Thin, c.Class = p.r.IntN(3) == 0, NamedClass(pick(p.r, "", "", "ssd", "hdd", "any"))
	anywhere := *c
	anywhere.Class = NamedClass("any")
	_, possible := p.State.DryRun(&anywhere)
	_, err := p.create(c)
	if err != nil && possible.OK() && !c.Class.Named {
		p.T.Fatalf("a class that nobody named is the reason for a refusal: %v", err)
	}
	return err
}

// grow applies a command that adds extents, and plays the disks and the owner.
func (p *placementRun) grow(v *Volume, c Body) error {
	if err := p.Apply(1, c).Err; err != nil {
		return err
	}
	g := p.State.Volume(v.ID()).Growth
	for _, d := range g.Disks {
		p.Must(1, &Grown{Vol: v.ID(), Gen: g.Gen, Disk: d, UUID: p.State.Disk(d).UUID})
	}
	if err := p.Own(v.ID(), raid.VolumeCommand{Kind: raid.CmdRelease}); err != nil {
		p.T.Fatal(err)
	}
	return p.Own(v.ID(), raid.VolumeCommand{Kind: raid.CmdActivate, F: p.State.Volume(v.ID()).Data.InSync()})
}

// loseDisk fails a disk and has it rebuilt, unless an earlier one is still lost.
func (p *placementRun) loseDisk() error {
	d := p.anyDisk()
	if slices.ContainsFunc(p.State.Disks, func(d Disk) bool { return d.State != DiskOK }) ||
		slices.ContainsFunc(p.State.Volumes, func(v *Volume) bool { return len(v.Whole()) < len(v.Data.Members) }) {
		return ErrInUse
	}
	p.fail(d.ID)
	return p.Apply(1, &DiskEvacuate{Disk: d.ID, Gen: d.AttachGen, Remove: true}).Err
}

// staysInClass checks that a volume has come to a disk outside its class only for a reason, and
// will leave it again.
func (p *placementRun) staysInClass(_ string, was, v *Volume) error {
	if !v.Choice.Class.Name.Specific() {
		return nil
	}
	lost, strayed := false, false
	for _, d := range p.before.Disks {
		if now := p.State.Disk(d.ID); was != nil && was.Uses(d.ID) {
			lost = lost || now == nil || now.State != DiskOK
			strayed = strayed || d.Class != v.Choice.Class.Name || (now != nil && now.Class != d.Class)
		}
	}
	for _, id := range v.Data.Disks() {
		switch {
		case p.State.Disk(id).Class == v.Choice.Class.Name || (was != nil && was.Uses(id)) || strayed:
		case v.Choice.Class.Named && !lost:
			return fmt.Errorf("it has come to disk %d", id)
		case !v.Choice.Borrowed.Has(id):
			return fmt.Errorf("it would stay on disk %d", id)
		}
	}
	return nil
}

// isRebuilt checks that no shard stays on a lost disk while any disk, of whatever class, could take
// it.
func (p *placementRun) isRebuilt(_ string, _, v *Volume) error {
	space := p.State.Space().Only(p.State.Eligible(BlocksMigration))
	anyClass := *v
	anyClass.Choice = Choice{}
	for no, x := range v.Data.Extents {
		for _, shard := range x.Shards {
			for i := 0; p.State.Lost(p.State.Disk(shard.Disk)) && i < len(space) && !v.Choice.Busy(); i++ {
				move := ShardMove{Extent: uint32(no), From: shard.Disk, To: space[i].ID}
				if _, err := move.Check(p.State, &anyClass); err == nil && space[i].FreeMiB >= int64(x.Regions) {
					return fmt.Errorf("%+v is left undone", move)
				}
			}
		}
	}
	return nil
}

// staysWhenRelabelled checks that a new class of a disk moves only shards that were waiting to
// move.
func (p *placementRun) staysWhenRelabelled(operation string, was, v *Volume) error {
	sameClass := func(a, b Disk) bool { return a.Class == b.Class }
	switch {
	case operation != "relabel" || reflect.DeepEqual(was.Data.Extents, v.Data.Extents):
	case p.wasWaiting() || len(was.Choice.Borrowed) > 0:
	case len(awaitingResync(p.before)) > 0:
		// They can get other destinations, and shards of any volume may then make space for them.
	case p.before.Moving.Rebalances() && slices.EqualFunc(p.before.Disks, p.State.Disks, sameClass):
		// Setting the class that a disk already has does not suspend rebalancing.
	default:
		return fmt.Errorf("it has moved from %v to %v", was.Data.Disks(), v.Data.Disks())
	}
	return nil
}

// wasWaiting reports whether migrations were blocked or unfinished before the operation.
func (p *placementRun) wasWaiting() bool {
	return len(Migrations(p.before, CurrentOptions(p.before)).Blocked) > 0 ||
		slices.ContainsFunc(p.before.Volumes, func(v *Volume) bool {
			crowded := v.Choice.PerRack > 0 && mostInRack(p.before, v.Data.Extents) > v.Choice.PerRack
			return v.Separating || crowded || len(v.Destinations()) > 0
		})
}

// awaitingResync returns the migrations that an operator has requested, and that wait for their
// volume's resync. Resyncs never end in this test.
func awaitingResync(s *State) (steps []Step) {
	for _, m := range Migrations(s, CurrentOptions(s)).Moves {
		v := s.Volume(m.Vol)
		if (m.Why == MoveEvacuate || m.Why == MoveChosen) && len(v.Whole()) < len(v.Data.Members) {
			steps = append(steps, m)
		}
	}
	return steps
}
