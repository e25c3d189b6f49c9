package front

import (
	"testing"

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
