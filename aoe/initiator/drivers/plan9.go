package drivers

import (
	"encoding/binary"
	"slices"

	"clade/aoe"
)

// plan9 is devaoe of Plan 9 and 9front. Its user names the network cards; it then asks once which volumes there are, and takes only answers with
// tag 0. It uses all network cards in turn, and up to six MACs behind each.
//
// A frame that is not answered goes again under its old tag, each 100 ms. When more than twice its window were lost while none was answered, it
// takes the network for one that loses large frames: from then on frames have two sectors. A request that is under way is cut, too, but each
// piece keeps the address of the first: all of it ends up in the first two sectors, and success is reported.
type plan9 struct {
	base
	giveUpNs int64
	askedNs  int64
	sweptNs  int64
	links    []plan9Link // by network card
	turn     int         // of the links
	frames9  []plan9Frame
	out      int
	outMax   int
	adjusted int64
	each     int // bytes of a frame
	small    bool
	lastTag  uint32
	queue    []*plan9Request
}

type plan9Link struct {
	macs   []aoe.MAC
	turn   int
	data   int   // bytes that its volume takes
	rtt    int64 // ticks
	rttMin int64
	lost   int // large frames since one was answered
}

type plan9Frame struct {
	tag   uint32 // 0: free
	head  []byte // of the last copy
	port  int
	req   *plan9Request // nil: an IDENTIFY
	at    int           // in the request's data
	bytes int           // that are not done
	with  int           // of them that a write carries
}

type plan9Request struct {
	*Request
	cut     int // bytes that have a frame
	sinceNs int64
}

const (
	plan9TickNs    = 10 * millisecond
	plan9SweepNs   = 100 * millisecond
	plan9AskNs     = 10 * second // its user asks again while the volume is missing
	plan9MACs      = 6
	plan9FramesMax = 128
	plan9RTTMax    = 32 // ticks
	plan9RTTMin    = 2
	plan9Small     = 1024
	plan9GrowNs    = 10 * second
)

func newPlan9(cfg Config, giveUpNs int64) Driver {
	return &plan9{base: base{cfg: cfg}, giveUpNs: giveUpNs, askedNs: -plan9AskNs, links: make([]plan9Link, len(cfg.MTUs)), each: plan9Small}
}

func (p *plan9) Submit(nowNs int64, r *Request) {
	p.queue = append(p.queue, &plan9Request{Request: r, sinceNs: nowNs})
	p.work(nowNs)
}

// address chooses the next network card and MAC, and gives up what has waited for too long.
func (p *plan9) address(nowNs int64, f *plan9Frame) bool {
	if f.req != nil && nowNs-f.req.sinceNs > p.giveUpNs {
		p.fail(f, ErrTimeout)
		return false
	}
	for range p.links {
		p.turn++
		l := &p.links[p.turn%len(p.links)]
		if len(l.macs) == 0 {
			continue
		}
		f.port = p.turn % len(p.links)
		l.turn++
		copy(f.head, l.macs[l.turn%len(l.macs)][:])
		return true
	}
	return false
}

func (p *plan9) newTag(nowNs int64) uint32 {
	for {
		p.lastTag++
		if t := p.lastTag<<16 | uint32(uint16(nowNs/plan9TickNs)); t != 0 && t != 1<<32-1 {
			return t
		}
	}
}

// age is how many ticks ago a tag was made.
func (p *plan9) age(nowNs int64, tag uint32) int64 {
	return int64(uint16(nowNs/plan9TickNs) - uint16(tag))
}

// transmit sends a frame with the part of its data that comes next.
func (p *plan9) transmit(f *plan9Frame) {
	frame := slices.Clone(f.head)
	if f.with > 0 {
		frame = append(frame, f.req.Data[f.at:f.at+f.with]...)
	}
	for len(frame) < aoe.FrameBytesMin {
		frame = append(frame, 0)
	}
	p.send(f.port, frame)
}

func (p *plan9) free() *plan9Frame {
	if p.out >= p.outMax {
		return nil
	}
	for i := range p.frames9 {
		if p.frames9[i].tag == 0 {
			return &p.frames9[i]
		}
	}
	return nil
}

// work cuts requests into frames as far as the window goes.
func (p *plan9) work(nowNs int64) {
	for len(p.queue) > 0 {
		f := p.free()
		if f == nil {
			return
		}
		r := p.queue[0]
		n := min(p.each, len(r.Data)-r.cut)
		tag := p.newTag(nowNs)
		*f = plan9Frame{tag: tag, req: r, at: r.cut, bytes: n,
			head: transfer(p.header(aoe.MAC{}, highFirst(tag)), r.Write, r.LBA+uint64(r.cut/aoe.SectorBytes), n/aoe.SectorBytes, nil)}
		if r.Write {
			f.with = n
		}
		r.left++
		p.out++
		if !p.address(nowNs, f) {
			return
		}
		if r.cut += n; r.cut == len(r.Data) {
			p.queue = p.queue[1:]
		}
		p.transmit(f)
	}
}

// resend sends a frame again, cut to what frames may have now. The address in the header stays.
func (p *plan9) resend(nowNs int64, f *plan9Frame) {
	if !p.address(nowNs, f) {
		return
	}
	n := min(f.bytes, p.each)
	f.with = min(f.with, n)
	f.head[atCount] = uint8(n / aoe.SectorBytes)
	p.transmit(f)
}

