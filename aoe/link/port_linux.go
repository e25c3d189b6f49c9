package link

import (
	"errors"
	"fmt"
	"math"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"clade/aoe"
)

const (
	// beaconBufBytes sizes the queue of beacons. It also holds probes, and the announcements of a
	// takeover: several frames for each volume.
	beaconBufBytes = 4 << 20
	// A port whose AoE queue is never empty still looks at its beacons in every 16th batch.
	beaconTurn = 16
)

// socketPort is the Linux port: one packet socket for AoE, a second one
// for beacons, and a third that receives nothing, holds the memberships and sends.
//
// Locks are taken in the order ctl, rx, tx. Both fast ones are taken once a
// batch and are contended only by Reopen and Close.
type socketPort struct {
	cfg Config
	counters

	ctl     sync.Mutex // control: everything but Receive and Send
	control int        // descriptor of the control socket; closed under ctl and tx together
	joins   joins
	ifindex int
	facts   atomic.Pointer[linkFacts]

	// The holder of ctl may wait for seconds while a card resets. Stats and Pollers must not.
	ring  atomic.Pointer[func()]
	sizes atomic.Pointer[Stats] // the part of Stats that needs ctl, as last seen

	rx       sync.Mutex // Receive
	closedRx bool
	aoeFD    int // changed under ctl, rx and tx together
	beaconFD int // -1: no beacons wanted
	aoeRing  *rxRing
	mapped   *mappedRing   // instead of aoeRing; nil: none is wanted, or to be had
	retired  []*mappedRing // replaced ones of which frames may still be in use
	beacons  beaconQueue

	tx       sync.Mutex // Send
	closedTx bool
	gather   *txRing
}

// Open opens the fast port of this system: on Linux, packet sockets with one
// system call a batch. It needs CAP_NET_RAW, and CAP_NET_ADMIN only to exceed
// the system's limit of socket buffers. The port stays in the network namespace
// of the calling thread; Reopen and State must be called in the same one.
func Open(cfg Config) (Port, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	control, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		if errors.Is(err, unix.EPERM) {
			return nil, fmt.Errorf("link: %s: packet socket: %w (needs CAP_NET_RAW)", cfg.Interface, err)
		}
		return nil, fmt.Errorf("link: %s: packet socket: %w", cfg.Interface, err)
	}
	// The kernel takes receive times while any socket wants them. This one wants
	// them for as long as the port lives, so Reopen has them at once.
	_ = unix.SetsockoptInt(control, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1)
	p := &socketPort{cfg: cfg, control: control, aoeFD: -1, beaconFD: -1, gather: newTxRing(cfg.BatchFrames)}
	if err := p.Reopen(); err != nil {
		_ = unix.Close(control)
		return nil, err
	}
	return p, nil
}

func (p *socketPort) Reopen() error {
	p.ctl.Lock()
	defer p.ctl.Unlock()
	if p.control < 0 {
		return p.wrap(ErrClosed)
	}
	ifi, err := Resolve(p.cfg.Interface)
	if err != nil {
		return err
	}
	facts, err := lookUp(p.control, ifi.Index)
	if err != nil {
		return fmt.Errorf("link: %s: look up interface %d: %w", p.cfg.Interface, ifi.Index, err)
	}
	copy(facts.mac[:], ifi.HardwareAddr)
	if facts.mtu < mtuMin || facts.mtu > mtuMax || len(ifi.HardwareAddr) != len(facts.mac) {
		if ifi.Flags&net.FlagLoopback == 0 {
			return fmt.Errorf("link: %s: not an Ethernet interface (MTU %d, address %q)", ifi.Name, facts.mtu, ifi.HardwareAddr)
		}
		facts.mtu = min(facts.mtu, mtuMax)
	}
	return p.start(ifi.Index, &facts)
}

