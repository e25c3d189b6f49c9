package san

import (
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"sync/atomic"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/cluster/local/clock"
)

const (
	// intakeFramesMax bounds the frames of one turn, so that a flood of frames does not delay other inputs. The remaining frames keep their order and
	// their receive times.
	intakeFramesMax = 1024
	receiveFrames   = 64
	// backlogNs is the age of unread frames from which the beacons behind them are overdue.
	backlogNs = 100_000_000
	// slowTurnNs is the age of a frame that shows that turns are too slow to leave beacons unread.
	slowTurnNs = 5_000_000
)

// path is one path to the SAN. The core's goroutine uses it, except where a comment says that the watch does.
type path struct {
	index    int
	spec     string // the interface as configured
	port     link.Port
	clock    link.Clock
	frames   []link.RxFrame
	next     int // frames[next:have] are received but not yet handed to the node
	have     int
	empty    bool // the kernel's queue was seen empty in this turn
	tx       []link.TxFrame
	reported *State    // by the watch, when its why last changed; nil: not yet
	found    link.Port // set by the watch, once: it was opened after the node was made
	late     bool      // and the core uses it
	host     *link.OwnHost

	backlog     backlog
	sectorCount atomic.Uint32  // the watch reads it
	dropJump    uint64         // frames dropped because the wall clock had jumped
	ownDrops    uint64         // dropped beacons and dropJump, as last reported
	dropped     func(path int) // Options.Dropped
	speed       linkSpeed      // the watch's

	filters
}

// State is the watch's report on a path.
type State struct {
	Path      int
	MTU       int
	Carrier   bool
	MTUOK     bool
	SpeedMbit int    // 0: unknown
	why       string // empty when all is well

	Fault     wire.InterfaceFault
	Interface string // the interface that has the fault
}

// look reads the interface's state, and reopens it when it has come back under the same specification. The watch's goroutine calls it.
func (p *path) look(port link.Port) State {
	s := State{Path: p.index}
	if port == nil {
		return p.unopened(errors.New("the interface could not be opened"))
	}
	state := port.State()
	if state == link.StateGone {
		if err := port.Reopen(); err != nil {
			return p.unopened(err)
		}
		state = port.State()
	}
	if state != link.StateUp {
		p.speed.looks = 0 // it may return with another speed
		s.why = "no carrier"
		if ifi, err := net.InterfaceByName(port.Name()); err == nil && ifi.Flags&net.FlagUp == 0 {
			s.Fault, s.Interface, s.why = wire.InterfaceDisabled, ifi.Name, "the interface is administratively down"
		}
		return s
	}
	s.MTU, s.Carrier, s.SpeedMbit = port.MTU(), true, p.speed.follow(port)
	sectors := uint8(p.sectorCount.Load())
	if need := aoe.MTUFor(sectors); s.MTU < need {
		s.why = fmt.Sprintf("MTU %d is too small: the cluster's requests of %d sectors need %d; set the MTU of %s and of its switch", s.MTU,
			sectors, need, port.Name())
		return s
	}
	s.MTUOK = true
	return s
}

// linkSpeed is the speed that an interface has negotiated.
type linkSpeed struct {
	mbit  int
	looks int
}

// askSpeedEvery is how many looks pass until the driver is asked again, as some ask their firmware.
const askSpeedEvery = 25

// follow returns the speed of a port that has a carrier, and fits the port's send buffer to it.
func (l *linkSpeed) follow(port link.Port) int {
	if l.looks%askSpeedEvery == 0 {
		l.mbit = link.SpeedMbit(port.Name())
		link.FitSendBuffer(port, l.mbit)
	}
	l.looks++
	return l.mbit
}

// unopened returns the state of a path whose interface could not be opened.
func (p *path) unopened(err error) State {
	s := State{Path: p.index, Fault: wire.InterfaceUnusable, Interface: p.spec, why: err.Error()}
	if _, err := link.Resolve(p.spec); errors.Is(err, link.ErrGone) {
		s.Fault, s.why = wire.InterfaceMissing, err.Error()
	}
	return s
}

