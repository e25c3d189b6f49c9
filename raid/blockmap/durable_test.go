package blockmap

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

var cuts = flag.Int("cuts", 100, "histories that end with lost caches")

// A lossyRun ages a small volume with writes, trims, snapshots, deletions and moves. Then the power
// fails, and each block returns to any of its versions from the last cacheNs. A block that no host
// wrote in that time must be right or unreadable, and nothing may change it afterwards.
type lossyRun struct {
	*straight
	rnd *rand.Rand

	live      volumeModel
	snapshots map[uint32]*volumeModel
	deleted   map[uint32]*volumeModel // they may return
	versions  map[uint64][]blockVersion
	last      uint64 // the last value that was written
	churnAt   uint64
	chosen    uint64 // a bit for the places that the current pass moves
}

const cacheNs = 24 // a step takes 1 ns

// volumeModel holds each block's value, and when a host has last written it.
type volumeModel [logical]struct {
	value     uint64
	writtenNs int64
}

type blockVersion struct {
	sinceNs int64
	data    []byte
}

const unreadableValue = ^uint64(0)

func newLossyRun(t testing.TB, seed uint64) *lossyRun {
	rnd := rand.New(rand.NewPCG(seed, 2))
	home := pick[uint64](rnd, 0, 0, logical)
	c := Config{Volume: 7, Home: home, Blocks: logical, Parts: []uint64{home + 480}, K: 2, UnitBlocks: 1,
		Seals: true, DurableNs: cacheNs + 1}
	r := &lossyRun{straight: newStraight(t, c), rnd: rnd, snapshots: map[uint32]*volumeModel{},
		deleted: map[uint32]*volumeModel{}, versions: map[uint64][]blockVersion{}}
	r.nowNs = 2 * cacheNs
	r.takeOver(c)
	return r
}

func (r *lossyRun) takeOver(c Config) {
	s := small
	s.stepMaps, s.stepPages, s.sweepEntries, s.moveBlocks = 6, 3, 1000, 6
	s.relinkBlocks, s.commitBlocks = 2, pick(r.rnd, 8, 30)
	r.m, r.owner.era = newMap(c, s), 0
	r.m.Snapshots.Sweep.AllowRecords(true)
}

func (r *lossyRun) put(l, value uint64) {
	data := filled(0)
	binary.LittleEndian.PutUint64(data, value) // small numbers look like entries
	if r.write(l*perBlock, data) == raid.DoneWrite {
		r.live[l].value, r.live[l].writtenNs = value, r.nowNs
	}
}

func (r *lossyRun) get(gen uint32, l uint64) uint64 {
	data := r.contents(gen, l)
	if data == nil {
		return unreadableValue
	}
	if !isZero(data[8:]) {
		return unreadableValue - 1
	}
	return binary.LittleEndian.Uint64(data)
}

// step does something at random, and records the blocks that it has changed.
func (r *lossyRun) step() {
	r.nowNs++
	k := &r.m.Snapshots
	gens := slices.Sorted(maps.Keys(r.snapshots))
	switch x := r.rnd.IntN(100); {
	case x < 30:
		r.last++
		r.put(r.rnd.Uint64N(logical), pick(r.rnd, r.last, r.last, r.last, 0))
	case x < 34 && len(gens) < 4:
		r.snapshots[r.create(fmt.Sprint("at ", r.nowNs))] = new(r.live)
	case x < 38 && len(gens) > 0:
		gen := pick(r.rnd, gens...)
		r.run(func(k *Keeper, token uint64) { k.Delete(token, gen) })
		r.deleted[gen] = r.snapshots[gen]
		delete(r.snapshots, gen)
	case x < 40:
		r.m.head.next = 0 // the search for free blocks wraps around
	case x < 41:
		r.takeOver(r.m.cfg)
	case x < 60:
		k.Step(true)
		r.settle()
	default:
		if r.churnAt >= logical || r.chosen == 0 {
			r.chosen = r.rnd.Uint64() & r.rnd.Uint64()
		}
		r.ask(func(token uint64) {
			k.Sweep.step(token, func() error {
				return k.Sweep.advance(token, &scan{m: r.m, cursor: &r.churnAt, roots: k.roots(), find: r.m.alloc.find,
					evicts: func(place uint64) bool { return r.chosen>>(place%64)&1 != 0 }})
			})
		})
	}
	for place, data := range r.owner.disk {
		if list := r.versions[place]; len(list) == 0 || !bytes.Equal(list[len(list)-1].data, data) {
			r.versions[place] = append(list, blockVersion{r.nowNs, data})
		}
	}
}

// cut returns blocks to earlier versions, and makes a few of the changed ones unreadable.
func (r *lossyRun) cut() {
	share, torn := pick(r.rnd, 0.1, 0.5, 0.9), pick(r.rnd, 0, 0, 0.05)
	r.owner.lost = map[uint64]bool{}
	for _, place := range slices.Sorted(maps.Keys(r.versions)) {
		list := append([]blockVersion{{data: filled(0)}}, r.versions[place]...)
		recent := slices.IndexFunc(list, func(v blockVersion) bool { return v.sinceNs > r.nowNs-cacheNs })
		if recent < 0 || r.rnd.Float64() >= share {
			continue
		}
		r.owner.disk[place] = pick(r.rnd, list[recent-1], pick(r.rnd, list[recent-1:]...)).data
		r.owner.lost[place] = r.m.allocatable(place) && r.rnd.Float64() < torn
	}
	c := r.m.cfg
	c.Salvages++
	r.takeOver(c)
}

