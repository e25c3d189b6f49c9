package health

// Work is an amount of I/O.
type Work struct{ Requests, Bytes int64 }

// Add adds more work.
func (w *Work) Add(requests, bytes int64) {
	w.Requests += requests
	w.Bytes += bytes
}

// unitBytes take a typical disk as long as one more request.
const unitBytes = 32 << 10

// units returns the equivalent number of small requests.
func (w *Work) units() int64 { return max(w.Requests+w.Bytes/unitBytes, 1) }

// throttledNs returns how long the smallest cloud disks need for the work: 80 IOPS and 10 MB/s.
func (w *Work) throttledNs() int64 { return w.Requests*(second/80) + w.Bytes*(second/10e6) }

// Writes sums up journal writes. Their Work includes what was ahead of them in the device's queue.
type Writes struct {
	Work
	Count, Ns int64
}

func (w *Writes) meanNs() int64    { return w.Ns / max(w.Count, 1) }
func (w *Writes) serviceNs() int64 { return w.Ns / w.units() }

// blend adds newer writes to a moving sum, in which each earlier sample loses a quarter.
func (w *Writes) blend(newer *Writes) {
	const scale = 64 // keeps the fractions of requests
	w.Requests = w.Requests*3/4 + scale*max(newer.Requests, 1)
	w.Bytes = w.Bytes*3/4 + scale*newer.Bytes
	w.Ns = w.Ns*3/4 + scale*newer.Ns
}

// Sample is what a disk has done since the previous sample.
type Sample struct {
	Ended    Writes
	InFlight Writes // at most one
	// Backlog has all the work of a backlogged device, in the previous and in the current period.
	// Each counts as one long write.
	Backlog  [2]Writes
	HardDisk bool
	// Blocked says that the disk has executed no request, because other I/O waits for the device.
	Blocked bool
}

// Meter measures a disk's journal writes, of which one is in flight at a time, and its backlog.
type Meter struct {
	sample  Sample
	beganNs int64
	backlog backlogMeter
}

// Begin notes that a write begins.
func (m *Meter) Begin(nowNs int64, w Work, hardDisk bool) {
	m.sample.InFlight = Writes{Work: w, Count: 1}
	m.sample.HardDisk = hardDisk
	m.beganNs = nowNs
}

// End notes that the write in flight, if there is one, is durable.
func (m *Meter) End(nowNs int64) {
	s := &m.sample
	if s.InFlight.Count == 0 {
		return
	}
	s.Ended.Add(s.InFlight.Requests, s.InFlight.Bytes)
	s.Ended.Count++
	s.Ended.Ns += nowNs - m.beganNs
	s.InFlight = Writes{}
	m.backlog.busy(m.beganNs, nowNs)
}

// Take returns the sample, and begins the next one.
func (m *Meter) Take(nowNs int64) Sample {
	s := m.sample
	s.InFlight.Ns = s.InFlight.Count * max(nowNs-m.beganNs, 0)
	if m.backlog.current.Count > 0 {
		s.Backlog[1] = m.backlog.current
	}
	s.Backlog[0] = m.backlog.previous
	m.sample.Ended = Writes{}
	return s
}
