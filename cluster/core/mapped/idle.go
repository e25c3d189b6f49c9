package mapped

import (
	"clade/membership"
	"clade/raid/blockmap"
)

// NextNs returns when a mapped volume needs the next turn at the latest, apart from its owner's
// ticks.
func (m *Map) NextNs() int64 {
	next := m.Blocks.Clone.NextNs()
	if endNs, holding := m.Blocks.Snapshots.Sets.HoldEndNs(); holding {
		next = min(next, endNs)
	}
	hasWork := m.admits && (m.upkeep.deleting || m.upkeep.lookedNs == 0 || m.Flatten.copying() || m.v.hasSweepTurn())
	if hasWork || m.closed > 0 || len(m.calls) > 0 || m.Member.rollback.closed {
		return min(next, m.upkeep.nextNs)
	}
	return next
}

// IdleUntilNs returns until when the block map and its upkeep need no visit, or 0. busyNs is when
// the volume last had work, and intervalNs the time between two checks of an idle volume.
func (m *Map) IdleUntilNs(busyNs, intervalNs int64) int64 {
	v, u := m.v, &m.upkeep
	calls := len(m.asks) + len(m.ios) + len(m.calls) + len(m.pins.proposals) + m.Fetches.Open()
	switch {
	case !m.admits || m.more || m.again || m.closed > 0 || calls > 0 || !m.Blocks.Idle() || !m.Flatten.idle():
		return 0
	case !m.Member.idle() || m.Evicting() || !u.repair.idle() || v.hasSweepTurn():
		return 0
	case !u.known || u.lookedNs == 0 || u.deleting || u.cannotGrow || u.fullNs != 0 || u.ver != v.Conf.Data.Ver:
		return 0
	case v.Conf.ShrinkStage() != membership.ShrinkNone || v.PoolWant().MostMiB > 0:
		return 0
	}
	snapshotSoon := v.schedule(&u.have).Due(v.node.Known.clockAt(u.lookedNs+intervalNs), u.have.TakenMs, false)
	if (snapshotSoon && !m.Replica()) || u.lookedNs <= busyNs { // or its report would stay outdated
		return u.lookedNs + lookNs
	}
	return u.lookedNs + intervalNs
}

// idle reports whether the volume is no clone, or one whose flatten has nothing left to do.
func (f *Flattener) idle() bool {
	o := f.v.Conf.Origin
	if o == nil {
		return true
	}
	p, known := f.v.Map.Blocks.Clone.Progress()
	notStarted := o.State == membership.Linked && p.Done == 0
	finished := !o.Pins() && p.Done >= p.Blocks
	return known && (notStarted || finished)
}

// Waits reports whether the map has nothing to do before the next input or Tick.
func (m *Map) Waits() bool {
	calls := len(m.asks) + len(m.calls) + m.Fetches.Open() + m.Blocks.Waiting()
	return m.admits && !m.more && !m.again && calls == 0 && m.NextNs() == blockmap.NeverNs
}
