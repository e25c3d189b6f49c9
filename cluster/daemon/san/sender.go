package san

import (
	"sync"

	"clade/aoe/link"
	"clade/cluster/core"
	"clade/cluster/core/front"
	"clade/cluster/core/sendqueue"
	"clade/cluster/local/clock"
)

const (
	// busyFrames is the number of frames in one turn from which waking the sender costs less than
	// sending them.
	busyFrames = 65
	// backlogRestNs is how long requests stay in the kernel while the sender has a backlog. Their
	// answers would only wait, and taking them one by one would keep the core loop busy.
	backlogRestNs = 150_000
)

// sender sends the frames of a busy node in a goroutine of its own.
type sender struct {
	transmit func(frames []front.TxFrame, untilNs int64)

	sending sync.Mutex // held from Next to Done; lock it before mu
	mu      sync.Mutex // guards the rest
	queue   sendqueue.Queue
	running bool
}

// offer queues the frames of a turn, or sends them after all that are queued.
func (s *sender) offer(fx *core.Effects) {
	s.mu.Lock()
	queued := s.queue.Offer(clock.NearBootNs(), fx, len(fx.Frames) >= busyFrames)
	waiting := s.queue.Len()
	if queued && !s.running {
		s.running = true
		go s.run()
	}
	s.mu.Unlock()
	if queued {
		return
	}
	if waiting > 0 {
		s.flush()
	}
	s.transmit(fx.Frames, fx.UntilNs)
}

// run is the sender's goroutine. It ends when the queue is empty.
func (s *sender) run() {
	for more := true; more; {
		s.flush()
		s.mu.Lock()
		more = s.queue.Len() > 0
		s.running = more
		s.mu.Unlock()
	}
}

// flush returns when all queued frames were sent or dropped.
func (s *sender) flush() {
	s.sending.Lock()
	defer s.sending.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		frames, untilNs := s.queue.Next(clock.NearBootNs())
		if frames == nil {
			return
		}
		s.mu.Unlock()
		s.transmit(frames, untilNs)
		s.mu.Lock()
		s.queue.Done()
	}
}

// Unsent returns the number of frames that wait for the sender.
func (s *SAN) Unsent() int {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	return s.sender.queue.Len()
}

// Send sends or queues the frames of a turn. It also keeps this host's own requests to serving MACs
// on the host until the lease ends, so call it in each turn.
func (s *SAN) Send(fx *core.Effects) {
	for _, p := range s.paths {
		p.backlog.followLease(fx.UntilNs)
		if p.host != nil {
			p.host.Renew(fx.UntilNs)
		}
	}
	s.sender.offer(fx)
	if fx.Flush {
		s.flushBacklogs()
	}
}

func (s *SAN) flushBacklogs() {
	deadlineNs := clock.NearBootNs() + flushMaxNs
	for _, p := range s.paths {
		p.backlog.flush(deadlineNs)
	}
}

// transmit passes frames to their paths. The core loop calls it only while the queue is empty, and
// the sender only while it is not.
func (s *SAN) transmit(frames []front.TxFrame, untilNs int64) {
	for i := range frames {
		f := &frames[i]
		if f.Path >= len(s.paths) {
			continue
		}
		p := s.paths[f.Path]
		if p.late && [6]byte(f.Header[6:12]) == [6]byte{} {
			mac := p.port.MAC() // the port was opened after the node was made, so the node does not know its MAC
			copy(f.Header[6:12], mac[:])
		}
		p.tx = append(p.tx, link.TxFrame{Header: f.Header, Payload: f.Payload})
		if len(p.tx) == sendqueue.BatchFrames { // so that the lease is checked before each system call
			s.count(p.send(untilNs))
		}
	}
	for _, p := range s.paths {
		s.count(p.send(untilNs))
	}
}
