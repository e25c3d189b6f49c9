package front

import "fmt"

// idleLookNs returns the time between two checks of an idle mapped volume's snapshots and space.
// It is a second, and grows above 1,000 volumes, so that the checks cost no more CPU time in total.
func idleLookNs(fr *Front) int64 { return max(second, int64(len(fr.vols))*ms) }

// idleUntilNs returns until when a volume needs no visit, unless it gets an input. It returns 0 if
// the volume has work in progress. Whoever adds work to a visit has to add its condition here.
func (v *Volume) idleUntilNs() int64 {
	c := v.Conf
	if c.Growth != nil || c.Planned != nil || len(c.Data.Dests) > 0 || len(c.PendingShards()) > 0 {
		return 0
	}
	untilNs := targetIdleUntilNs(v)
	for _, x := range v.shown.slots {
		if x.Owner != v.Owner {
			return 0
		}
		untilNs = min(untilNs, targetIdleUntilNs(x))
	}
	if v.Owner != nil {
		untilNs = min(untilNs, v.Owner.IdleUntilNs())
	}
	if v.Map != nil && untilNs != 0 {
		untilNs = min(untilNs, v.Map.IdleUntilNs(v.scheduled.busyNs, idleLookNs(v.scheduled.in.fr)))
	}
	return untilNs
}

// targetIdleUntilNs is idleUntilNs for what a volume and an exported snapshot have in common.
func targetIdleUntilNs(v *Volume) int64 {
	switch {
	case v.placed.index != 0 || len(v.reservations.calls) > 0:
		return 0
	case v.Owner == nil && v.handoff.overNs == 0:
		return never
	case !v.Serving() || !v.opened || v.handoff.beganNs != 0 || len(v.controls)+len(v.limiter.held) > 0:
		return 0
	case v.announcements.times < len(announceAfter) && v.Conf.Slot.ShelfIndex() == 0:
		// The first announcements should be punctual. But thousands of volumes that wait for them
		// would slow every turn, so those of further shelves rely on their timers.
		return 0
	}
	return v.announcements.nextNs
}

// waitsUntilNs returns until when only an input or a Tick can give the volume work, or 0.
func (v *Volume) waitsUntilNs() int64 {
	serves := v.Owner != nil && len(v.shown.slots) == 0 && targetIdleUntilNs(v) != 0
	if !serves || (v.Map != nil && !v.Map.Waits()) {
		return 0
	}
	return v.Owner.WaitsUntilNs()
}

// MissedWork scans all volumes, as turns would without the ready list, and returns an error if one
// that sleeps or waits has work. Tests and the simulator call it after each turn.
func (s *Schedule) MissedWork() error {
	for _, v := range s.fr.vols {
		at := &v.scheduled
		switch {
		case at.waits && s.fr.now >= at.untilNs: // the next Tick ends its wait
		case at.waits && v.waitsUntilNs() <= s.fr.now:
			return fmt.Errorf("volume %d has got work while it waits", v.ID)
		case at.waits:
			if fx := v.Owner.Turn(); fx.Any() {
				return fmt.Errorf("the owner of volume %d waits although it has work: %+v", v.ID, *fx)
			}
		case v.shown.of != nil || at.ready || at.queued:
		case at.untilNs <= s.tickedNs:
			return fmt.Errorf("volume %d sleeps although its timer has expired", v.ID)
		case v.idleUntilNs() == 0:
			return fmt.Errorf("volume %d has got work without being woken", v.ID)
		case v.Owner != nil && s.fr.now < at.untilNs:
			v.Owner.Tick(s.fr.now)
			if fx := v.Owner.Turn(); fx.Any() {
				return fmt.Errorf("the owner of volume %d sleeps although it has work: %+v", v.ID, *fx)
			}
		}
	}
	return nil
}
