package sim

import (
	"bytes"
	"fmt"

	"clade/cluster/core"
	"clade/cluster/core/sendqueue"
	"clade/membership"
)

// sender models the goroutine that sends a busy node's frames. It is always late, sometimes stalls,
// and stops with its process.
type sender struct {
	p       *process
	rnd     random
	queue   sendqueue.Queue
	waiting []queuedFrame // what the queue should hold
	running bool

	delayMaxNs int64 // of a batch, apart from stalls
}

func newSender(p *process) *sender {
	rnd := newRandom(p.w.shape.seed, fmt.Sprint("sender", p.number))
	return &sender{p: p, rnd: rnd, delayMaxNs: pick(rnd, 50*us, 500*us, 5*ms)}
}

// queuedFrame records what was true when the node emitted a frame.
type queuedFrame struct {
	data    []byte
	untilNs int64              // the earliest end that its lease has had since then
	volume  *membership.Volume // nil: it is not a volume's answer
}

// offer takes the frames of a turn, before any other effect is executed.
func (s *sender) offer(fx *core.Effects) {
	p := s.p
	for i := range s.waiting {
		s.waiting[i].untilNs = min(s.waiting[i].untilNs, fx.UntilNs)
	}
	defer func() { p.node.Unsent(s.queue.Len()) }()
	if !s.queue.Offer(p.now(), fx, len(fx.Frames) > 0 && s.rnd.chance(0.3)) {
		for s.sendBatch() {
		}
		p.sendFrames(fx.Frames)
		return
	}
	for _, f := range s.waiting {
		if f.volume != nil && p.node.State().Volume(f.volume.ID()) != f.volume {
			p.w.fail("node %d acts on a change of volume %d while its answers are queued", p.index+1, f.volume.ID())
		}
	}
	for _, f := range fx.Frames {
		x := queuedFrame{data: gather(f), untilNs: fx.UntilNs}
		if frameType(x.data) == etherTypeAoE && x.data[offFlags]&flagResponse != 0 {
			x.volume = p.node.State().Slot(frameSlot(x.data))
		}
		s.waiting = append(s.waiting, x)
	}
	if !s.running {
		s.schedule()
	}
}

func (s *sender) schedule() {
	delayNs := s.rnd.between(us, s.delayMaxNs)
	if s.rnd.chance(0.002) {
		delayNs = s.rnd.between(ms, 30*ms)
	}
	s.running = true
	s.p.after(delayNs, func() {
		s.running = false
		if s.sendBatch() {
			s.schedule()
		}
	})
}

// sendBatch checks and sends the next batch, and reports whether there are more.
func (s *sender) sendBatch() bool {
	p := s.p
	frames, _ := s.queue.Next(p.now())
	s.waiting = s.waiting[len(s.waiting)-s.queue.Len():] // without those that were dropped
	if frames == nil {
		return false
	}
	for i, f := range frames {
		switch was := s.waiting[i]; {
		case p.now() >= was.untilNs:
			p.w.fail("node %d sends a queued frame after the end of its lease", p.index+1)
		case !bytes.Equal(gather(f), was.data):
			p.w.fail("a frame of node %d has changed while it was queued", p.index+1)
		}
	}
	p.sendFrames(frames)
	s.waiting = s.waiting[len(frames):]
	s.queue.Done()
	return s.queue.Len() > 0
}