// start starts afresh on an interface. Under ctl.
func (p *socketPort) start(ifindex int, facts *linkFacts) error {
	aoeFD, err := openSocket(&p.cfg, ifindex, EtherTypeAoE)
	if err != nil {
		return fmt.Errorf("link: %s: %w", facts.name, err)
	}
	beaconFD := -1
	if p.cfg.Beacons {
		if beaconFD, err = openSocket(&p.cfg, ifindex, EtherTypeBeacon); err != nil {
			_ = unix.Close(aoeFD)
			return fmt.Errorf("link: %s: beacons: %w", facts.name, err)
		}
	}
	if err := p.joins.move(p.control, p.ifindex, ifindex); err != nil {
		closeAll(aoeFD, beaconFD)
		return fmt.Errorf("link: %s: %w", facts.name, err)
	}
	p.ifindex = ifindex
	var mapped *mappedRing
	if p.cfg.Mapped {
		mapped, _ = newMappedRing(aoeFD, p.cfg.RcvBufBytes, facts.mtu) // without one it is a socket like others
	}
	if err := p.replace(aoeFD, beaconFD, mapped, facts); err != nil {
		mapped.close()
		closeAll(aoeFD, beaconFD)
		return fmt.Errorf("link: %s: %w", facts.name, err)
	}
	if p.cfg.OwnHost != nil {
		p.cfg.OwnHost.follow(aoeFD, ifindex, facts.mac, p.joins.macs, mapped != nil)
	}
	return nil
}

// begin has new sockets receive. Under rx: what the old ones receive from here on is not handed out any more. A frame that is handed out by both
// would be a write that is executed again, after later ones.
func (p *socketPort) begin(aoeFD, beaconFD int) error {
	if err := bindSocket(aoeFD, p.ifindex, EtherTypeAoE); err != nil || beaconFD < 0 {
		return err
	}
	return bindSocket(beaconFD, p.ifindex, EtherTypeBeacon)
}

// replace puts new sockets into service.
func (p *socketPort) replace(aoeFD, beaconFD int, mapped *mappedRing, facts *linkFacts) error {
	p.countDrops()
	beaconMap := mapBeacons(beaconFD, min(p.cfg.RcvBufBytes, beaconBufBytes))
	p.rx.Lock()
	p.tx.Lock()
	if err := p.begin(aoeFD, beaconFD); err != nil {
		p.tx.Unlock()
		p.rx.Unlock()
		beaconMap.close()
		return err
	}
	p.retire()
	p.mapped, p.beacons.mapped = mapped, beaconMap
	oldAoE, oldBeacon := p.aoeFD, p.beaconFD
	p.aoeFD, p.beaconFD = aoeFD, beaconFD
	p.gather.vnet = sendLike(p.control, aoeFD, &p.cfg, p.ifindex) == nil
	p.facts.Store(facts)
	frameBytes := facts.mtu + HeaderBytes + tagBytes
	switch {
	case p.aoeRing == nil:
		p.aoeRing = newRxRing(EtherTypeAoE, p.cfg.BatchFrames, frameBytes)
		if beaconFD >= 0 {
			p.beacons.buffers = newRxRing(EtherTypeBeacon, p.cfg.BatchFrames, frameBytes)
		}
	case p.aoeRing.stride < frameBytes:
		p.resize(frameBytes)
	}
	p.tx.Unlock()
	p.rx.Unlock()
	closeAll(oldAoE, oldBeacon)
	p.noteSizes()
	p.wake() // a sleeper still polls the old ones
	return nil
}

// resize makes the receive buffers larger. Under rx.
func (p *socketPort) resize(frameBytes int) {
	p.aoeRing.resize(frameBytes)
	if p.beacons.buffers != nil {
		p.beacons.buffers.resize(frameBytes)
	}
}

// retire takes the mapped queue out of service. Its memory stays until the next Receive, or until the port is no longer in use, since frames in it
// may still be in use. The caller holds rx.
func (p *socketPort) retire() {
	if r := p.mapped; r != nil && r.held == 0 {
		r.close()
	} else if r != nil {
		runtime.SetFinalizer(r, (*mappedRing).close)
		p.retired = append(p.retired, r)
	}
	p.beacons.mapped.close() // its frames were copied
	p.mapped, p.beacons.mapped = nil, nil
}

// release gives back what the last Receive has returned. Under rx.
func (p *socketPort) release() {
	if p.mapped != nil {
		p.mapped.release()
	}
	for _, r := range p.retired {
		r.close()
	}
	p.retired = nil
}

func closeAll(fds ...int) {
	for _, fd := range fds {
		if fd >= 0 {
			_ = unix.Close(fd)
		}
	}
}

func (p *socketPort) wrap(err error) error {
	return fmt.Errorf("link: %s: %w", p.cfg.Interface, err)
}