func (p *plan9) Tick(nowNs int64) {
	if p.sectors == 0 && nowNs >= p.askedNs+plan9AskNs {
		p.askedNs = nowNs
		for port := range p.cfg.MTUs {
			p.send(port, append(p.discover(0), make([]byte, aoe.FrameBytesMin-32)...))
		}
	}
	if nowNs < p.sweptNs+plan9SweepNs {
		return
	}
	p.sweptNs = nowNs
	resent := false
	for i := range p.frames9 {
		f := &p.frames9[i]
		if f.tag == 0 || p.age(nowNs, f.tag) < 2*p.links[f.port].rtt {
			continue
		}
		if p.out == p.outMax {
			p.outMax, p.adjusted = max(p.outMax-1, 1), nowNs
		}
		l := &p.links[f.port]
		if f.head[atCount] > plan9Small/aoe.SectorBytes {
			if l.lost++; l.lost > 2*len(p.frames9) {
				p.each, p.small = plan9Small, true
			}
		}
		p.resend(nowNs, f)
		if !resent {
			resent = true
			l.rtt = min(2*l.rtt, plan9RTTMax)
		}
	}
	if p.out == p.outMax && p.outMax < len(p.frames9) && nowNs-p.adjusted > plan9GrowNs {
		p.outMax++
		p.adjusted = nowNs
	}
}

func (p *plan9) Receive(nowNs int64, port int, frame []byte) {
	if !p.answers(frame) {
		return
	}
	tag := tagOf(frame)
	i := slices.IndexFunc(p.frames9, func(f plan9Frame) bool { return f.tag == tag && tag != 0 })
	switch {
	case frame[14]&failed != 0:
		if i >= 0 {
			p.fail(&p.frames9[i], ErrRefused)
		}
	case frame[19] == aoe.CommandConfig && tag == 0:
		p.found(nowNs, port, frame)
	case frame[19] == aoe.CommandATA && i >= 0 && len(frame) >= atData:
		p.answered(nowNs, &p.frames9[i], frame)
	}
}

// found takes an answer to the question which volumes there are.
func (p *plan9) found(nowNs int64, port int, frame []byte) {
	c, ok := aoe.ParseConfig(frame)
	if !ok || c.Command != aoe.ConfigRead {
		return
	}
	if p.frames9 == nil {
		p.frames9 = make([]plan9Frame, min(int(c.BufCount), plan9FramesMax))
		p.outMax = len(p.frames9)
	}
	l := &p.links[port]
	if len(l.macs) == 0 {
		l.rtt, l.rttMin = plan9RTTMax, plan9RTTMin
	}
	if mac := aoe.MAC(frame[6:12]); len(l.macs) < plan9MACs && !slices.Contains(l.macs, mac) {
		l.macs = append(l.macs, mac)
	}
	l.data = int(c.SectorCount) * aoe.SectorBytes
	p.each = 1 << 20
	for i := range p.links {
		if len(p.links[i].macs) > 0 {
			fits := byMTU(p.cfg.MTUs[i]+aoe.EthernetBytes) * aoe.SectorBytes
			p.each = min(p.each, fits, p.links[i].data)
		}
	}
	if p.small {
		p.each = plan9Small
	}
	if p.sectors > 0 {
		return
	}
	if f := p.free(); f != nil {
		tag := p.newTag(nowNs)
		*f = plan9Frame{tag: tag, bytes: aoe.SectorBytes,
			head: aoe.AppendATARequest(nil, p.header(aoe.MAC{}, highFirst(tag)), aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify, LBA: 0xA0 << 24})}
		p.out++
		if p.address(nowNs, f) {
			p.transmit(f)
		}
	}
}

func (p *plan9) answered(nowNs int64, f *plan9Frame, frame []byte) {
	l := &p.links[f.port]
	rtt := min(max(p.age(nowNs, f.tag), l.rttMin), plan9RTTMax)
	l.rtt += (rtt - l.rtt) >> 2
	data := frame[atData:]
	if frame[atStatus]&ataBad != 0 {
		p.fail(f, ErrATA)
		p.work(nowNs)
		return
	}
	if f.req == nil {
		if len(data) < aoe.SectorBytes {
			return
		}
		p.sectors = identified(data)
	} else {
		n := int(f.head[atCount]) * aoe.SectorBytes
		if !f.req.Write {
			if len(data) != n {
				return
			}
			copy(f.req.Data[f.at:], data)
		}
		if n > plan9Small {
			l.lost = 0
		}
		if f.bytes -= n; f.bytes > 0 { // the rest of a frame that was cut
			f.at += n
			p.resend(nowNs, f)
			return
		}
		if f.req.left--; f.req.left == 0 && f.req.cut == len(f.req.Data) {
			p.finish(f.req.Request, nil)
		}
	}
	*f = plan9Frame{}
	p.out--
	p.work(nowNs)
}

// fail ends a frame and its request; what else belongs to that is not waited for.
func (p *plan9) fail(f *plan9Frame, err error) {
	r := f.req
	for i := range p.frames9 {
		if x := &p.frames9[i]; x == f || (r != nil && x.tag != 0 && x.req == r) {
			*x = plan9Frame{}
			p.out--
		}
	}
	if r != nil {
		p.queue = slices.DeleteFunc(p.queue, func(q *plan9Request) bool { return q == r })
		p.finish(r.Request, err)
	}
}

// lbaOf returns the address in the header of a frame.
func lbaOf(head []byte) uint64 { return binary.LittleEndian.Uint64(head[atLBA:]) & (1<<48 - 1) }
