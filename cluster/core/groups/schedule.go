package groups

import (
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid/blockmap"
)

// scheduledPrefix begins the names of scheduled sets. It differs from that of a volume's own
// scheduled snapshots, which are due in the same second.
const scheduledPrefix = "auto-set-"

const (
	lookNs          = second
	scheduleRetryNs = 30 * second
	maxScheduled    = 8 // many groups are due at the full hour
	// pointLifeNs is how long the row of a recovery point stays if replication leaves it.
	pointLifeNs = 60 * second
)

// scheduler takes and expires scheduled sets, with the rules of a volume's schedule.
type scheduler struct {
	c       *Coordinator
	nextNs  int64
	retryNs map[membership.GroupID]int64 // after a failure; only for lookups
	pruning []pruning

	points   []*membership.Set // those that existed at pointsNs
	pointsNs int64
}

// pruning is a group that may have more scheduled sets than it keeps.
type pruning struct {
	group    membership.GroupID
	deleting *membership.Set // nil: none has been chosen
	againNs  int64
}

func (s *scheduler) step() {
	now := s.c.now
	s.prune()
	if now.Ns < s.nextNs || now.Clock.NowMs == 0 {
		return
	}
	s.nextNs = now.Ns + lookNs
	s.dropPoints()
	var running []membership.GroupID
	for _, x := range s.c.calls {
		if x.id == 0 {
			running = append(running, x.request.Group)
		}
	}
	for _, g := range now.State.Groups.All {
		keep := blockmap.Schedule(now.State.ScheduleOf(g))
		due := keep.Due(now.Clock, g.TakenMs, false) && now.Ns >= s.retryNs[g.ID]
		if !due || len(g.Volumes) == 0 || g.Rollback != nil || slices.Contains(running, g.ID) {
			continue
		}
		if s.c.IsReplica != nil && s.c.IsReplica(g.Volumes[0]) {
			continue
		}
		if len(running) == maxScheduled {
			return
		}
		running = append(running, g.ID)
		name := blockmap.TimedName(scheduledPrefix, now.Clock.NowMs,
			func(name string) bool { return now.State.Groups.SetNamed(g.ID, name) != nil })
		startTake(s.c.newCall(0, Request{Op: Take, Group: g.ID, Name: name, Kind: membership.SetScheduled}))
	}
}

// ended takes the outcome of a scheduled set.
func (s *scheduler) ended(group membership.GroupID, err error) {
	now := s.c.now
	s.nextNs = 0 // another group may be waiting for its turn
	if err == nil {
		delete(s.retryNs, group)
		s.pruning = append(s.pruning, pruning{group: group})
		return
	}
	if g := now.State.Groups.Group(group); s.retryNs[group] == 0 && g != nil && len(g.Volumes) > 0 {
		s.c.fx.Events = append(s.c.fx.Events, Event{Vol: g.Volumes[0], Failed: true,
			Text: fmt.Sprintf("the scheduled snapshot of group %s failed, and will be tried again every %d s: %v",
				g.Name, scheduleRetryNs/second, err)})
	}
	s.retryNs[group] = now.Ns + scheduleRetryNs
}

// prune deletes the sets that are past their retention, one of each group at a time, and each as a
// whole (G11).
func (s *scheduler) prune() {
	now, fx := s.c.now, &s.c.fx
	var pins membership.SetPins
	left := s.pruning[:0]
	for _, p := range s.pruning {
		if p.deleting != nil && now.State.Groups.Set(p.deleting.ID) == nil {
			fx.Events = append(fx.Events, Event{Vol: p.deleting.Members[0].Vol, Deletes: true,
				Text: fmt.Sprintf("deleted scheduled group snapshot %q, which is past its retention",
					now.State.Groups.SetName(p.deleting))})
			p.againNs = 0
		}
		if now.Ns >= p.againNs {
			if pins == nil {
				pins = now.State.Groups.Pins(now.State.Volumes)
			}
			p.deleting, p.againNs = surplus(now, p.group, pins), now.Ns+proposeAgainNs
			if p.deleting == nil {
				continue
			}
			fx.Commands = append(fx.Commands, &membership.SetDelete{Set: p.deleting.ID})
		}
		left = append(left, p)
	}
	s.pruning = left
}

// surplus returns the oldest set that a group's schedule no longer keeps, or nil.
func surplus(now Now, id membership.GroupID, pins membership.SetPins) *membership.Set {
	groups := &now.State.Groups
	g := groups.Group(id)
	if g == nil || blockmap.Schedule(now.State.ScheduleOf(g)).Off() {
		return nil
	}
	sets := slices.DeleteFunc(groups.SetsOf(id), func(x *membership.Set) bool { return !groups.Expendable(x, pins) })
	var list []blockmap.Snapshot
	for i, x := range sets {
		list = append(list, blockmap.Snapshot{Gen: uint32(i + 1), TimeMs: x.TimeMs, Flags: blockmap.Scheduled})
	}
	gen, ok := blockmap.Schedule(now.State.ScheduleOf(g)).Surplus(now.Clock, list)
	if !ok {
		return nil
	}
	return sets[gen-1]
}

// dropPoints deletes the rows of recovery points that replication has left behind.
func (s *scheduler) dropPoints() {
	now := s.c.now
	if now.Ns-s.pointsNs < pointLifeNs {
		return
	}
	for _, x := range s.points {
		if now.State.Groups.Set(x.ID) != nil {
			s.c.fx.Commands = append(s.c.fx.Commands, &membership.SetDelete{Set: x.ID})
		}
	}
	s.points, s.pointsNs = nil, now.Ns
	for _, x := range now.State.Groups.Sets {
		if x.Kind == membership.SetPoint {
			s.points = append(s.points, x)
		}
	}
}
