package front

import (
	"container/heap"
	"slices"
	"testing"

	"clade/aoe"
	"clade/membership"
	"clade/raid"
	"clade/raid/owner"
)

func largeSchedule() *Schedule {
	fr := &Front{now: second}
	s := &fr.Schedule
	s.fr = fr
	for id := range raid.VolumeID(readyMax + 1) {
		v := &Volume{scheduled: scheduled{in: s}}
		v.ID = id
		v.Conf = &membership.Volume{}
		fr.vols = append(fr.vols, v)
	}
	return s
}

// waitOfAnIdleVolume returns how long an idle volume waits for the news that a node is lost.
// meanwhile runs at each tick of the first forNs.
func waitOfAnIdleVolume(s *Schedule, forNs int64, meanwhile func(*Schedule)) int64 {
	lostNs := s.fr.now
	idle := s.fr.vols[s.Len()]
	s.Yield()
	idle.WakeSoon()
	for !idle.scheduled.ready {
		s.fr.now += admitEveryNs
		if s.fr.now-lostNs <= forNs {
			meanwhile(s)
		}
		s.Tick()
	}
	return s.fr.now - lostNs
}

func TestIdleVolumesYieldToTakeovers(t *testing.T) {
	for _, c := range []struct {
		name          string
		meanwhile     func(*Schedule)
		forNs, wantNs int64
	}{
		{"no takeover", nil, 0, yieldNs},
		{"takeovers for 4 s", (*Schedule).noteTakeover, 4 * second, 4*second + takeoverGapNs},
		{"takeovers for a minute", (*Schedule).noteTakeover, 60 * second, yieldMaxNs},
		{"a flapping peer", (*Schedule).Yield, 60 * second, yieldMaxNs},
	} {
		if gotNs := waitOfAnIdleVolume(largeSchedule(), c.forNs, c.meanwhile); gotNs != c.wantNs {
			t.Errorf("%s: the volume has waited for %d ms, want %d", c.name, gotNs/ms, c.wantNs/ms)
		}
	}
}

func TestTakingAVolumeProlongsAYield(t *testing.T) {
	fr, v := served(t, 1, nil)
	fr.Drop(v)
	fr.Schedule.yieldLimitNs = fr.now + yieldMaxNs
	fr.Take(v, owner.Config{})
	if gotNs := fr.Schedule.yieldsToNs - fr.now; gotNs != takeoverGapNs {
		t.Errorf("idle volumes yield for %d ms, want %d", gotNs/ms, takeoverGapNs/ms)
	}
}

func TestEachLossStopsADrainedQueue(t *testing.T) {
	s := largeSchedule()
	for loss := range 3 {
		if gotNs := waitOfAnIdleVolume(s, 0, nil); gotNs != yieldNs {
			t.Errorf("loss %d: the volume has waited for %d ms", loss, gotNs/ms)
		}
		s.fr.now += yieldMaxNs
		s.Tick()
	}
}

// crowdedSchedule returns a schedule whose ready list is full, and the volume that is not on it.
func crowdedSchedule() (*Schedule, *Volume) {
	s := largeSchedule()
	for _, v := range s.fr.vols[:readyMax] {
		v.Wake()
	}
	last := s.fr.vols[readyMax]
	last.Conf = volumeAt(1)
	return s, last
}

func TestOnAFullReadyListOnlyVolumesWithHostsWakeImmediately(t *testing.T) {
	for how, wake := range map[string]func(s *Schedule, v *Volume){
		"news": func(_ *Schedule, v *Volume) { v.WakeSoon() },
		"a timer": func(s *Schedule, v *Volume) {
			heap.Push(&s.timers, v)
			s.Tick()
		},
	} {
		for _, inUse := range []bool{false, true} {
			s, v := crowdedSchedule()
			s.admittedNs = s.fr.now
			if inUse {
				s.fr.Clients.mayUse(v, &aoe.Request{}, 0, true, s.fr.now)
			}
			wake(s, v)
			if woken := s.Len() > readyMax; woken != inUse || s.MissedWork() != nil {
				t.Errorf("%s, in use: %v: woken: %v, %v", how, inUse, woken, s.MissedWork())
			}
			s.fr.now = min(s.nextNs(), s.fr.now+second)
			s.Tick()
			if s.Len() <= readyMax || (!inUse && s.fr.now != second+admitEveryNs) {
				t.Errorf("%s, in use: %v: the queue has not advanced in time", how, inUse)
			}
		}
	}
}

