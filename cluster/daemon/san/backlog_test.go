package san

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"clade/aoe/link"
	"clade/cluster/core"
	"clade/cluster/core/front"
	"clade/cluster/local/clock"
)

// narrowSocket takes a limited number of frames in each call.
type narrowSocket struct {
	recordingPort
	space atomic.Int64
}

func (*narrowSocket) awaitSpace() {}

func (s *narrowSocket) offer(frames []link.TxFrame) (int, error) {
	return s.Send(frames[:min(len(frames), int(s.space.Load()))])
}

// fullSAN returns a SAN whose socket is full, with a backlog that moves only when the test says so.
func fullSAN() (*SAN, *backlog, *narrowSocket) {
	s, _ := recordingSAN()
	full, b := &narrowSocket{}, &s.paths[0].backlog
	b.socket = full
	b.running = true
	return s, b, full
}

func TestFramesWaitForAFullSocket(t *testing.T) {
	s, b, full := fullSAN()
	fx := numberedFrames(1, 5, time.Hour)
	beacon := binary.BigEndian.AppendUint16(make([]byte, 12), link.EtherTypeBeacon) // has number 0
	fx.Frames = append(fx.Frames, front.TxFrame{Header: beacon})
	s.Send(fx)
	clear(fx.Frames[0].Header) // the core reuses its memory
	full.space.Store(2)
	s.Send(numberedFrames(6, 1, time.Hour))
	b.run(full)
	if want := []uint32{0, 1, 2, 3, 4, 5, 6}; !slices.Equal(full.sent, want) || b.drops() != 0 {
		t.Errorf("sent %v, want %v; dropped %d", full.sent, want, b.drops())
	}
}

func TestWaitingFramesObeyTheServingRule(t *testing.T) {
	for name, turn := range map[string]core.Effects{
		"the lease ends early": {UntilNs: 1},
		"the lease is lost":    {},
		"a command applies":    {UntilNs: clock.BootNs() + int64(time.Hour), Flush: true},
	} {
		s, b, full := fullSAN()
		s.Send(numberedFrames(0, 5, time.Minute))
		s.Send(&turn)
		s.Send(numberedFrames(5, 1, time.Hour))
		full.space.Store(100)
		b.run(full)
		if !slices.Equal(full.sent, []uint32{5}) || b.drops() != 5 {
			t.Errorf("%s: sent %v, dropped %d", name, full.sent, b.drops())
		}
	}
}
