package front

import (
	"testing"

	"clade/membership"
	"clade/raid"
)

// waitOfAnIdleVolume returns how long an idle volume of a large cluster waits for the news that a
// node is lost. meanwhile runs at each tick of the first forNs.
func waitOfAnIdleVolume(forNs int64, meanwhile func(*Schedule)) int64 {
	const lostNs = second
	fr := &Front{now: lostNs}
	s := &fr.Schedule
	s.fr = fr
	for id := range raid.VolumeID(readyMax + 1) {
		v := &Volume{scheduled: scheduled{in: s}}
		v.ID = id
		v.Conf = &membership.Volume{}
		fr.vols = append(fr.vols, v)
	}
	s.Yield()
	fr.vols[0].WakeSoon()
	for s.Len() == 0 {
		fr.now += admitEveryNs
		if fr.now-lostNs <= forNs {
			meanwhile(s)
		}
		s.Tick()
	}
	return fr.now - lostNs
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
		if gotNs := waitOfAnIdleVolume(c.forNs, c.meanwhile); gotNs != c.wantNs {
			t.Errorf("%s: the volume has waited for %d ms, want %d", c.name, gotNs/ms, c.wantNs/ms)
		}
	}
}
