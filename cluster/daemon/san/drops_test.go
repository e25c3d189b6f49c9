package san

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/core/front"
	"clade/cluster/local/clock"
)

func TestDropsAreReportedBeforeLaterFrames(t *testing.T) {
	w := newWire(t, 0)
	port, err := w.sw.NewPort(link.SwitchPortConfig{MAC: aoe.MAC{2, 0, 0, 0, 0, 1}, Beacons: true, QueueFrames: 4})
	if err != nil {
		t.Fatal(err)
	}
	var seen []string
	p := &path{dropped: func(int) { seen = append(seen, "dropped") }}
	if err := p.open(port); err != nil {
		t.Fatal(err)
	}
	for _, beacons := range []int{4, 5, 4} {
		frame := link.TxFrame{Header: aoe.AppendNodeBeacon(nil, w.initiator.MAC(), aoe.NodeBeacon{})}
		if _, err := w.initiator.Send(slices.Repeat([]link.TxFrame{frame}, beacons)); err != nil {
			t.Fatal(err)
		}
		intake([]*path{p}, clock.BootNs()+1e9, nil, func([]front.SANFrame) { seen = append(seen, "frames") })
	}
	if want := []string{"frames", "dropped", "frames", "frames"}; !slices.Equal(seen, want) {
		t.Errorf("got %v, want %v", seen, want)
	}
}

func TestAnOldBacklogIsReportedLikeDrops(t *testing.T) {
	for ageNs, want := range map[int64]bool{backlogNs: false, backlogNs + 1: true} {
		reported := false
		p := &path{frames: make([]link.RxFrame, intakeFramesMax+1), have: intakeFramesMax + 1,
			dropped: func(int) { reported = true }}
		intake([]*path{p}, ageNs, nil, func([]front.SANFrame) {})
		if reported != want {
			t.Errorf("frames of age %d ns: reported %v, want %v", ageNs, reported, want)
		}
	}
}

// twoQueues is a port that returns beacons only when no AoE frame is waiting, as a Linux port
// mostly does.
type twoQueues struct {
	link.Port
	queues [2][]link.RxFrame
}

func (p *twoQueues) Receive(frames []link.RxFrame) (int, error) {
	for i, queue := range p.queues {
		if n := copy(frames, queue); n > 0 {
			p.queues[i] = queue[n:]
			return n, nil
		}
	}
	return 0, nil
}

func TestASlowTurnReadsTheBeaconsBehindAoEFrames(t *testing.T) {
	arrivedNs := link.RealtimeNs() - backlogNs
	port := &twoQueues{queues: [2][]link.RxFrame{
		{{TimeNs: arrivedNs, Data: []byte("announcement")}}, {{TimeNs: arrivedNs, Data: []byte("beacon")}}}}
	p := &path{port: port, frames: make([]link.RxFrame, receiveFrames), clock: link.Clock{Boottime: clock.NearBootNs}}
	var seen []string
	intake([]*path{p}, clock.BootNs(), nil, func(frames []front.SANFrame) {
		seen = append(seen, string(frames[0].Data))
	})
	if want := []string{"announcement", "beacon"}; !slices.Equal(seen, want) {
		t.Errorf("got %v, want %v", seen, want)
	}
}