// audit compares all trees with their models, and then adopts what it has read.
func (r *lossyRun) audit(lostFromNs int64) (unreadable int, why string) {
	trees := map[uint32]*volumeModel{0: &r.live}
	for _, s := range r.run((*Keeper).List).Snapshots {
		trees[s.Gen] = r.snapshots[s.Gen]
		if trees[s.Gen] == nil {
			trees[s.Gen] = r.deleted[s.Gen]
		}
	}
	for gen, model := range trees {
		for l := range uint64(logical) {
			got, x := r.get(gen, l), &model[l]
			if gen == 0 && got == unreadableValue {
				unreadable++
			}
			excused := x.writtenNs > lostFromNs || (got == unreadableValue && lostFromNs < r.nowNs)
			if got != x.value && !excused {
				return 0, fmt.Sprintf("block %d of generation %d holds %d, not %d", l, gen, got, x.value)
			}
			x.value = got
		}
	}
	delete(trees, 0)
	r.snapshots = trees
	return unreadable, ""
}

// lossyHistory returns the number of live blocks that the cut has made unreadable, or a complaint.
func lossyHistory(t testing.TB, seed uint64) (unreadable int, why string) {
	r := newLossyRun(t, seed)
	for range 200 + r.rnd.IntN(200) {
		r.step()
	}
	r.cut()
	if unreadable, why = r.audit(r.nowNs - cacheNs); why != "" {
		return 0, "after the cut, " + why
	}
	torn := 0
	for _, lost := range r.owner.lost {
		torn += int(byteOf(lost))
	}
	if counted := int(r.m.Space().Unreadable); counted > unreadable || counted+torn < unreadable {
		return 0, fmt.Sprintf("%d blocks are unreadable, and the map counts %d", unreadable, counted)
	}
	if torn > 0 { // this owner never repairs a block
		return unreadable, ""
	}
	for range 300 {
		r.step()
	}
	if _, why = r.audit(r.nowNs); why != "" {
		return 0, "later, " + why
	}
	return unreadable, ""
}

func TestLostCachesCostOnlyTheLostWrites(t *testing.T) {
	whole := 0
	for seed := range uint64(*cuts) {
		unreadable, why := lossyHistory(t, seed)
		if why != "" {
			t.Fatalf("history %d: %s", seed, why)
		}
		if unreadable == 0 {
			whole++
		}
	}
	t.Logf("%d of %d volumes are whole", whole, *cuts)
	if whole < *cuts*2/3 {
		t.Errorf("only %d of %d volumes are whole", whole, *cuts)
	}
}

func init() {
	anyLoss := violation(func(t testing.TB) string {
		for seed := range uint64(150) {
			if _, why := lossyHistory(t, seed); why != "" {
				return why
			}
		}
		return ""
	})
	for _, name := range []string{"DURABLE_MIRROR", "DURABLE_SOURCE"} {
		stories[name] = anyLoss
	}
	// The head and the table lose a deletion, but writes to the blocks that it has freed are kept.
	stories["DURABLE_MARK"] = func(t testing.TB) string {
		s := newVolumeWithA(t)
		s.m.cfg.DurableNs = cacheNs
		older := s.versions(thin.Home, thin.Home+1)
		s.run(deleteA)
		for range cacheNs - 1 {
			s.nowNs++
			s.m.Snapshots.Step(true)
			s.settle()
		}
		s.reuse()
		s.salvage(older)
		return s.holds(1, 0, 1)
	}
	// The head loses its last seconds, but the pool has shrunk.
	stories["DURABLE_VACATED"] = func(t testing.TB) string {
		c := thin
		c.Parts, c.DurableNs = []uint64{1 << 14, 1 << 15}, cacheNs
		s := newStraight(t, c)
		s.write(0, filled(1))
		s.resumeShrinking()
		heads := []map[uint64][]byte{s.versions(thin.Home)} // after each nanosecond
		for s.nowNs++; !s.vacateStep().Empty; s.nowNs++ {
			if heads = append(heads, s.versions(thin.Home)); len(heads) > 2*cacheNs {
				return "the empty part is never released"
			}
		}
		s.m.cfg.Parts = c.Parts[:1]
		s.salvage(heads[max(0, len(heads)-cacheNs)])
		return s.holds(0, 0, 1)
	}
	// The copy of a move is lost, and all else is kept.
	stories["DURABLE_COPY"] = func(t testing.TB) string {
		s := newSpilt(t)
		s.m.cfg.DurableNs = cacheNs
		s.resumeShrinking()
		s.vacateStep()
		copied, _ := s.m.Snapshots.Sweep.queue.copied[0].blocks[0].to.place()
		for range cacheNs - 1 {
			s.nowNs++
			s.vacateStep()
		}
		s.salvage(map[uint64][]byte{copied: filled(9)})
		return s.holds(0, 0, 1)
	}
}
