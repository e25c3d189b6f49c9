package sim

import (
	"slices"

	"clade/aoe"
	"clade/aoe/initiator"
)

// client is one initiator host: a port on each SAN path and a session with each volume. Its clock is the true time.
type client struct {
	w        *world
	index    int // 1..
	shape    initiatorShape
	mac      aoe.MAC
	rnd      random
	ports    []*etherPort
	sessions []*session
	writes   uint64 // write numbers given out
	sets     uint64
}

// session is a client's use of one volume.
type session struct {
	c         *client
	vol       volumeShape
	dev       *initiator.Device // nil: the host uses NVMe
	nvme      *nvmeDevice
	hot       []uint64        // sectors around which it works
	out       []*initiator.Op // in order of submission
	done      int
	stopped   bool
	wakeNs    int64
	scheduled bool
	readTo    uint64 // the sector behind the last read
	scanned   uint64 // where its scan continues
	wrote     uint64 // where its last long write ended
	identity  int    // operations until the next IDENTIFY

	extra int // operations beyond the depth, whose end starts no other
	seen  int // done when that was looked at last

	then func() // continues the application when its operation has ended; nil: the load is random

	reserveTag [4]byte // of the last request about the reservation

	audited bool // an overwriter judges every sector of the open read
}

// hungNs is the time without any answer after which an operator at the host closes the device and opens it again. By then the slot may have another
// volume, which does not answer hosts that still have the former one open.
const hungNs = 2 * second

func (s *session) look() {
	if len(s.out) > 0 && s.done == s.seen {
		s.close()
	}
	s.seen = s.done
	s.c.w.sched.after(hungNs, s.look)
}

// close tells the target that the host has closed the device.
func (s *session) close() {
	if s.nvme != nil {
		return
	}
	// Sent outside the device, whose window may be full of commands without an answer. The tag is one that no device reaches, of the half that it uses.
	h := aoe.Header{Dst: broadcastMAC, Src: s.c.mac, Shelf: shelfOf(s.vol.slot), Slot: s.vol.slot.Minor(),
		Tag: [4]byte{0x7F, 'o', 'p', byte(position(s.vol.slot))}}
	if s.c.shape.mode == initiator.ModeLibrary {
		h.Tag[0] |= 0x80
	}
	for _, port := range s.c.ports {
		port.send(aoe.AppendATARequest(nil, h, aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify}))
	}
}

func newClient(w *world, index int, s initiatorShape) *client {
	c := &client{w: w, index: index, shape: s, mac: aoe.MAC{0x02, 0x1A, 0, 0, 0, byte(index)}, rnd: newRandom(w.shape.seed, "client"+string(rune('0'+index)))}
	for p := range w.shape.paths {
		c.ports = append(c.ports, w.switches[p].plug("initiator", func(dst aoe.MAC) bool { return dst == c.mac || dst == broadcastMAC },
			func(frame []byte) { c.receive(p, frame) }))
	}
	for _, v := range w.shape.volumes {
		se := &session{c: c, vol: v}
		if s.nvme {
			se.nvme = newNVMeDevice(se)
		} else {
			se.dev = initiator.NewDevice(initiator.Config{
				MAC: c.mac, Shelf: shelfOf(v.slot), Slot: v.slot.Minor(), Mode: s.mode,
				MTUs:         slices.Repeat([]int{s.mtu}, w.shape.paths),
				TagSeed:      uint32(index)<<16 | uint32(position(v.slot))<<8,
				IgnoreErrors: s.mode == initiator.ModeLinux, DiscoverEachNs: 500 * ms,
			})
		}
		sectors := uint64(v.sizeMiB) << 20 / sectorBytes
		for range s.hot {
			// All initiators choose from the same few places, so that they often use the same sectors.
			se.hot = append(se.hot, newRandom(w.shape.seed, "hot").Uint64N(sectors)+uint64(c.rnd.IntN(4))*sectors/7)
		}
		c.sessions = append(c.sessions, se)
	}
	return c
}

// start begins the load.
func (c *client) start() {
	for _, s := range c.sessions {
		if s.nvme != nil {
			s.nvme.tick()
		} else {
			s.dev.Discover(c.w.sched.nowNs)
			s.pump()
		}
		for range c.shape.depth {
			s.later(s.submit)
		}
		c.w.sched.after(hungNs, s.look)
	}
}

// stop ends the load: nothing new is submitted, and what was submitted goes on until it is answered.
func (c *client) stop() {
	for _, s := range c.sessions {
		s.stopped = true
	}
}

func (c *client) receive(path int, frame []byte) {
	if c.shape.nvme || frameType(frame) != etherTypeAoE || len(frame) < 24 {
		return
	}
	for _, s := range c.sessions {
		if frameSlot(frame) == s.vol.slot {
			s.dev.Receive(c.w.sched.nowNs, path, frame)
			s.pump()
		}
	}
}

// later runs f after a think time.
func (s *session) later(f func()) { s.c.w.sched.after(s.c.rnd.delay(s.c.shape.thinkNs), f) }

