package drivers

import (
	"math/rand/v2"
	"slices"

	"clade/aoe"
	"clade/aoe/initiator/load"
)

// Machine is a host with one of the drivers, and a program on it that uses its part of the volume: it writes, reads back, and compares every sector
// with what must be there. One goroutine uses it.
type Machine struct {
	Kind
	driver  Driver
	client  int
	rnd     *rand.Rand
	lanes   []lane
	writes  uint64
	stopped bool
	gone    bool
	thinkNs int64
	bornNs  int64
	seenNs  int64
	now     int64
	longest int64
	since   int64 // no stall counts from before
	count   Count
}

// Count is what a machine's program has met.
type Count struct {
	Requests int // that ended
	Failed   int // of these, with an error
	Wrong    int // sectors that were not as they must be
}

// lane is a stretch of the volume with one request at a time.
type lane struct {
	from    uint64
	want    []load.Value
	maybe   []load.Value // of writes that failed: they may have been executed, or be later
	req     *Request
	value   load.Value
	beganNs int64
	nextNs  int64
	reads   bool
}

const (
	lanes       = 2
	laneSectors = 256
	thinkNs     = 8 * millisecond // after each request
	// MachineSectors is how much of the volume a machine uses.
	MachineSectors = lanes * laneSectors
)

// NewMachine makes a host that uses the n-th part of MachineSectors of the volume. The driver starts with the first Tick.
func NewMachine(k Kind, cfg Config, n int, seed uint64) *Machine {
	m := &Machine{Kind: k, driver: k.New(cfg), client: n, rnd: rand.New(rand.NewPCG(seed, uint64(n))), bornNs: -1, thinkNs: thinkNs}
	for i := range lanes {
		m.lanes = append(m.lanes, lane{from: uint64(n*MachineSectors + i*laneSectors), want: make([]load.Value, laneSectors), maybe: make([]load.Value, laneSectors)})
	}
	return m
}

// Think sets how long the program thinks after each request: less load, where nodes are simulated.
func (m *Machine) Think(ns int64) { m.thinkNs = ns }

// Receive takes a frame from one of the host's network cards.
func (m *Machine) Receive(nowNs int64, port int, frame []byte) {
	m.driver.Receive(nowNs, port, frame)
}

// Tick lets time pass; it is called every TickNs.
func (m *Machine) Tick(nowNs int64) {
	m.now = nowNs
	if m.bornNs < 0 {
		m.bornNs = nowNs
	}
	m.driver.Tick(nowNs)
	size := m.driver.Sectors()
	if size == 0 {
		if m.seenNs > 0 && !m.gone { // its users have lost it
			m.gone = true
			m.count.Failed++
		}
		return
	}
	if m.seenNs == 0 {
		m.seenNs = nowNs
	}
	for i := range m.lanes {
		if l := &m.lanes[i]; l.req == nil && !m.stopped && nowNs >= l.nextNs && l.from+laneSectors <= size {
			m.submit(nowNs, l)
		}
	}
}

// submit starts the next request of a lane: a write, then a read of another stretch, and so on.
func (m *Machine) submit(nowNs int64, l *lane) {
	n := 8 << m.rnd.IntN(5)
	if m.SectorsMax > 0 {
		n = m.SectorsMax
	}
	at := m.rnd.IntN((laneSectors-n)/min(n, 8)+1) * min(n, 8)
	r := &Request{Write: !l.reads, LBA: l.from + uint64(at), Data: make([]byte, n*aoe.SectorBytes)}
	if r.Write {
		m.writes++
		l.value = load.MakeValue(m.client, m.writes)
		load.Fill(r.Data, l.value, r.LBA)
	}
	l.reads = !l.reads
	l.req, l.beganNs = r, nowNs
	m.driver.Submit(nowNs, r)
}

// Frames returns what is to be sent now.
func (m *Machine) Frames() []Frame {
	frames, done := m.driver.Take()
	for _, r := range done {
		if i := slices.IndexFunc(m.lanes, func(l lane) bool { return l.req == r }); i >= 0 {
			m.ended(&m.lanes[i])
		}
	}
	return frames
}

func (m *Machine) ended(l *lane) {
	r := l.req
	l.nextNs = m.now + m.thinkNs
	m.longest = max(m.longest, m.now-max(l.beganNs, m.since))
	m.count.Requests++
	at := int(r.LBA - l.from)
	switch {
	case r.Err != nil:
		m.count.Failed++
		if r.Write {
			l.doubt()
		}
	case r.Write:
		for i := at; i < at+r.sectors(); i++ {
			l.want[i], l.maybe[i] = l.value, 0
		}
	default:
		m.count.Wrong += l.compare(at, r.Data)
	}
	l.req = nil
}

// doubt notes that the lane's write may be executed or not.
func (l *lane) doubt() {
	at := int(l.req.LBA - l.from)
	for i := at; i < at+l.req.sectors(); i++ {
		l.maybe[i] = l.value
	}
}

// compare returns how many sectors from one on are not as they must be.
func (l *lane) compare(at int, data []byte) (wrong int) {
	for i := range len(data) / aoe.SectorBytes {
		got := load.Parse(data[i*aoe.SectorBytes:], l.from+uint64(at+i))
		if got != l.want[at+i] && (got != l.maybe[at+i] || got == 0) {
			wrong++
		}
	}
	return wrong
}

// Seen reports whether the host's users see the volume, and how long after the start of the driver it appeared.
func (m *Machine) Seen() (ok bool, afterNs int64) {
	return m.seenNs > 0, max(m.seenNs-m.bornNs, 0)
}

// Count returns what the program has met.
func (m *Machine) Count() Count { return m.count }

// Longest returns the longest wait for one request since the last Reset, those that still wait included.
func (m *Machine) Longest() int64 {
	out := m.longest
	for i := range m.lanes {
		if l := &m.lanes[i]; l.req != nil {
			out = max(out, m.now-max(l.beganNs, m.since))
		}
	}
	return out
}

// Waiting returns for how long the oldest request has waited that is not done.
func (m *Machine) Waiting() (ns int64) {
	for i := range m.lanes {
		if l := &m.lanes[i]; l.req != nil {
			ns = max(ns, m.now-l.beganNs)
		}
	}
	return ns
}

// Reset forgets the stalls until now.
func (m *Machine) Reset() { m.longest, m.since = 0, m.now }

// Stop has the program ask for nothing more; Idle reports whether all that it has asked for is done.
func (m *Machine) Stop() { m.stopped = true }

// Idle reports whether no request waits.
func (m *Machine) Idle() bool {
	return !slices.ContainsFunc(m.lanes, func(l lane) bool { return l.req != nil })
}

// Compare checks what another host has read of this machine's part of the volume: it returns how many sectors are not as the program was told.
func (m *Machine) Compare(data []byte) (wrong int) {
	for i := range m.lanes {
		if l := &m.lanes[i]; l.req != nil && l.req.Write { // it may have been executed
			l.doubt()
		}
		wrong += m.lanes[i].compare(0, data[i*laneSectors*aoe.SectorBytes:][:laneSectors*aoe.SectorBytes])
	}
	return wrong
}

// First is the first sector of its part, which has MachineSectors.
func (m *Machine) First() uint64 { return m.lanes[0].from }
