package drivers

import (
	"encoding/binary"
	"slices"

	"clade/aoe"
)

// illumos is aoeblk over the aoe nexus. It asks every ten seconds which volumes there are, by each network card, and takes any such answer,
// asked for or not. A volume's number is ten times the shelf and the slot: slots from 10 on are volumes of other shelves, and never found.
//
// It takes the size of its frames from the MTU alone. All frames of a transfer leave at once, and each new copy of one has a new tag. The time-out
// is one and a half times the estimate, which begins at 16 s and never falls below 5 s. A disk that owes an answer for a minute is taken away,
// and comes back with the next answer to discovery. Errors of the protocol are dropped.
type illumos struct {
	base
	askNs    int64
	timerNs  int64
	paths    []aoe.MAC // by network card: which address answered last
	online   []bool
	rtt      int64 // ticks
	lastTag  uint32
	list     []*illumosFrame
	known    bool // it has answered
	up       bool
	lost     bool // taken away until it answers
	size     uint64
	unheard  int // questions since it answered one
	queue    []*illumosTransfer
	running  int
	attachNs int64
}

type illumosFrame struct {
	tag    uint32
	head   []byte
	data   []byte // of the transfer
	port   int
	waited int64            // ticks
	of     *illumosTransfer // nil: IDENTIFY or SET FEATURES, which are never sent again
}

// illumosTransfer is the most that the block layer hands over at once.
type illumosTransfer struct {
	req  *Request
	from int // in the request's data
	to   int
	left int
	bad  bool
}

const (
	illumosTickNs   = 10 * millisecond
	illumosTimerNs  = 100 * millisecond
	illumosAskNs    = 10 * second
	illumosFirstNs  = second
	illumosRTTMax   = 1600
	illumosRTTMin   = 500
	illumosWait     = 60 * 100
	illumosRunning  = 8
	illumosFeatures = 0xEF
)

func newIllumos(cfg Config) Driver {
	return &illumos{base: base{cfg: cfg}, rtt: illumosRTTMax, paths: make([]aoe.MAC, len(cfg.MTUs)), online: make([]bool, len(cfg.MTUs))}
}

// each is how many sectors a frame has: as the smallest MTU allows.
func (d *illumos) each() int { return byMTU(slices.Min(d.cfg.MTUs)) }

func (d *illumos) Submit(nowNs int64, r *Request) {
	most := illumosRunning * d.each() * aoe.SectorBytes // a buffer count of 64 is shared by eight transfers
	for at := 0; at < len(r.Data); at += most {
		r.left++
		d.queue = append(d.queue, &illumosTransfer{req: r, from: at, to: min(at+most, len(r.Data))})
	}
	d.work(nowNs)
}

func (d *illumos) newTag(nowNs int64) uint32 {
	d.lastTag++
	return d.lastTag&0x7FFF<<16 | uint32(uint16(nowNs/illumosTickNs))
}

func (d *illumos) age(nowNs int64, tag uint32) int64 {
	return int64(uint16(nowNs/illumosTickNs) - uint16(tag))
}

func (d *illumos) transmit(f *illumosFrame) {
	tag := highFirst(f.tag)
	copy(f.head[atTag:], tag[:])
	frame := f.head
	if f.head[24]&aoe.AFlagWrite != 0 {
		frame = slices.Concat(f.head, f.data)
	}
	d.send(f.port, frame)
}

// work starts transfers.
func (d *illumos) work(nowNs int64) {
	port := max(slices.Index(d.online, true), 0)
	for d.up && len(d.queue) > 0 && d.running < illumosRunning {
		t := d.queue[0]
		d.queue = d.queue[1:]
		d.running++
		for at := t.from; at < t.to; at += d.each() * aoe.SectorBytes {
			data := t.req.Data[at:min(at+d.each()*aoe.SectorBytes, t.to)]
			f := &illumosFrame{tag: d.newTag(nowNs), data: data, port: port, of: t,
				head: transfer(d.header(d.paths[port], [4]byte{}), t.req.Write, t.req.LBA+uint64(at/aoe.SectorBytes), len(data)/aoe.SectorBytes, nil)}
			t.left++
			d.list = append(d.list, f)
			d.transmit(f)
		}
	}
}

