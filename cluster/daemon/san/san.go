// Package san connects a node to the SAN. It opens one interface per path, watches it, and reopens
// it if necessary. It delivers the frames of all paths in the order of their arrival.
//
// Start with san.go, which receives frames, and sender.go. path.go manages one interface, and
// driver.go keeps its slow calls out of the core loop.
package san

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/cluster/core/sanpaths"
	"clade/cluster/core/sendqueue"
	"clade/cluster/local/ownuse"
	"clade/membership"
)

// Options says which interfaces there are, and where their frames go.
type Options struct {
	Interfaces  []string    // as configured, one per path
	Ports       []link.Port // replaces them, for tests and labs
	Node        uint32      // its id: other nodes of the machine may use the same interfaces
	Cluster     membership.UUID
	Shelf       uint16
	SectorCount uint8
	Log         *slog.Logger
	Errors      prometheus.Counter     // counts errors besides link loss
	Hand        func([]front.SANFrame) // takes frames, which are valid during the call only
	Dropped     func(path int)         // called when a port has dropped beacons or probes; may be nil

	SocketBytesMax int // see link.Config
}

// SAN is all paths. The core's goroutine uses it, except for Wake and what Watch returns.
type SAN struct {
	opt     Options
	paths   []*path
	poller  atomic.Pointer[link.Poller]
	buf     []front.SANFrame // for the frames of a turn
	arrived bool             // paths have, or may have, frames
	deaf    bool             // the poller lacks a port that was opened late
	sender  sender
	driver  driverCalls
	use     atomic.Pointer[hostUse]

	addresses atomic.Pointer[membership.Addresses] // for the watch
}

// Open opens the paths. The node starts without those that cannot be opened; Watch tries them again.
func Open(opt Options) (*SAN, error) {
	s := &SAN{opt: opt, buf: make([]front.SANFrame, 0, intakeFramesMax)}
	s.sender.transmit = s.transmit
	defer s.SetSectorCount(opt.SectorCount) // when the paths exist
	at := membership.Addresses{First: opt.Shelf}
	s.addresses.Store(&at)
	for i, port := range opt.Ports {
		p := &path{index: i, spec: port.Name(), dropped: opt.Dropped}
		p.wanted.addresses = at
		if err := p.open(port); err != nil {
			return s, fmt.Errorf("SAN path %d: %w", i, err)
		}
		s.paths = append(s.paths, p)
	}
	if len(opt.Ports) > 0 {
		return s, s.newPoller()
	}
	for i, spec := range opt.Interfaces {
		p := &path{index: i, spec: spec, dropped: opt.Dropped, host: &link.OwnHost{Instance: opt.Node}}
		p.wanted.addresses = at
		s.paths = append(s.paths, p)
		port, err := s.openPort(p)
		if err == nil {
			err = p.open(port)
		}
		if err != nil {
			s.opt.Log.Error("cannot open SAN interface; retrying", "path", i, "interface", spec, "err", err)
		}
	}
	return s, s.newPoller()
}

// SetSectorCount takes the cluster's largest request, which each interface's MTU has to carry.
func (s *SAN) SetSectorCount(sectors uint8) {
	for _, p := range s.paths {
		p.sectorCount.Store(uint32(sectors))
	}
}

// openPort opens an interface of the configuration.
func (s *SAN) openPort(p *path) (link.Port, error) {
	// Room for the 64 frames that each of 28 initiators may have in flight while this process does not run.
	return link.Open(link.Config{Interface: p.spec, Beacons: true, Mapped: true, OwnHost: p.host, RcvBufBytes: 16 << 20,
		SocketBytesMax: s.opt.SocketBytesMax,
		Filter:         &link.Filter{Shelf: s.opt.Shelf, Announcements: true, Answers: sanpaths.SeekTag}})
}

// newPoller makes the poller over all open ports. A goroutine that wakes the core loads the poller after putting an item into the inbox, and the core
// checks the inbox after storing a new poller, so no wake-up is lost.
func (s *SAN) newPoller() error {
	var open []link.Port
	for _, p := range s.paths {
		if p.port != nil {
			open = append(open, p.port)
		}
	}
	poller, err := link.NewHoldingPoller(open...)
	if err != nil {
		return err
	}
	if old := s.poller.Swap(poller); old != nil {
		poller.Replace(old)
	}
	return nil
}

// Poller returns what the core sleeps in. It also watches descriptors that have nothing to do with the SAN.
func (s *SAN) Poller() *link.Poller { return s.poller.Load() }

