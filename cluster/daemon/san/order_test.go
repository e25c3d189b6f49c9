package san

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/aoe/link"
	"clade/cluster/core/front"
	"clade/cluster/local/clock"
)

// mixingPort puts beacons before the AoE frames of some batches, as a Linux port does.
type mixingPort struct {
	link.Port
	rng          *rand.Rand
	aoe, beacons []link.RxFrame
}

func (p *mixingPort) Receive(frames []link.RxFrame) (int, error) {
	n := 0
	if len(p.aoe) == 0 || p.rng.IntN(3) == 0 {
		n = copy(frames[:len(frames)/2], p.beacons)
		p.beacons = p.beacons[n:]
	}
	more := copy(frames[n:], p.aoe)
	p.aoe = p.aoe[more:]
	return n + more, nil
}

func TestBeaconsDoNotReorderThePaths(t *testing.T) {
	const gapNs = 1_000_000 // far above the error with which a port converts times
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		ports, paths := make([]mixingPort, 2+rng.IntN(3)), []*path(nil)
		for i := range ports {
			ports[i].rng = rng
			paths = append(paths, &path{index: i, port: &ports[i], frames: make([]link.RxFrame, receiveFrames)})
		}
		total := 1 + rng.IntN(3*intakeFramesMax)
		wallNs, untilNs := link.RealtimeNs()-int64(total)*gapNs, clock.BootNs()-int64(total)*gapNs
		for i := range total {
			f := link.RxFrame{TimeNs: wallNs + int64(i)*gapNs, Type: link.EtherTypeBeacon}
			if port := &ports[rng.IntN(len(ports))]; rng.IntN(10) == 0 {
				port.beacons = append(port.beacons, f)
			} else {
				f.Type, f.Data = link.EtherTypeAoE, binary.BigEndian.AppendUint32(nil, uint32(i))
				port.aoe = append(port.aoe, f)
			}
		}
		var order []uint32
		handed := 0
		for turn := 0; handed < total && turn < 1000; turn++ {
			untilNs += rng.Int64N(int64(total) * gapNs)
			intake(paths, untilNs, nil, func(frames []front.SANFrame) {
				for _, f := range frames {
					if handed++; f.Data != nil {
						order = append(order, binary.BigEndian.Uint32(f.Data))
					}
				}
			})
		}
		if handed != total || !slices.IsSorted(order) {
			t.Fatalf("seed %d: %d of %d frames came; in order: %t", seed, handed, total, slices.IsSorted(order))
		}
	}
}