func TestVolumesThatHostsKeepBusyDoNotHoldUpTheQueue(t *testing.T) {
	for busy, want := range map[bool]int{false: 1, true: 3} {
		s, _ := crowdedSchedule()
		for _, v := range s.fr.vols[:readyMax] {
			if busy {
				v.hear(s.fr.now - ms)
			}
		}
		for id := range raid.VolumeID(3) {
			v := &Volume{scheduled: scheduled{in: s}}
			v.ID = 1000 + id
			v.WakeSoon()
		}
		s.Tick()
		if got := s.Len() - readyMax; got != want {
			t.Errorf("busy: %v: %d queued volumes are woken", busy, got)
		}
	}
}

func TestASmallClusterDoesNotYield(t *testing.T) {
	s := largeSchedule()
	s.fr.vols = s.fr.vols[:readyMax]
	if gotNs := waitOfAnIdleVolume(s, 0, nil); gotNs != 0 {
		t.Errorf("the volume has waited for %d ms", gotNs/ms)
	}
}

func TestManyTimersExpireOverSeveralTurns(t *testing.T) {
	s := largeSchedule()
	for _, v := range s.fr.vols[:expireMax+1] {
		v.scheduled.untilNs = s.fr.now
		heap.Push(&s.timers, v)
	}
	s.Tick()
	first, nextNs := s.Len(), s.nextNs()
	s.Tick()
	if first != expireMax || nextNs > s.fr.now || s.Len() != expireMax+1 {
		t.Errorf("%d expire first, and %d in all; the second tick is due in %d ns", first, s.Len(), nextNs-s.fr.now)
	}
}

func TestAVisitMayWakeOrDeleteVolumes(t *testing.T) {
	s := largeSchedule()
	vols := s.fr.vols
	for _, id := range []int{2, 4, 6} {
		vols[id].Wake()
	}
	var visited []raid.VolumeID
	for v := range s.Due() {
		switch visited = append(visited, v.ID); v.ID {
		case 2:
			vols[1].Wake()
			vols[3].Wake()
		case 4, 6:
			s.remove(v)
		}
	}
	if !slices.Equal(visited, []raid.VolumeID{2, 3, 4, 6}) || s.Len() != 3 {
		t.Errorf("the turn visits %v, and %d volumes remain", visited, s.Len())
	}
}

func TestLongTimersShareTicks(t *testing.T) {
	s := largeSchedule()
	s.Tick()
	for i, v := range s.fr.vols[:100] {
		v.scheduled.untilNs = s.fr.now + int64(i+1)*ms
		heap.Push(&s.timers, v)
	}
	ticks := 0
	for ; s.Len() < 100; ticks++ {
		s.fr.now = s.nextNs()
		s.Tick()
	}
	if ticks != 2 {
		t.Errorf("100 timers within 100 ms need %d ticks", ticks)
	}
}

func TestAReadyVolumeIsNotQueued(t *testing.T) {
	s, _ := crowdedSchedule()
	s.fr.vols[0].WakeSoon()
	if got := s.nextNs(); got != never {
		t.Errorf("the queue asks for a tick at %d", got)
	}
}

func TestAChangeOfACloneWakesItsParent(t *testing.T) {
	n, _ := newStalledClone(t)
	clone := n.v
	n.v = n.volumes[0]
	n.run(second)
	before := n.activity()
	n.fr.Change(clone, clone.Conf, false)
	if after := n.activity(); before != "sleeps" || after != "works" {
		t.Errorf("the parent %s before the change, and %s after it", before, after)
	}
}