// Wake ends the core's sleep, or the next one. Any goroutine may call it.
func (s *SAN) Wake() {
	if p := s.poller.Load(); p != nil {
		p.Wake()
	}
}

// Sleep waits for frames and for what else the poller watches, for at most waitNs. For restNs frames may be left in the kernel.
func (s *SAN) Sleep(nowNs, waitNs, restNs int64) error {
	if s.Unsent() > sendqueue.BatchFrames {
		restNs = max(restNs, backlogRestNs)
	}
	arrived := true
	err := error(nil)
	if poller := s.poller.Load(); waitNs > 0 && restNs > 0 {
		err = poller.Rest(min(waitNs, restNs))
	} else {
		arrived, err = poller.Wait(waitNs)
	}
	if err != nil {
		return fmt.Errorf("wait for frames: %w", err)
	}
	if !s.arrived && !arrived {
		for _, p := range s.paths {
			p.clock.Emptied(nowNs) // the queue was empty, or it would have returned at once
		}
	}
	s.arrived = s.arrived || arrived
	return nil
}

// Take hands on the frames that were received before untilNs, and returns whether any may be left.
func (s *SAN) Take(untilNs int64) (more bool) {
	if !s.arrived {
		return false
	}
	var errs []error
	s.arrived, errs = intake(s.paths, untilNs, s.buf, s.opt.Hand)
	for _, err := range errs {
		s.count(err)
		s.opt.Log.Warn("a SAN interface reports an error", "err", err) // once for each time it goes down
	}
	return s.arrived
}

// count counts an error, unless the link is lost.
func (s *SAN) count(err error) {
	if err != nil && !errors.Is(err, link.ErrDown) && !errors.Is(err, link.ErrGone) {
		s.opt.Errors.Inc()
	}
}

// Change has paths receive frames to other MACs than before.
func (s *SAN) Change(changes []front.LinkChange) {
	if len(changes) == 0 {
		return
	}
	changes = slices.Clone(changes) // the next turn reuses them
	s.driver.run(func() { s.change(changes) })
}

func (s *SAN) change(changes []front.LinkChange) {
	s.filter(changes)
	defer s.filter(nil)
	for _, c := range changes {
		if c.Path >= len(s.paths) {
			continue
		}
		if c.All {
			if err := s.paths[c.Path].receiveAll(); err != nil {
				s.opt.Log.Error("cannot enable promiscuous mode on a SAN interface", "path", c.Path, "err", err)
			}
			continue
		}
		if err := s.paths[c.Path].change(c.MAC, c.Join); err != nil && !errors.Is(err, link.ErrGone) {
			s.opt.Log.Error("cannot update the MAC filter of a SAN interface",
				"path", c.Path, "join", c.Join, "err", err)
		}
	}
}

// Watch returns two functions for one goroutine of their own. look looks at all interfaces: it puts a State for each into the core's inbox, and tells
// the core to use those that have appeared. Call it a few times a second. glance only reports a carrier that was just lost. Hosts wait until that is
// known, so call it often.
func (s *SAN) Watch(put func(any) bool) (look, glance func()) {
	opened, carrier := make([]link.Port, len(s.paths)), make([]bool, len(s.paths))
	report := func(p *path) {
		x := p.look(opened[p.index])
		carrier[p.index] = x.Carrier
		put(x)
	}
	glance = func() {
		for i, p := range s.paths {
			if carrier[i] && opened[i].State() != link.StateUp {
				report(p)
			}
		}
	}
	for i, p := range s.paths {
		opened[i] = p.port
	}
	looks := 0
	return func() {
		if looks%lookAtHostEvery == 0 {
			s.use.Store(lookAtHost(ownuse.Host{Cluster: s.opt.Cluster}, s.addresses.Load().Numbers()))
		}
		looks++
		for i, p := range s.paths {
			if opened[i] == nil {
				if port, err := s.openPort(p); err == nil {
					opened[i], p.found = port, port
					put(func() { s.add(p) }) // if the node has stopped, Close closes it
				}
			}
			report(p)
		}
	}, glance
}

