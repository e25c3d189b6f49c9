package mapped

import (
	"errors"

	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/rule"
)

// shrinking is how an owner returns the space that its volume's pool does not need
// (membership.Shrink).
type shrinking struct {
	sinceMs int64 // since when the pool has parts to spare; 0: it has none
	restMs  int64 // after it could not vacate them: when it tries again
	askedNs int64 // its last proposal
	ver     uint64
	busy    bool // a step is under way
	passes  int  // over the map
}

const (
	spareMs   = 60_000 // parts stay unused for this long before they are returned: hosts may be about to write again
	restMs    = 3600_000
	passesMax = 3 // the second one finds that they are empty
)

// backsOff reports whether the pool has recently failed to vacate its last parts.
func (s *shrinking) backsOff(nowMs int64) bool { return nowMs < s.restMs && nowMs >= s.restMs-restMs }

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
	free := m.Blocks.Space().Free * raid.BlockBytes
	switch c.ShrinkStage() {
	case membership.ShrinkNone:
		s.passes = 0
		switch parts := c.PartsNeeded(free); {
		case parts == len(c.Pool.Parts) || m.upkeep.deleting || !c.MayShrink():
			s.sinceMs = 0
		case s.sinceMs == 0 || nowMs < s.sinceMs:
			s.sinceMs = nowMs
		case nowMs-s.sinceMs >= spareMs && !s.backsOff(nowMs):
			v.proposeShrink(parts, membership.ShrinkLeaving)
		}
	case membership.ShrinkLeaving:
		s.sinceMs = 0
		switch {
		case s.passes >= passesMax:
			s.restMs = nowMs + restMs
			fallthrough
		case !c.FitsInParts(c.Pool.Shrink.Parts, free) || !c.MayShrink():
			v.proposeShrink(c.Pool.Shrink.Parts, membership.ShrinkNone)
		case !s.busy && !m.upkeep.deleting:
			s.busy = true
			v.vacate(c.Pool.Shrink.Parts, 0)
		}
	case membership.ShrinkEmpty:
		if v.node.Backups.Know(c.Pool.Shrink.Index, c.Data.Layout.M) || rule.Off("SHRINK_UNCOPIED") {
			v.proposeShrink(c.Pool.Shrink.Parts, membership.ShrinkKnown)
		} else {
			v.node.Wants.Copies = true
		}
	case membership.ShrinkKnown: // the node hands the volume over
	}
}

// vacate moves blocks out of the parts to be returned, one step after the other.
func (v *Volume) vacate(parts int, from uint64) {
	m, s, began := v.Map, &v.Map.shrink, *v.Conf.Pool.Shrink
	m.Ask(func(k *blockmap.Keeper, token uint64) { k.Vacate(token, from) }, func(r blockmap.Result) {
		switch now := v.Conf.Pool.Shrink; {
		case now == nil || *now != began || errors.Is(r.Err, blockmap.ErrBusy):
			// The map may have used these parts meanwhile.
		case r.Err != nil:
			s.passes = passesMax
		case r.Empty:
			v.proposeShrink(parts, membership.ShrinkEmpty)
		case r.More:
			v.vacate(parts, r.Next)
			return
		default:
			s.passes++
		}
		s.busy = false
	})
}

// proposeShrink asks for a stage, once a second for each version of the volume.
func (v *Volume) proposeShrink(parts int, stage membership.ShrinkStage) {
	if s := &v.Map.shrink; s.ver != v.Conf.Data.Ver || v.node.now-s.askedNs >= second {
		s.ver, s.askedNs = v.Conf.Data.Ver, v.node.now
		v.node.Wants.Commands = append(v.node.Wants.Commands,
			&membership.ShrinkPool{Vol: v.ID, Ver: s.ver, Parts: parts, Stage: stage})
	}
}