// pump executes the device's effects.
func (s *session) pump() {
	fx := s.dev.Take()
	now := s.c.w.sched.nowNs
	for _, f := range fx.Frames {
		b := make([]byte, 0, len(f.Header)+len(f.Payload))
		b = append(append(b, f.Header...), f.Payload...)
		if b[offCommand] == aoe.CommandReserve {
			s.reserveTag = [4]byte(b[offTag:])
		}
		s.c.w.tl.mix(now, colClient, 'f', b)
		s.c.ports[f.Interface].send(b)
	}
	done := append([]*initiator.Op(nil), fx.Done...)
	s.wake(fx.NextTickNs)
	for _, op := range done {
		s.finished(op)
	}
}

// wake has the device ticked at its next deadline.
func (s *session) wake(at int64) {
	now := s.c.w.sched.nowNs
	at = max(at, now+10*us)
	if at >= forever || s.scheduled && s.wakeNs <= at {
		return
	}
	s.wakeNs, s.scheduled = at, true
	s.c.w.sched.at(at, func() {
		if s.wakeNs != at {
			return
		}
		s.scheduled = false
		s.dev.Tick(s.c.w.sched.nowNs)
		s.pump()
	})
}

// submit starts one more operation.
func (s *session) submit() {
	if s.stopped {
		return
	}
	if s.c.w.inject.hostsIdle {
		s.later(s.submit)
		return
	}
	s.begin(s.choose())
}

func (s *session) begin(op *initiator.Op) {
	s.out = append(s.out, op)
	if s.nvme != nil {
		s.nvme.submit(op)
		return
	}
	s.dev.Submit(s.c.w.sched.nowNs, op)
	s.pump()
}

func (s *session) choose() *initiator.Op {
	c, r := s.c, s.c.rnd
	if s.nvme == nil && r.chance(c.shape.control) && c.sets < setsMax {
		return s.chooseControl()
	}
	s.identity--
	if s.nvme == nil && s.identity < 0 && c.shape.mode != initiator.ModeLinux {
		s.identity = 200
		return &initiator.Op{Kind: initiator.OpIdentify, Data: make([]byte, sectorBytes)}
	}
	sectors := uint64(c.w.shape.volumes[position(s.vol.slot)].sizeMiB) << 20 / sectorBytes // it may have grown
	if c.w.operator.paused {
		return s.writeOf((s.hot[0]%sectors)&^(sectorsEach-1), sectorsEach)
	}
	if c.shape.scatters {
		return s.measured(sectors)
	}
	if c.shape.streams && c.w.streaming() && r.chance(0.8) {
		lba := s.wrote % sectors
		n := min(streamSectors, sectors-lba)
		s.wrote = lba + n
		return s.writeOf(lba, n)
	}
	if c.shape.unaligned && r.chance(0.03) {
		return s.unalignedStream(sectors)
	}
	if c.shape.scans && r.chance(0.8) {
		return s.scan(sectors)
	}
	n := uint64(1 + r.IntN(c.shape.sectorsMax))
	lba := s.hot[r.IntN(len(s.hot))] + uint64(r.IntN(16))
	if r.chance(0.5) { // like a file system: whole 4 KiB blocks
		lba, n = lba&^7, (n+7)&^7
	}
	lba %= sectors
	if s.nvme != nil && r.chance(0.1) {
		return s.nvme.chooseZeros(lba, sectors)
	}
	n = min(n, sectors-lba)
	op := &initiator.Op{Kind: initiator.OpRead, LBA: lba, Data: make([]byte, n*sectorBytes)}
	if r.chance(c.shape.reads) {
		if n = min(n, sectors-s.readTo); n > 0 && r.chance(0.3) { // where the last one ended: more is read ahead
			op.LBA, op.Data = s.readTo, op.Data[:n*sectorBytes]
		}
		s.readTo = op.LBA + uint64(op.Sectors())
	} else {
		return s.writeOf(lba, n)
	}
	return op
}

// unalignedStream returns a write that is long enough for the owner to hold back its last stripe.
// It ends where other hosts read and write.
func (s *session) unalignedStream(sectors uint64) *initiator.Op {
	r := s.c.rnd
	n := 2*streamSectors + r.Uint64N(streamSectors)
	end := (pick(r, s.hot...) + r.Uint64N(32)) % sectors
	s.c.w.count.hit("unaligned stream")
	return s.writeOf(max(end, n)-n, n)
}

// scan reads the next two blocks, or writes to one that the owner may be reading ahead.
func (s *session) scan(sectors uint64) *initiator.Op {
	const length = 2 * sectorsEach
	if r := s.c.rnd; r.chance(0.3) {
		return s.writeOf((s.scanned+r.Uint64N(12)*sectorsEach)%sectors, sectorsEach)
	}
	op := s.readOf(s.scanned%sectors, length)
	s.scanned = op.LBA + length
	return op
}