// WatchFailovers has the core's goroutine call moved when a SAN interface may have moved to another
// switch port, as in a bond's failover. put is as for Watch.
func (s *SAN) WatchFailovers(put func(any) bool, moved func()) (stop func()) {
	if len(s.opt.Ports) > 0 {
		return func() {}
	}
	stop, err := watchFailovers(func(ifindex int) {
		put(func() {
			for _, p := range s.paths {
				if p.port != nil && p.port.Stats().InterfaceIndex == ifindex {
					moved()
				}
			}
		})
	})
	if err != nil {
		s.opt.Log.Warn("cannot watch for bond failovers; only the other nodes' probes will detect them", "err", err)
		return func() {}
	}
	return stop
}

// Report takes what Watch says of a path.
func (s *SAN) Report(x State) {
	p := s.paths[x.Path]
	if p.again.Swap(false) {
		s.driver.run(func() { _ = p.rejoin() }) // already logged
	}
	if s.deaf {
		s.Listen()
	}
	if p.reported != nil && p.reported.why == x.why {
		return
	}
	p.reported = &x
	if x.why == "" {
		s.opt.Log.Info("SAN path up", "path", x.Path, "interface", p.spec, "mtu", x.MTU)
	} else {
		s.opt.Log.Error("SAN path down", "path", x.Path, "interface", p.spec, "err", x.why)
	}
}

// add begins to use an interface that was missing at the start.
func (s *SAN) add(p *path) {
	s.sender.flush() // the sender uses the paths
	p.late = true
	p.use(p.found)
	s.driver.run(func() {
		if err := p.applyTo(p.found); err != nil {
			s.opt.Log.Error("cannot update the MAC filter of a SAN interface", "path", p.index, "err", err)
		}
	})
	s.Listen()
}

// Listen registers all open ports with the poller. If the process has too few descriptors it goes on with some of them, and Report calls it again.
func (s *SAN) Listen() {
	err := s.newPoller()
	if err != nil && !s.deaf {
		s.opt.Log.Error("cannot poll a SAN interface; retrying", "err", err)
	}
	s.deaf = err != nil
}

// MACs returns the addresses of the interfaces by path, zero for those that are not open.
func (s *SAN) MACs() (out []aoe.MAC) {
	for _, p := range s.paths {
		mac := aoe.MAC{}
		if p.port != nil {
			mac = p.port.MAC()
		}
		out = append(out, mac)
	}
	return out
}

// List describes the paths.
func (s *SAN) List() (out []report.LocalPath) {
	for _, p := range s.paths {
		x := report.LocalPath{Path: p.index, Interface: p.spec}
		if p.reported != nil {
			x.Err = p.reported.why
		}
		if p.port != nil {
			x.Device, x.MTU = p.port.Name(), p.port.MTU()
		}
		if p.port != nil && p.host != nil {
			err := p.host.Err()
			x.OwnHost = err == nil
			if err != nil {
				x.OwnHostErr = err.Error()
			}
		}
		out = append(out, x)
	}
	return out
}

// Stats calls each with the counters of all open paths. clockJump counts frames that were dropped because the wall clock had jumped.
func (s *SAN) Stats(each func(path int, x link.Stats, clockJump uint64)) {
	for _, p := range s.paths {
		if p.port != nil {
			stats := p.port.Stats()
			stats.TxDropped += p.backlog.drops()
			each(p.index, stats, p.dropJump)
		}
	}
}

// Notices reports what the host of this node does with its volumes and cannot go well.
func (s *SAN) Notices() []report.Problem {
	if u := s.use.Load(); u != nil {
		return u.problems(s.List())
	}
	return nil
}

// Problems reports interfaces that do not work. cause returns the key under which the cluster reports that a path is down.
func (s *SAN) Problems(cause func(path int) string) (out []report.Problem) {
	for _, p := range s.List() {
		if p.Err != "" {
			out = append(out, report.Problem{Key: fmt.Sprintf("local-san-%d", p.Path), Cause: cause(p.Path),
				What: fmt.Sprintf("SAN path %d (%s) of this node: %s", p.Path, p.Interface, p.Err), Do: "check the interface: ip link"})
			out[len(out)-1].Briefly(fmt.Sprintf("SAN path %d (%s) of this node cannot be used", p.Path, p.Interface))
		}
	}
	return out
}

// Close closes all interfaces.
func (s *SAN) Close() {
	s.sender.flush()
	s.flushBacklogs()
	s.driver.wait()
	if p := s.poller.Swap(nil); p != nil {
		p.Close()
	}
	for _, p := range s.paths {
		if port := cmp.Or(p.port, p.found); port != nil {
			if err := port.Close(); err != nil {
				s.opt.Log.Warn("a SAN interface could not be closed", "path", p.index, "err", err)
			}
		}
	}
}
