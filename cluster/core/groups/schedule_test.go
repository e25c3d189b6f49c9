package groups

import (
	"fmt"
	"testing"

	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

func (r *rig) scheduleHourly(group membership.GroupID, n uint16) {
	r.Must(1, &membership.GroupSchedule{Group: group, Schedule: membership.SetSchedule{Hourly: n}})
}

// Its set would have no time, and would be the first to expire.
func TestAScheduleWaitsForTheClock(t *testing.T) {
	r := newRig(t)
	r.scheduleHourly(1, 1)
	r.c.Step(Now{Ns: r.nowNs, State: r.State})
	if commands := r.c.Take().Commands; len(commands) > 0 {
		t.Errorf("%+v", commands)
	}
}

func TestOnlyAFewScheduledSetsAreTakenAtATime(t *testing.T) {
	r := newRig(t)
	for i := range maxScheduled + 1 {
		create := statetest.Create(membership.Slot(10+i), 2, 1, 64)
		create.Thin = true
		vol := r.Must(1, create).Volume
		r.takeOver(vol)
		r.Must(1, &membership.GroupCreate{Name: fmt.Sprint("g", i), Volumes: []raid.VolumeID{vol}})
		r.scheduleHourly(membership.GroupID(2+i), 1)
	}
	r.ignores = func(Order) bool { return true }
	r.take(7, "manual") // it does not count
	r.run(3 * second)
	r.expectSets(0, 1+maxScheduled)
	r.answerAll()
	r.run(second / 2)
	r.expectSets(2+maxScheduled, 0)
}

func TestASlowScheduledSetIsTakenOnce(t *testing.T) {
	r := newRig(t)
	r.scheduleHourly(1, 5)
	r.silence(Release)
	r.run(3 * second)
	r.answerAll()
	r.run(3 * second)
	if r.expectSets(1, 0); len(r.events) > 0 {
		t.Errorf("%+v", r.events)
	}
}

func TestAScheduleThatLosesItsGroupEndsSilently(t *testing.T) {
	for name, command := range map[string]membership.Body{
		"deleted":         &membership.GroupDelete{Group: 1, Sets: true},
		"without members": &membership.GroupRemove{Group: 1, Volumes: []raid.VolumeID{1, 2}},
	} {
		r := newRig(t)
		r.scheduleHourly(1, 1)
		r.runWithoutRaft(100 * ms)
		r.Must(1, command)
		if r.run(second); len(r.events) > 0 {
			t.Errorf("%s: %+v", name, r.events)
		}
	}
}

func TestALostDeletionIsRepeatedAndReportedWhenItApplies(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*rig)
		left      int
	}{
		"Raft is back":         {func(*rig) {}, 1},
		"the group is deleted": {func(r *rig) { r.Must(1, &membership.GroupDelete{Group: 1, Sets: true}) }, 0},
	} {
		r := newRig(t)
		r.scheduleHourly(1, 1)
		r.nextHour()
		deletions := 0
		r.intercept = func(command membership.Body) {
			if _, ok := command.(*membership.SetDelete); ok {
				deletions++
			} else {
				r.Apply(1, command)
			}
		}
		if r.nextHour(); deletions < 2 || deletions > 8 || len(r.events) > 0 {
			t.Errorf("%s: %d proposals in 2 s, and the events %+v", name, deletions, r.events)
		}
		r.intercept = nil
		c.meanwhile(r)
		r.run(second)
		if r.expectSets(c.left, 0); len(r.events) != 1 {
			t.Errorf("%s: %+v", name, r.events)
		}
	}
}