// refill receives the next batch of a port whose frames have all been handed out.
func (p *path) refill() error {
	p.next, p.have = 0, 0
	asked := clock.NearBootNs()
	n, err := p.port.Receive(p.frames)
	defer p.reportDrops()
	if err != nil {
		p.empty = true
		return err
	}
	if _, ok := p.clock.Convert(p.frames[:n]); !ok {
		p.dropJump += uint64(n)
		return nil // the next refill takes the rest of the queue: the clock trusts no frame until the queue was seen empty
	}
	// After a short batch, later frames belong to the next turn. But beacons have a queue of their
	// own, which the port rarely reads while AoE frames wait. Slow turns may always find some.
	p.empty = n == 0 || (n < len(p.frames) && asked-p.frames[0].TimeNs < slowTurnNs)
	if p.empty {
		p.clock.Emptied(asked)
	}
	p.have = n
	return nil
}

// reportDrops tells the node that this process may have dropped beacons or probes, before the node
// sees the gap.
func (p *path) reportDrops() {
	drops := link.BeaconDrops(p.port) + p.dropJump
	if drops != p.ownDrops && p.dropped != nil {
		p.dropped(p.index)
	}
	p.ownDrops = drops
}

// reportBacklog tells the node that beacons may be waiting behind frames that it has yet to read.
// As with dropped beacons, their absence says nothing about the SAN.
func (p *path) reportBacklog(nowNs int64) {
	if p.next < p.have && nowNs-p.frames[p.next].TimeNs > backlogNs && p.dropped != nil {
		p.dropped(p.index)
	}
}

// intake passes on the frames that the kernel had received by untilNs on all ports, in order of receive time (A.4.1). The frames that hand gets are
// valid during the call only. It returns whether frames may be left for another turn, and the errors of ports.
func intake(ports []*path, untilNs int64, buf []front.SANFrame, hand func([]front.SANFrame)) (more bool, errs []error) {
	for _, p := range ports {
		p.empty = p.port == nil
	}
	buf = buf[:0]
	total := 0
	for {
		var first *path
		for _, p := range ports {
			for p.next == p.have && !p.empty {
				if len(buf) > 0 { // refill overwrites the memory of frames in buf
					hand(buf)
					buf = buf[:0]
				}
				if err := p.refill(); err != nil && !errors.Is(err, link.ErrClosed) {
					errs = append(errs, err)
				}
			}
			if p.next < p.have && p.dueNs() <= untilNs && (first == nil || p.dueNs() < first.dueNs()) {
				first = p
			}
		}
		if first == nil || total == intakeFramesMax {
			if len(buf) > 0 {
				hand(buf)
			}
			for _, p := range ports {
				p.reportBacklog(untilNs)
				p.release()
			}
			return first != nil || slices.ContainsFunc(ports, func(p *path) bool { return p.next < p.have }), errs
		}
		f := &first.frames[first.next]
		first.next++
		total++
		buf = append(buf, front.SANFrame{Path: first.index, RxNs: f.TimeNs, Data: f.Data})
	}
}

// dueNs returns the position of the path's next frame in the merge. Beacons are due immediately: a
// port takes them from a queue of their own, and puts them before older AoE frames. A beacon that
// waited for its time would hold those frames back, while newer ones passed on another path.
func (p *path) dueNs() int64 {
	f := &p.frames[p.next]
	if f.Type == link.EtherTypeBeacon {
		return math.MinInt64
	}
	return f.TimeNs
}

// release frees the frames that have been handed out, if none are left. Otherwise their memory would keep the port readable, and wake the core.
func (p *path) release() {
	if p.have > 0 && p.next == p.have {
		_, _ = p.port.Receive(nil) // a later one says what is wrong
		p.forget()
	}
}

// forget drops the frames that wait to be handed out.
func (p *path) forget() { p.next, p.have = 0, 0 }

// open begins to use a port that was opened for this path, before the core loop runs.
func (p *path) open(port link.Port) error {
	p.use(port)
	return p.applyTo(port)
}

// use begins to send and receive through a port.
func (p *path) use(port link.Port) {
	p.port = port
	p.backlog.socket = portSocket{port}
	p.clock.Boottime = clock.NearBootNs
	if p.frames == nil {
		p.frames = make([]link.RxFrame, receiveFrames)
	}
	p.forget()
}

// send passes the frames in tx to the backlog.
func (p *path) send(untilNs int64) error {
	if len(p.tx) == 0 {
		return nil
	}
	err := p.backlog.send(p.tx, untilNs)
	clear(p.tx) // lets go of the payloads
	p.tx = p.tx[:0]
	return err
}