func (p *socketPort) Receive(frames []RxFrame) (int, error) {
	p.rx.Lock()
	defer p.rx.Unlock()
	p.release()
	if p.closedRx {
		return 0, p.wrap(ErrClosed)
	}
	if len(frames) == 0 {
		return 0, nil
	}
	frames = frames[:min(len(frames), p.cfg.BatchFrames)]
	n := 0
	p.beacons.turn++
	beaconsFirst := p.beacons.turn >= beaconTurn
	if beaconsFirst {
		share := max(len(frames)/2, 1)
		n = p.receiveBeacons(frames[:share])
		if n < share || share == len(frames) { // otherwise more are waiting, and the next batch continues
			p.beacons.turn = 0
		}
	}
	res := p.receiveAoE(frames[n:])
	n += res.frames
	if res.errno != 0 {
		return n, p.receiveError(res)
	}
	if res.taken == 0 && !beaconsFirst { // otherwise a caller that waits for more is told of beacons
		n = p.receiveBeacons(frames)
	}
	return n, nil
}

// receiveAoE takes AoE frames. That it finds none means that the queue was
// empty, so a batch of nothing but unusable frames does not count.
func (p *socketPort) receiveAoE(frames []RxFrame) rxResult {
	for {
		var res rxResult
		if p.mapped != nil {
			res = p.mapped.receive(p.aoeFD, frames)
		} else if res = p.aoeRing.receive(p.aoeFD, frames); res.tooLong {
			p.grow()
		}
		p.received(res.frames, res.bytes, res.bad)
		if res.frames > 0 || res.taken == 0 || res.taken < len(frames) {
			return res
		}
	}
}

// receiveBeacons takes beacons only. Its socket's errors are those of the other
// socket too, which reports them.
func (p *socketPort) receiveBeacons(frames []RxFrame) int {
	if p.beaconFD < 0 {
		return 0
	}
	var res rxResult
	if p.beacons.mapped != nil {
		var dropped uint64
		res, dropped = p.beacons.mapped.copyBeacons(p.beaconFD, p.beacons.buffers, frames)
		p.droppedBeacons(dropped)
	} else {
		res = p.beacons.buffers.receive(p.beaconFD, frames)
	}
	p.received(res.frames, res.bytes, res.bad)
	if res.frames > 0 { // the kernel drops frames only while others are queued
		p.droppedBeacons(socketDrops(p.beaconFD))
	}
	return res.frames
}

// grow makes room for frames of the interface's present MTU, after one came
// that was longer than the buffers.
func (p *socketPort) grow() {
	old := p.facts.Load()
	facts, err := lookUp(p.aoeFD, boundIndex(p.aoeFD))
	if err != nil || facts.mtu > mtuMax {
		return
	}
	facts.mac = old.mac
	p.facts.Store(&facts)
	if frameBytes := facts.mtu + HeaderBytes + tagBytes; frameBytes > p.aoeRing.stride {
		p.resize(frameBytes)
	}
}

// receiveError says what a failed receive means.
func (p *socketPort) receiveError(res rxResult) error {
	if p.beaconFD >= 0 {
		pendingError(p.beaconFD) // the same, said twice
	}
	switch {
	case isGone(res.errno), res.errno == unix.ENETDOWN && boundIndex(p.aoeFD) < 0:
		return p.wrap(ErrGone)
	case res.errno == unix.ENETDOWN:
		return p.wrap(ErrDown)
	}
	return p.wrap(syscallError("recvmmsg", res.errno))
}

func (p *socketPort) Send(frames []TxFrame) (int, error) {
	res, err := p.send(frames)
	p.txDropped.Add(uint64(res.left))
	return res.sent, err
}

func (p *socketPort) offer(frames []TxFrame) (int, error) {
	res, err := p.send(frames)
	return len(frames) - res.left, err
}

func (p *socketPort) awaitSpace(limit time.Duration) {
	p.tx.Lock()
	fds := []unix.PollFd{{Fd: int32(p.sendFD()), Events: unix.POLLOUT}}
	p.tx.Unlock()
	timeout := unix.NsecToTimespec(int64(limit))
	_, _ = unix.Ppoll(fds, &timeout, nil) // the next offer finds out what is wrong
}

// sendFD returns the socket that sends. Under tx.
func (p *socketPort) sendFD() int {
	if p.gather.vnet {
		return p.control
	}
	return p.aoeFD
}

