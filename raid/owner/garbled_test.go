package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

// garble returns an answer, or, in histories with garbled answers, now and then one that does not fit what was asked for; it may come
// again later. Which batches are durable is told truly: nothing protects from a disk that lies about that alone.
func (h *history) garble(l *link, r *DiskReply) *DiskReply {
	if !h.garbling || h.healthy || l.zombie {
		return r
	}
	n := h.rng.IntN(60)
	if n < 4 {
		l.replies = append(l.replies, r)
	}
	g := *r
	switch {
	case n < 8 && (g.Kind == RepRead || g.Kind == RepRegions || g.Kind == RepVerified):
		g.ID += 1 << 50
	case n < 9 && g.Kind == RepRead:
		g.First += BlocksPerRegion
	case n < 10:
		g.R += Seq(h.rng.IntN(1 << 40))
	case n < 12 && len(g.Blocks) > 0:
		g.Blocks = g.Blocks[:h.rng.IntN(len(g.Blocks))]
	case n < 14 && len(g.Blocks) > 0:
		g.Blocks = append(slices.Clone(g.Blocks), g.Blocks[0])
	case n < 17 && len(g.Blocks) > 0:
		g.Blocks = slices.Clone(g.Blocks)
		g.Blocks[h.rng.IntN(len(g.Blocks))] = [][]byte{nil, {}, make([]byte, 512), make([]byte, 2*BlockBytes)}[h.rng.IntN(4)]
	case n < 20 && len(g.Regions) > 0:
		g.Regions = [][]Seq{nil, append(slices.Clone(g.Regions), 1), g.Regions[:len(g.Regions)-1]}[h.rng.IntN(3)]
	case n < 21:
		g.Kind, g.Nack, g.Err = RepNack, NackRefused, "garbled"
	case n < 22 && g.Kind == RepRead:
		g.Kind = RepFilled
	}
	return &g
}

// TestGarbledHistories: answers that come twice or do not fit cost time, never data, and no request ends twice.
func TestGarbledHistories(t *testing.T) {
	if testing.Short() {
		t.Skip("takes many seconds")
	}
	live(t, 1000, func(h *history) { h.garbling = true })
}

// TestSuspendedHistories: all disks may be away at a time, or one for a moment though its node goes on. When they are back, everything goes on,
// whatever they have answered.
func TestSuspendedHistories(t *testing.T) {
	if testing.Short() {
		t.Skip("takes many seconds")
	}
	live(t, 5000, func(h *history) { h.many, h.garbling = true, h.rng.IntN(2) == 0 })
}

func (l *link) arrived(r DiskRequest) {
	if is[*ReqStart](r) {
		l.start = r
	}
}

// blip takes a disk out of use for a moment, though its node goes on: what was asked of it is lost, and the owner is told.
func (h *history) blip(w *world) {
	l := w.links[h.disks[h.rng.IntN(len(h.disks))].ID()]
	if l == nil || w.dead || h.down[l.d] {
		return
	}
	for range min(len(l.reqs), h.rng.IntN(20)) {
		l.arrived(l.reqs[0])
		l.reqs = l.reqs[1:]
	}
	h.logf("disk %d is gone for a moment", l.d)
	if l.start != nil {
		l.replies = append(l.replies, &DiskReply{Kind: RepNack, Nack: NackGone, Vol: l.start.Env().Vol, Disk: l.d, Epoch: l.start.Env().Epoch, Stream: l.start.Env().Stream, Err: "not open"})
	}
}

// live plays histories that are bent, from a seed on.
func live(t *testing.T, from uint64, bend func(*history)) {
	for seed := from + 1; seed <= from+uint64(histories()) && !t.Failed(); seed++ {
		h := newHistory(t, seed)
		bend(h)
		func() {
			defer func() {
				if p := recover(); p != nil {
					t.Fatalf("seed %d: step %d: panic: %v", seed, h.step, p)
				}
				if t.Failed() {
					t.Logf("seed %d", seed)
				}
			}()
			h.live()
		}()
	}
}
