package mapped

import (
	"cmp"
	"errors"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
	"clade/raid/blockmap"
)

// shrinking is how an owner returns the space that its volume's pool does not need
// (membership.Shrink).
type shrinking struct {
	sinceMs int64 // since when the pool has parts to spare; 0: it has none
	askedNs int64 // its last proposal
	ver     uint64
	blocked blockage
	attempt
}

// blockage says that blocks which cannot move pin the first parts of a pool. The parts behind them
// are still returned.
type blockage struct {
	parts        int // 0: nothing is pinned
	wanted       int // the parts that the pool was to keep
	cause        error
	atMs, waitMs int64
	repairs      repairs // at that time
}

// repairs changes whenever blocks that could not move may have become movable.
type repairs struct {
	scrubs, rewrites uint64
	featureLevel     int
}

func (v *Volume) repairs() repairs {
	return repairs{v.Owner.Status().Scrub.Asked, v.Map.Blocks.Snapshots.Sweep.Status().Repaired,
		v.node.Known.State.FeatureLevel}
}

// attempt is the latest attempt to vacate the last parts.
type attempt struct {
	current  membership.Shrink
	passes   int   // over the map, and steps that have failed
	obstacle error // why blocks were left behind
	empty    bool
	beganNs  int64
	beganAt  float64 // vacatedShare at that time
}

const (
	spareMs   = 60_000 // parts stay unused for this long before they are returned: hosts may be about to write again
	passesMax = 3      // the first may be partial. Leaked blocks belong to no tree, so they never leave

	// deletionWaitMs bounds the wait for a deletion, which may free blocks that would have to move.
	deletionWaitMs = 5 * 60_000
)

var shrinkRetriesMs = backoff.New[int64](2*spareMs, 3600_000)

// pinnedParts returns how many parts the pool has to keep, however few blocks they hold.
func (v *Volume) pinnedParts() int { return max(v.Map.shrink.blocked.parts, 1) }

// partsNeeded returns how many parts the pool should keep unless another volume lacks space.
func (v *Volume) partsNeeded() int {
	use := v.Map.poolUse()
	use.FreeBytes -= min(use.FreeBytes, v.keptWorkspace())
	if v.Map.Flatten.copying() { // a flatten needs a reserve beyond the volume's size
		use.Unbounded, use.Borrowed = true, false
	}
	return v.Conf.PartsNeeded(use)
}

// confined returns to how many parts of its pool a volume is confined; 0: to none.
func confined(mv *membership.Volume) int {
	if s := mv.Pool.Shrink; s != nil {
		return s.Parts
	}
	return 0
}

// shrinkStep does what is due.
func (v *Volume) shrinkStep() {
	m, c, s, nowMs := v.Map, v.Conf, &v.Map.shrink, v.node.nowMs()
	m.Blocks.Confine(confined(c))
	if !m.upkeep.deleting && c.PoolLacksMiB(m.poolUse()) > 0 {
		m.Blocks.KeepBorrowed()
	}
	switch c.ShrinkStage() {
	case membership.ShrinkNone:
		if b := &s.blocked; b.parts != 0 && (nowMs < b.atMs || nowMs-b.atMs >= b.waitMs || b.repairs != v.repairs()) {
			b.parts = 0
		}
		switch parts := v.partsNeeded(); {
		case parts == len(c.Pool.Parts) || !c.MayShrink():
			s.sinceMs = 0
		case s.sinceMs == 0 || nowMs < s.sinceMs:
			s.sinceMs = nowMs
		case m.upkeep.deleting && nowMs-s.sinceMs < deletionWaitMs:
		case nowMs-s.sinceMs >= spareMs && v.pinnedParts() < len(c.Pool.Parts):
			v.proposeShrink(max(parts, v.pinnedParts()), membership.ShrinkLeaving)
		}
	case membership.ShrinkLeaving:
		if s.current != *c.Pool.Shrink {
			s.attempt = attempt{current: *c.Pool.Shrink, beganNs: v.node.now, beganAt: v.vacatedShare()}
		}
		switch {
		case !c.FitsInParts(c.Pool.Shrink.Parts, m.poolUse()) || !c.MayShrink():
			s.sinceMs = 0
			fallthrough
		case s.passes >= passesMax:
			v.proposeShrink(c.Pool.Shrink.Parts, membership.ShrinkNone)
		case s.empty:
			v.proposeShrink(c.Pool.Shrink.Parts, membership.ShrinkEmpty)
		}
	case membership.ShrinkEmpty:
		if v.node.Backups.Know(c.Pool.Shrink.Index, c.Data.Layout.M) {
			v.proposeShrink(c.Pool.Shrink.Parts, membership.ShrinkKnown)
		} else {
			v.node.Wants.Copies = true
		}
	case membership.ShrinkKnown: // the node hands the volume over
	}
}