// txResult counts what became of the frames of one call.
type txResult struct {
	sent, bytes, bad int
	left             int // the last frames, which did not fit the send buffer
}

func (p *socketPort) send(frames []TxFrame) (res txResult, err error) {
	p.tx.Lock()
	defer p.tx.Unlock()
	if p.closedTx {
		return res, p.wrap(ErrClosed)
	}
	for rest := frames; len(rest) > 0 && err == nil; {
		messages := p.gather.fill(rest)
		if messages == 0 {
			res.bad++
			rest = rest[1:]
			continue
		}
		var done int
		done, err = p.sendBatch(messages, &res)
		rest = rest[done:]
		if done < messages && err == nil {
			res.left = len(rest)
			break
		}
	}
	p.gather.release()
	p.sent(res.sent, res.bytes, len(frames)-res.sent-res.bad-res.left, res.bad)
	return res, err
}

// sendBatch passes the messages of the ring on, and returns how many it has sent or dropped.
// Without an error, it stops early only at a full send buffer.
func (p *socketPort) sendBatch(messages int, res *txResult) (done int, err error) {
	fd, retried := p.sendFD(), false
	refused := math.MaxInt // bytes of the shortest frame that found no way
	for at := 0; at < messages; {
		if p.gather.bytes(at) >= refused {
			at++
			continue
		}
		n, b, errno := p.gather.send(fd, at, messages)
		if errno == 0 {
			at += n
			res.sent += n
			res.bytes += b
			continue
		}
		switch {
		case errno == unix.EAGAIN:
			return at, nil
		case errno == unix.ENOMEM:
			return messages, nil
		case errno == unix.ENOBUFS:
			// The interface's queue is full, or the other end of a virtual cable takes shorter frames only. Then these still arrive: what
			// looks for the longest frame that does depends on them.
			refused = p.gather.bytes(at)
		case errno == unix.ENETDOWN && !retried:
			// Either the link is down now, or it was down and that had not been reported yet: the second answer is about now.
			retried = true
		case errno == unix.ENETDOWN && boundIndex(p.aoeFD) >= 0:
			return at, p.wrap(ErrDown)
		case isGone(errno), errno == unix.ENETDOWN:
			return at, p.wrap(ErrGone)
		default: // this frame: longer than the MTU, most likely
			at++
			res.bad++
		}
	}
	return messages, nil
}

func (p *socketPort) Join(mac aoe.MAC) error {
	p.ctl.Lock()
	defer p.ctl.Unlock()
	if p.control < 0 {
		return p.wrap(ErrClosed)
	}
	if slices.Contains(p.joins.macs, mac) {
		return nil
	}
	err := p.joins.add(p.control, p.ifindex, mac)
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("link: %s: join %v: %w", p.cfg.Interface, mac, err)
	}
	p.joins.macs = append(p.joins.macs, mac) // of a gone interface: Reopen does it
	if p.cfg.OwnHost != nil {
		p.cfg.OwnHost.join(mac)
	}
	return nil
}

func (p *socketPort) Leave(mac aoe.MAC) error {
	p.ctl.Lock()
	defer p.ctl.Unlock()
	if p.control < 0 {
		return p.wrap(ErrClosed)
	}
	if i := slices.Index(p.joins.macs, mac); i >= 0 {
		if p.cfg.OwnHost != nil {
			p.cfg.OwnHost.leave(mac)
		}
		p.joins.macs = slices.Delete(p.joins.macs, i, i+1)
		p.joins.drop(p.control, p.ifindex, mac)
	}
	return nil
}

func (p *socketPort) ReceiveAll() error {
	p.ctl.Lock()
	defer p.ctl.Unlock()
	if p.control < 0 {
		return p.wrap(ErrClosed)
	}
	if err := p.joins.everything(p.control, p.ifindex); err != nil && !errors.Is(err, unix.ENODEV) { // of a gone interface: Reopen does it
		return p.wrap(err)
	}
	return nil
}

func (p *socketPort) receiveShelves(shelves shelfSets) error {
	p.ctl.Lock()
	defer p.ctl.Unlock()
	if p.control < 0 {
		return p.wrap(ErrClosed)
	}
	p.cfg.shelves = &shelves
	if err := filterSocket(p.aoeFD, &p.cfg, p.ifindex, EtherTypeAoE); err != nil {
		return p.wrap(err)
	}
	return nil
}

