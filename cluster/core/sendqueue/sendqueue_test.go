package sendqueue

import (
	"testing"

	"clade/cluster/core"
	"clade/cluster/core/front"
)

const leaseNs = 250_000_000

func turnOf(frames int) *core.Effects {
	fx := &core.Effects{UntilNs: leaseNs}
	for i := range frames {
		fx.Frames = append(fx.Frames, front.TxFrame{Header: []byte{byte(i)}, Payload: [][]byte{{byte(i)}}})
	}
	return fx
}

func TestFramesOutliveTheirTurnInOrder(t *testing.T) {
	var q Queue
	for range 2 { // the second time in reused memory
		fx, next := turnOf(200), 0
		q.Offer(0, fx, true)
		for _, f := range fx.Frames {
			f.Header[0], f.Payload[0] = 255, nil
		}
		for ; q.Len() > 0; q.Done() {
			frames, _ := q.Next(0)
			for _, f := range frames {
				if string(f.Header) != string([]byte{byte(next)}) || string(f.Payload[0]) != string(f.Header) {
					t.Fatalf("frame %d is %v", next, f)
				}
				next++
			}
		}
		if next != 200 {
			t.Fatalf("%d frames", next)
		}
	}
}

func TestWhichTurnsAreQueued(t *testing.T) {
	for name, c := range map[string]struct {
		waiting int
		nowNs   int64
		fx      *core.Effects
		want    bool
	}{
		"a light load":          {0, 0, turnOf(1), false},
		"behind other frames":   {1, 0, turnOf(1), true},
		"a full queue":          {FramesMax, 0, turnOf(1), false},
		"a starved sender":      {1, PatienceNs + 1, turnOf(1), false},
		"no lease":              {1, 0, &core.Effects{}, false},
		"a change of the state": {1, 0, &core.Effects{UntilNs: leaseNs, Flush: true}, false},
	} {
		var q Queue
		q.Offer(0, turnOf(c.waiting), true)
		if got := q.Offer(c.nowNs, c.fx, false); got != c.want {
			t.Errorf("%s: queued is %v", name, got)
		}
	}
}

func TestFramesEndWithTheirLease(t *testing.T) {
	for _, laterEndNs := range []int64{2 * leaseNs, leaseNs / 2, 0} { // renewed, shortened, lost
		var q Queue
		q.Offer(0, turnOf(100), true)
		q.Offer(0, &core.Effects{UntilNs: laterEndNs}, false)
		if frames, _ := q.Next(min(leaseNs, laterEndNs)); frames != nil || q.Len() != 0 {
			t.Errorf("lease until %d: %d frames may still leave", laterEndNs, q.Len())
		}
	}
}