// streaming reports whether it is the time for long writes. A stream without pauses takes five
// times the CPU time of all the rest, and meets no more faults.
func (w *world) streaming() bool {
	return generation(w.shape.seed) < genBursts || w.awaits(featFull) || w.sched.nowNs%(2*second) < 400*ms
}

// streamSectors is the length of a long write.
const streamSectors = 256

// writeOf is a write of new values.
func (s *session) writeOf(lba, n uint64) *initiator.Op {
	s.c.writes++
	value := uint64(s.c.index)<<48 | s.c.writes
	if s.c.w.shape.clones() {
		value |= inheritable
	}
	op := &initiator.Op{Kind: initiator.OpWrite, LBA: lba, Data: make([]byte, n*sectorBytes)}
	if s.vol.snapshots && s.c.rnd.chance(0.15) && !s.c.w.operator.paused { // zeros take no space
		return op
	}
	for i := range n {
		fillSector(op.Data[i*sectorBytes:(i+1)*sectorBytes], value, uint64(position(s.vol.slot)), lba+i)
	}
	return op
}

// setsMax bounds the control requests of one initiator: a target remembers 64 of them for a minute and more, and is silent to
// further ones (B: C20).
const setsMax = 40

func (s *session) chooseControl() *initiator.Op {
	c, r := s.c, s.c.rnd
	c.sets++
	text := []byte{'i', byte('0' + c.index), '#', byte('0' + c.sets/100%10), byte('0' + c.sets/10%10), byte('0' + c.sets%10)}
	body := func(b []byte, err error) []byte {
		if err != nil {
			panic(err)
		}
		return b
	}
	// Requests time out, as those of tools do; the target may have executed them nevertheless.
	deadline := c.w.sched.nowNs + r.between(1, 5)*second
	op := &initiator.Op{Kind: initiator.OpConfig, DeadlineNs: deadline}
	switch r.IntN(10) {
	case 8, 9:
		op.Kind = initiator.OpMask
		op.Request = body(initiator.MaskRequest(s.chooseMask()))
	case 0, 1:
		op.Request = body(initiator.ConfigRequest(initiator.ConfigRead, nil))
	case 2, 3:
		op.Request = body(initiator.ConfigRequest(initiator.ConfigSet, text))
	case 4:
		if r.chance(0.5) {
			text = nil
		}
		op.Request = body(initiator.ConfigRequest(initiator.ConfigForceSet, text))
	case 5:
		op.Kind = initiator.OpReserve
		op.Request = body(initiator.ReserveRequest(initiator.ReserveRead, nil))
	case 6:
		op.Kind = initiator.OpReserve
		list := []aoe.MAC{c.mac}
		op.Request = body(initiator.ReserveRequest(pick(r, initiator.ReserveSet, initiator.ReserveForceSet), list))
	case 7:
		op.Kind = initiator.OpReserve
		op.Request = body(initiator.ReserveRequest(pick(r, initiator.ReserveSet, initiator.ReserveForceSet), nil))
	}
	return op
}

// chooseMask excludes some initiators by the mask for a while; one that is not excluded later admits all again.
func (s *session) chooseMask() []initiator.MaskDirective {
	c, r := s.c, s.c.rnd
	var list []initiator.MaskDirective
	kind := r.IntN(4)
	for _, o := range c.w.clients {
		switch {
		case kind == 0: // only reads
		case o.shape.nvme: // every mask excludes it
		case kind == 1 && o != c:
		case kind == 3 && r.chance(0.5):
		default:
			list = append(list, initiator.MaskDirective{MAC: o.mac, Delete: kind > 1 && r.chance(0.6)})
		}
	}
	if len(list) > 0 {
		c.w.count.hit("mask edit")
		c.w.sched.after(r.between(50, 600)*ms, func() { c.w.operator.clearMask(s.vol.slot) })
	}
	return list
}

// release requests an empty reservation, so that the load of all initiators can finish.
func (s *session) release() {
	if s.nvme != nil {
		return
	}
	b, err := initiator.ReserveRequest(initiator.ReserveForceSet, nil)
	if err != nil {
		panic(err)
	}
	s.begin(&initiator.Op{Kind: initiator.OpReserve, Request: b})
}

func (s *session) finished(op *initiator.Op) {
	s.out = slices.DeleteFunc(s.out, func(o *initiator.Op) bool { return o == op })
	s.done++
	s.c.w.stats.ops++
	if op.Kind == initiator.OpRead && op.Err == nil && !s.audited {
		for i := range op.Sectors() {
			if readSector(op.Data[i*sectorBytes:(i+1)*sectorBytes], uint64(position(s.vol.slot)),
				op.LBA+uint64(i)) == valueTorn {
				s.c.w.fail("initiator %d read a torn sector %d of slot %d", s.c.index, op.LBA+uint64(i), s.vol.slot)
				return
			}
		}
	}
	if then := s.then; then != nil && op.Kind != initiator.OpReserve {
		s.then = nil
		then()
	} else if s.extra > 0 {
		s.extra--
	} else if !s.stopped {
		s.later(s.submit)
	}
}
