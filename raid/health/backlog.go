package health

// Flow control keeps a saturated disk's journal writes short, while hosts wait for its write-back
// or its reads. Only the device's total throughput then shows how fast the disk is.

// periodNs is the minimum time over which that throughput is measured.
const periodNs = 500 * ms

// Load is the state of a device.
type Load struct {
	Backlogged  bool // requests are queued for reads or for write-back
	Reading     bool // with a queue behind the reads in flight
	WritingBack bool
	// Done is a counter. It includes all of a job of write-back as soon as that job begins.
	Done     Work
	InFlight Work // what Done lacks
}

// backlogMeter divides the time in which a backlogged device is busy into periods.
type backlogMeter struct {
	previous, current Writes
	before            Work  // Load.Done when the current period began
	idleNs            int64 // since then: a device that is mostly idle delays nobody
	lookedNs          int64
}

// busy counts the time since sinceNs, unless the process may have been paused.
func (m *backlogMeter) busy(sinceNs, nowNs int64) {
	if ns := nowNs - max(sinceNs, m.lookedNs); ns <= pauseNs {
		m.current.Ns += ns
	}
	m.lookedNs = nowNs
}

// Observe takes the device's state, whenever that may have changed.
func (m *Meter) Observe(nowNs int64, l Load) {
	b := &m.backlog
	if l.Reading || l.WritingBack || m.sample.InFlight.Count > 0 {
		b.busy(0, nowNs)
	}
	b.idleNs += nowNs - b.lookedNs
	b.lookedNs = nowNs
	if !l.Backlogged || b.idleNs > periodNs {
		*b = backlogMeter{before: b.before, lookedNs: nowNs}
		if !l.WritingBack {
			b.before = l.Done
		}
		return
	}
	b.current.Count = 1
	b.current.Work = l.InFlight
	b.current.Add(l.Done.Requests-b.before.Requests, l.Done.Bytes-b.before.Bytes)
	if b.current.Ns >= periodNs && !l.WritingBack { // the next period would lack the job's work
		*b = backlogMeter{previous: b.current, before: l.Done, lookedNs: nowNs}
	}
}
