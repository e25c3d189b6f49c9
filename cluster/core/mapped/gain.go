package mapped

import (
	"errors"
	"math"
	"slices"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap"
)

// No snapshot is deleted for lack of space until a walk of the block map has shown what that gains.
// Snapshots share blocks, so the walk covers all that could be deleted. They are then deleted one
// at a time, the oldest first, and the walk is repeated before each.

const (
	allBlocks = math.MaxUint64
	// gainLifeNs is how long a count is remembered while nothing asks for it.
	gainLifeNs = 2 * second
	// measureEveryNs is the interval at which holdings are counted while a volume lacks space.
	measureEveryNs = 60 * second
)

// Benefit is what deleting a list of snapshots would achieve.
type Benefit struct {
	Blocks   uint64 // at least this many become free
	Parts    int    // of the pool, which can then be returned for another volume
	Unblocks bool   // a waiting write can then overwrite its blocks in place

	helps bool // the volume's own writes
}

// ownBenefit judges a deletion for the volume's own writes. Before any write has to wait, a
// deletion is worthwhile only if it frees a hundredth of the pool.
func (m *Map) ownBenefit(list []blockmap.Snapshot) (b Benefit, known bool) {
	if len(list) == 0 {
		return b, true
	}
	space := m.Blocks.Space()
	worthwhile := max(space.Pool/100, fullBlocks)
	b.Blocks, known = m.freedBy(list, worthwhile)
	b.Unblocks = m.full() && m.Blocks.Snapshots.Unblocks(generations(list))
	resumes := m.full() && space.Free+b.Blocks >= fullBlocks
	b.helps = b.Blocks >= worthwhile || resumes || b.Unblocks
	return b, known
}

// scheduledBenefit is ownBenefit for scheduled snapshots. They also have to go if they share their
// blocks with recovery points, so that only the deletion of both helps.
func (m *Map) scheduledBenefit(scheduled, points []blockmap.Snapshot) (b Benefit, known bool) {
	b, known = m.ownBenefit(scheduled)
	if !known || b.helps || len(scheduled) == 0 || len(points) == 0 {
		return b, known
	}
	ofPoints, known := m.ownBenefit(points)
	if !known || ofPoints.helps {
		return b, known
	}
	return m.ownBenefit(slices.Concat(scheduled, points))
}

// gain is a count of the blocks that deleting some snapshots would free. Hosts' writes can only
// raise that number, so it stays a lower bound until the volume is rolled back.
type gain struct {
	gens      []uint32
	enough    uint64
	rollbacks uint32

	blocks    uint64
	known     bool
	counting  bool
	tally     *blockmap.Tally // unfinished; a deletion may interrupt it every minute
	usedNs    int64
	recountNs int64
}

// freedBy returns how many blocks deleting some snapshots would free, and may stop counting at
// enough. The first call starts to count in the background, and later calls get the result.
func (m *Map) freedBy(list []blockmap.Snapshot, enough uint64) (blocks uint64, known bool) {
	r, node := &m.reclaim, m.v.node
	gens := generations(list)
	r.gains = slices.DeleteFunc(r.gains, func(g *gain) bool {
		return g.rollbacks != m.v.Conf.Rollbacks() || (!g.counting && node.now-g.usedNs > gainLifeNs)
	})
	i := slices.IndexFunc(r.gains, func(g *gain) bool { return g.enough == enough && slices.Equal(g.gens, gens) })
	if i < 0 {
		i = len(r.gains)
		r.gains = append(r.gains, &gain{gens: gens, enough: enough, rollbacks: m.v.Conf.Rollbacks()})
	}
	g := r.gains[i]
	g.usedNs = node.now
	if !g.counting && g.blocks < enough && node.now >= g.recountNs {
		g.counting = true
		beganNs := node.now
		if g.tally == nil {
			g.tally = blockmap.NewTally(gens...)
		}
		m.count(g.tally, enough, func(ok bool) {
			g.counting = false
			if ok {
				g.blocks, g.known = g.tally.Blocks, true
				g.tally = nil
				g.recountNs = node.now + max(lookNs, 10*(node.now-beganNs))
			}
		})
	}
	return g.blocks, g.known
}

// count advances a tally until it is complete or has enough blocks. ok is false if it has to be
// resumed. If a part of a snapshot's map is lost, the count continues with the next snapshot.
func (m *Map) count(tally *blockmap.Tally, enough uint64, then func(ok bool)) {
	m.Ask(func(k *blockmap.Keeper, token uint64) { k.Count(token, tally) }, func(r blockmap.Result) {
		if errors.Is(r.Err, blockmap.ErrLost) && !tally.Done() {
			tally.Skip()
			r.Err = nil
		}
		if r.Err == nil && !tally.Done() && tally.Blocks < enough {
			m.count(tally, enough, then)
			return
		}
		then(!errors.Is(r.Err, blockmap.ErrBusy))
	})
}

func generations(list []blockmap.Snapshot) (gens []uint32) {
	for i := range list {
		gens = append(gens, list[i].Gen)
	}
	return gens
}

// measurement has the counted size of each kind of holding. The estimate of heldBlocks misses
// blocks that hosts have trimmed, so status could overlook the largest holder.
type measurement struct {
	counting bool
	lookNs   int64 // when to look for changed holdings
	kinds    [wire.HoldKinds + 1]struct {
		gens    []uint32
		blocks  uint64
		againNs int64
	}
}

// bytes returns the counted size of a holding, or 0 if one of the counted snapshots has left it.
func (x *measurement) bytes(h *holding) uint64 {
	counted := &x.kinds[h.Kind]
	n := len(counted.gens)
	if n > len(h.snapshots) || !slices.Equal(counted.gens, generations(h.snapshots[:n])) {
		return 0
	}
	return counted.blocks * raid.BlockBytes
}

// Measure counts what the volume's snapshots hold, for status, unless that was done recently. It
// reports whether a count is running.
func (m *Map) Measure() bool {
	x, node := &m.reclaim.measured, m.v.node
	if !m.admits || m.upkeep.deleting || len(m.upkeep.have.Snapshots) == 0 {
		return false
	}
	if x.counting || node.now < x.lookNs {
		return x.counting
	}
	for _, h := range holdings(m.v, &m.upkeep.have) {
		counted := &x.kinds[h.Kind]
		gens := generations(h.snapshots)
		recent := node.now < counted.againNs && slices.Equal(gens, counted.gens)
		if len(gens) == 0 || recent {
			continue
		}
		x.counting = true
		tally := blockmap.NewTally(gens...)
		m.count(tally, allBlocks, func(bool) {
			x.counting = false
			counted.gens, counted.blocks = gens, tally.Blocks
			counted.againNs = node.now + measureEveryNs
		})
		return true
	}
	x.lookNs = node.now + measureEveryNs/10
	return false
}
