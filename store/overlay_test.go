package store

import (
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

// A replay finds a record that was copied forward behind a newer one of the same block. Only the newer one is written in place: two writes of
// one place at a time end in any order.
func TestARecordCopiedForwardIsSuperseded(t *testing.T) {
	v, a := newVolume(7), &applier{space: &space{}}
	block := []raid.Block{{Gen: 1, No: 5}}
	newer := &record{Record: &raid.Record{Seq: 10, Blocks: block}, durable: true}
	older := &record{Record: &raid.Record{Seq: 5, Blocks: block}, durable: true}
	v.durable = 10
	v.push(newer)
	v.push(older)
	if by := a.superseded(v, older, idOf(&block[0])); by != newer {
		t.Errorf("the older one would be written, too (%v)", by)
	}
	if by := a.superseded(v, newer, idOf(&block[0])); by != nil {
		t.Errorf("the newer one would be left out for %d", by.Seq)
	}
}

func TestTheOverlayMatchesAModel(t *testing.T) {
	var o overlay
	model, rng := map[blockID][]image{}, rand.New(rand.NewPCG(1, 1))
	for step := range 4000 {
		id := blockID{no: 5 * rng.Uint32N(4)}
		versions, growing := model[id], step/500%2 == 0
		if len(versions) == 0 || (rng.IntN(4) > 0) == growing {
			added := image{rec: &record{}}
			o.add(id, added)
			model[id] = append(versions, added)
		} else {
			i := rng.IntN(2) * rng.IntN(len(versions))
			gone := versions[i]
			for range 2 { // the second time it is absent
				o.drop(id, func(im image) bool { return im == gone })
			}
			model[id] = slices.Delete(versions, i, i+1)
		}
		var got []image
		o.each(id, func(im image) { got = append(got, im) })
		found := o.last(id, func(image) bool { return true }) != nil
		if !slices.Equal(got, model[id]) || found != (len(got) > 0) {
			t.Fatalf("step %d: block %d has %d versions, want %d", step, id.no, len(got), len(model[id]))
		}
	}
}

func TestOverwritingABlockAllocatesNothing(t *testing.T) {
	var o overlay
	first, second := image{rec: &record{}}, image{rec: &record{}}
	allocations := testing.AllocsPerRun(1000, func() {
		o.add(blockID{}, first)
		o.add(blockID{}, second)
		o.drop(blockID{}, func(im image) bool { return im == first })
		o.drop(blockID{}, func(im image) bool { return im == second })
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}
