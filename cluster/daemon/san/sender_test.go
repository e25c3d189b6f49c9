package san

import (
	"encoding/binary"
	"testing"
	"time"

	"clade/aoe/link"
	"clade/cluster/core"
	"clade/cluster/core/front"
	"clade/cluster/local/clock"
	"clade/integration/wait"
)

// recordingPort keeps the numbers of the frames that it sends.
type recordingPort struct {
	link.Port
	sent []uint32
}

func (p *recordingPort) Send(frames []link.TxFrame) (int, error) {
	for _, f := range frames {
		p.sent = append(p.sent, binary.BigEndian.Uint32(f.Header))
	}
	return len(frames), nil
}

func recordingSAN() (*SAN, *recordingPort) {
	port := &recordingPort{}
	s := &SAN{paths: []*path{{port: port, backlog: backlog{socket: portSocket{port}}}}}
	s.sender.transmit = s.transmit
	return s, port
}

func numberedFrames(first, count int, lease time.Duration) *core.Effects {
	fx := &core.Effects{UntilNs: clock.BootNs() + int64(lease)}
	for i := range count {
		fx.Frames = append(fx.Frames, front.TxFrame{Header: binary.BigEndian.AppendUint32(nil, uint32(first+i))})
	}
	return fx
}

// The sender stalls at the worst point: after it has taken a batch from the queue.
func TestNoFrameLeavesASenderThatStallsBeyondTheLease(t *testing.T) {
	s, port := recordingSAN()
	s.sender.transmit = func(frames []front.TxFrame, untilNs int64) {
		for clock.NearBootNs() < untilNs+int64(time.Millisecond) {
			time.Sleep(time.Millisecond)
		}
		s.transmit(frames, untilNs)
	}
	s.Send(numberedFrames(0, 3*busyFrames, 50*time.Millisecond))
	wait.Until(t, "no frame is queued", func() bool { return s.Unsent() == 0 })
	if len(port.sent) > 0 {
		t.Errorf("%d frames have left without a lease", len(port.sent))
	}
}

func TestQueuedFramesLeaveInOrderAndBeforeAChange(t *testing.T) {
	s, port := recordingSAN()
	total := 0
	for turn := 1; turn <= 500; turn++ {
		fx := numberedFrames(total, turn*37%(2*busyFrames), time.Hour)
		fx.Flush = turn%50 == 0
		total += len(fx.Frames)
		s.Send(fx)
		if fx.Flush && len(port.sent) != total {
			t.Fatalf("turn %d: %d of %d frames have left", turn, len(port.sent), total)
		}
	}
	for i, number := range port.sent {
		if int(number) != i {
			t.Fatalf("frame %d has left in place %d", number, i)
		}
	}
}