func (p *socketPort) State() State {
	p.ctl.Lock()
	defer p.ctl.Unlock()
	if p.control < 0 {
		return StateGone
	}
	ifindex := boundIndex(p.aoeFD)
	if ifindex <= 0 {
		return StateGone
	}
	facts, err := lookUp(p.control, ifindex)
	if err != nil {
		return StateGone
	}
	facts.mac = p.facts.Load().mac
	p.facts.Store(&facts)
	if p.mapped != nil && facts.mtu <= mtuMax && cellBytes(facts.mtu) > p.mapped.cellBytes {
		// The size of cells cannot change: a new queue. Not by Reopen, because Config.Interface may mean another interface by now.
		_ = p.start(ifindex, &facts) // else it is tried again the next time
	}
	if !facts.lower {
		return StateDown
	}
	return StateUp
}

func (p *socketPort) Name() string { return p.facts.Load().name }
func (p *socketPort) MAC() aoe.MAC { return p.facts.Load().mac }
func (p *socketPort) MTU() int     { return p.facts.Load().mtu }

// countDrops adds the frames the kernel dropped since the last time. Under ctl.
func (p *socketPort) countDrops() {
	p.rxDropped.Add(socketDrops(p.aoeFD))
	p.droppedBeacons(socketDrops(p.beaconFD))
}

// socketDrops returns how many frames a socket has dropped since the last call. fd may be -1.
func socketDrops(fd int) uint64 {
	s, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil {
		return 0
	}
	return uint64(s.Drops)
}

func (p *socketPort) Stats() Stats {
	if p.ctl.TryLock() {
		p.countDrops()
		p.noteSizes()
		p.ctl.Unlock()
	}
	s, sizes := p.stats(), p.sizes.Load()
	s.RcvBufBytes, s.SndBufBytes, s.RxQueueFrames = sizes.RcvBufBytes, sizes.SndBufBytes, sizes.RxQueueFrames
	s.JoinedMACs, s.Mapped, s.Promiscuous = sizes.JoinedMACs, sizes.Mapped, sizes.Promiscuous
	s.InterfaceIndex = sizes.InterfaceIndex
	return s
}

// noteSizes updates p.sizes. Under ctl.
func (p *socketPort) noteSizes() {
	s := &Stats{InterfaceIndex: p.ifindex, JoinedMACs: len(p.joins.macs), Promiscuous: p.joins.promiscuous}
	s.RcvBufBytes, _ = unix.GetsockoptInt(p.aoeFD, unix.SOL_SOCKET, unix.SO_RCVBUF) // 0 after Close
	s.SndBufBytes, _ = unix.GetsockoptInt(p.aoeFD, unix.SOL_SOCKET, unix.SO_SNDBUF)
	s.RxQueueFrames = queueFrames(s.RcvBufBytes, p.MTU()+HeaderBytes)
	if p.mapped != nil {
		s.RcvBufBytes, s.RxQueueFrames, s.Mapped = len(p.mapped.mem), p.mapped.cells, true
	}
	p.sizes.Store(s)
}

func (p *socketPort) Close() error {
	p.ctl.Lock()
	defer p.ctl.Unlock()
	if p.control < 0 {
		return nil
	}
	if p.cfg.OwnHost != nil {
		p.cfg.OwnHost.close()
	}
	p.countDrops()
	p.rx.Lock()
	p.tx.Lock()
	p.retire()
	closeAll(p.aoeFD, p.beaconFD, p.control)
	p.aoeFD, p.beaconFD, p.control = -1, -1, -1
	p.closedRx, p.closedTx = true, true
	p.tx.Unlock()
	p.rx.Unlock()
	p.wake()
	return nil
}

func (p *socketPort) readable(fds []int) ([]int, bool) {
	p.rx.Lock()
	defer p.rx.Unlock()
	if p.closedRx {
		return fds, true // to hear of ErrClosed
	}
	fds = append(fds, p.aoeFD)
	if p.beaconFD >= 0 {
		fds = append(fds, p.beaconFD)
	}
	return fds, false
}

func (p *socketPort) watch(ring func()) { p.ring.Store(&ring) }

func (p *socketPort) wake() {
	if ring := p.ring.Load(); ring != nil && *ring != nil {
		(*ring)()
	}
}