func (d *illumos) Tick(nowNs int64) {
	if d.askNs == 0 {
		d.askNs = nowNs + illumosFirstNs
	}
	if nowNs >= d.askNs {
		d.askNs = nowNs + illumosAskNs
		if d.unheard >= 3 && d.up {
			d.away(-1)
		}
		for port := range d.cfg.MTUs {
			d.unheard++
			d.send(port, d.discover(1<<16|uint32(uint16(nowNs/illumosTickNs))))
		}
	}
	if nowNs >= d.timerNs+illumosTimerNs {
		d.timerNs = nowNs
		d.timer(nowNs)
	}
}

// timer sends again what was not answered, and brings a disk up that has said what it is.
func (d *illumos) timer(nowNs int64) {
	if d.lost {
		return
	}
	timeout := d.rtt + d.rtt/2
	late := false
	for _, f := range d.list {
		if d.age(nowNs, f.tag) <= timeout {
			continue
		}
		if f.waited += timeout; f.waited > illumosWait {
			d.away(f.port)
			return
		}
		late = true
		if f.of != nil {
			f.tag = d.newTag(nowNs)
			d.transmit(f)
		}
	}
	if late {
		d.rtt = min(2*d.rtt, illumosRTTMax)
	}
	if d.attachNs > 0 && nowNs >= d.attachNs {
		d.attachNs, d.up, d.sectors = 0, true, d.size
		d.work(nowNs)
	}
}

// away takes the disk from its users until it answers; -1: no path is left.
func (d *illumos) away(port int) {
	d.up, d.lost = false, true
	for i := range d.online {
		d.online[i] = d.online[i] && port >= 0 && i != port
	}
}

func (d *illumos) Receive(nowNs int64, port int, frame []byte) {
	if !d.answers(frame) || frame[20]&0x80 != 0 || frame[14]&failed != 0 || d.cfg.Slot >= 10 {
		return
	}
	switch frame[19] {
	case aoe.CommandConfig:
		d.paths[port], d.unheard, d.online[port] = aoe.MAC(frame[6:12]), 0, true
		if !d.known || d.lost {
			d.known = true
			d.rtt = illumosRTTMax
			d.ask(nowNs, port, aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify, LBA: 0xA0 << 24})
		}
	case aoe.CommandATA:
		i := slices.IndexFunc(d.list, func(f *illumosFrame) bool { return f.tag == tagOf(frame) })
		if i >= 0 && len(frame) >= atData {
			d.answered(nowNs, port, i, frame)
		}
	}
}

// ask sends a command of the driver's own. Its answer must come: there is no second copy.
func (d *illumos) ask(nowNs int64, port int, a aoe.ATA) {
	f := &illumosFrame{tag: d.newTag(nowNs), port: port, head: aoe.AppendATARequest(nil, d.header(d.paths[port], [4]byte{}), a)}
	d.list = append(d.list, f)
	d.transmit(f)
}

func (d *illumos) answered(nowNs int64, port, i int, frame []byte) {
	f := d.list[i]
	data := frame[atData:]
	if f.of != nil && !f.of.req.Write && len(data) < len(f.data) {
		return
	}
	d.list = slices.Delete(d.list, i, i+1)
	rtt := min(d.age(nowNs, f.tag), illumosRTTMax)
	d.rtt = max(d.rtt+(rtt-d.rtt)>>2, illumosRTTMin)
	bad := frame[atStatus]&ataBad != 0
	if t := f.of; t != nil {
		t.bad = t.bad || bad
		if !bad && !t.req.Write {
			copy(f.data, data)
		}
		if t.left--; t.left == 0 {
			d.transferred(t)
			d.work(nowNs)
		}
		return
	}
	if f.head[atStatus] != aoe.ATAIdentify || bad || len(data) < aoe.SectorBytes {
		return
	}
	d.size = uint64(binary.LittleEndian.Uint32(data[200:])) // it takes 32 bits of them
	if d.lost {
		d.lost, d.up = false, true
		for _, w := range d.list {
			w.waited = 0
		}
		d.work(nowNs)
	} else {
		d.attachNs = nowNs + 1
	}
	d.ask(nowNs, port, aoe.ATA{Feature: 0x02, Command: illumosFeatures, LBA: 0xA0 << 24}) // write cache on
}

func (d *illumos) transferred(t *illumosTransfer) {
	d.running--
	if t.bad {
		t.req.Err = ErrATA
	}
	if t.req.left--; t.req.left == 0 {
		d.finish(t.req, t.req.Err)
	}
}