// vacates reports whether blocks have to be moved out of the parts to be returned.
func (v *Volume) vacates() bool {
	s := &v.Map.shrink
	return v.Conf.ShrinkStage() == membership.ShrinkLeaving && v.Conf.MayShrink() &&
		s.current == *v.Conf.Pool.Shrink && !s.empty && s.passes < passesMax
}

// vacated takes the result of a step that began during the given Shrink.
func (v *Volume) vacated(began membership.Shrink, r blockmap.Result) {
	s := &v.Map.shrink
	if s.current != began || errors.Is(r.Err, blockmap.ErrBusy) { // the map may have used these parts meanwhile
		return
	}
	s.obstacle, s.empty = cmp.Or(r.Err, r.Skipped, s.obstacle), r.Empty
	if r.More || r.Empty {
		return
	}
	s.passes++
	if s.passes == passesMax {
		// An obstacle such as an unwritable head must not cause the same attempt again.
		parts := max(v.Map.Blocks.OccupiedParts(), began.Parts+1)
		s.blocked = blockage{parts: parts, wanted: began.Parts, cause: s.obstacle, atMs: v.node.nowMs(),
			waitMs: shrinkRetriesMs.Next(s.blocked.waitMs), repairs: v.repairs()}
	}
}

// proposeShrink asks for a stage, once a second for each version of the volume.
func (v *Volume) proposeShrink(parts int, stage membership.ShrinkStage) {
	if s := &v.Map.shrink; s.ver != v.Conf.Data.Ver || v.node.now-s.askedNs >= second {
		s.ver, s.askedNs = v.Conf.Data.Ver, v.node.now
		v.node.Wants.Commands = append(v.node.Wants.Commands,
			&membership.ShrinkPool{Vol: v.ID, Ver: s.ver, Parts: parts, Stage: stage})
	}
}

// vacatedShare returns how much of the volume the current pass has scanned, from 0 to 1.
func (v *Volume) vacatedShare() float64 {
	scanned := v.Map.Blocks.Snapshots.Sweep.Status().VacateAt * raid.BlockBytes
	return min(float64(scanned)/float64(v.Conf.SizeBytes()), 1)
}

func (v *Volume) shrinkReport() (out wire.ShrinkReport) {
	s, c := &v.Map.shrink, v.Conf
	parts := cmp.Or(confined(c), v.partsNeeded())
	out.Moving = c.ShrinkStage() != membership.ShrinkNone
	switch {
	case v.vacates():
		share := v.vacatedShare()
		out.Percent, out.Seconds = int(100*share), (v.node.now-s.beganNs)/second
		if s.passes == 0 && share > s.beganAt {
			out.Left = int64(float64(out.Seconds) * (1 - share) / (share - s.beganAt))
		}
	case out.Moving && (s.empty || c.ShrinkStage() > membership.ShrinkLeaving):
		out.Percent = 100
	case !out.Moving && s.blocked.parts != 0:
		if c.FitsInParts(s.blocked.wanted, v.Map.poolUse()) { // another volume may have asked for more
			parts = min(parts, s.blocked.wanted)
		}
		out.Obstacle = cmp.Or(errorText(s.blocked.cause),
			"it holds blocks that were leaked when its block map was damaged")
	}
	out.Bytes = (c.Pool.Parts[len(c.Pool.Parts)-1] - c.Pool.Parts[parts-1]) * raid.BlockBytes
	return out
}
