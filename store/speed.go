package store

import (
	"math"
	"sync/atomic"

	"clade/raid"
)

const (
	// A sample ends after sampleNs of work or after sampleBytes, so a disk that suddenly becomes a
	// thousand times slower is measured correctly by the second sample.
	sampleNs    = 250_000_000
	sampleBytes = 4 << 20
	// Smaller groups and jobs show the device's latency, not its throughput.
	measuredBytesMin = 64 << 10
	// blocksPerRequest is how many blocks take a typical cloud disk as long as one more request.
	blocksPerRequest = 8
)

// work is an amount of I/O and its duration.
type work struct{ ns, bytes, requests int64 }

// rateMeter measures the throughput of one kind of I/O, beside whatever else the device does.
type rateMeter struct{ current, last work }

func (m *rateMeter) add(w work) {
	c := &m.current
	c.ns += w.ns
	c.bytes += w.bytes
	c.requests += w.requests
	if w.bytes > 0 && (c.ns >= sampleNs || c.bytes >= sampleBytes) {
		m.last = *c
		*c = work{}
	}
}

// unmeasured exceeds the amounts of any real device.
const unmeasured = math.MaxInt32

// bytesIn returns how many bytes the device handles in ns.
func (m *rateMeter) bytesIn(ns int64) int64 { return m.scale(m.last.bytes, ns) }

// requestsIn returns how many small requests the device handles in ns.
func (m *rateMeter) requestsIn(ns int64) int64 { return m.scale(m.last.requests, ns) }

// timeOf returns how long the device takes for small requests, or 0 if that is unknown.
func (m *rateMeter) timeOf(requests int64) int64 {
	if m.last.requests == 0 {
		return 0
	}
	return requests * (m.last.ns / m.last.requests)
}

func (m *rateMeter) scale(amount, ns int64) int64 {
	if m.last.ns == 0 || amount == 0 {
		return unmeasured
	}
	return int64(min(float64(amount)*float64(ns)/float64(m.last.ns), unmeasured))
}

// jobWatch follows the running job of write-back, which can take many seconds on a throttled disk.
type jobWatch struct {
	stepsDone atomic.Int64 // pages read and blocks written; counted by the job's goroutine
	steps     int64
	total     work // without Fills of resyncs
	counted   work

	stepsSeen int64
	beganNs   int64
	lookedNs  int64
	movedNs   int64 // when the job was last seen to make progress
}

// begin starts to follow a job whose blocks are sorted, and returns its number of device requests.
func (w *jobWatch) begin(a *applying, nowNs int64) (requests int) {
	*w = jobWatch{steps: int64(len(a.loads.list) + len(a.puts)), beganNs: nowNs, lookedNs: nowNs, movedNs: nowNs}
	for puts := a.puts; len(puts) > 0; puts = puts[neighbours(puts):] {
		requests++
	}
	for _, part := range a.parts {
		for _, r := range part.v.log[:part.n] {
			w.total.bytes += r.dataBytes()
		}
	}
	w.total.requests = int64(len(a.loads.list) + max(requests, len(a.puts)/blocksPerRequest))
	return requests
}

// look returns the work that the job has done since the last call.
func (w *jobWatch) look(nowNs int64, ended bool) work {
	done, steps := w.total, w.stepsDone.Load()
	if !ended {
		done.bytes = done.bytes * steps / (w.steps + 1)
		done.requests = done.requests * steps / (w.steps + 1)
	}
	if steps > w.stepsSeen {
		w.stepsSeen = steps
		w.movedNs = nowNs
	}
	news := work{nowNs - w.lookedNs, done.bytes - w.counted.bytes, done.requests - w.counted.requests}
	w.counted = done
	w.lookedNs = nowNs
	return news
}

func (r *record) dataBytes() int64 { return int64(len(r.Blocks)) * raid.BlockBytes }

// Load says how busy a disk is. The first five fields are counters.
type Load struct {
	Requests   uint64 // reads, journal groups, runs of blocks written in place, checksum pages
	Bytes      uint64 // of these requests
	Reads      uint64 // Reads that had to wait for the device
	ReadWaitNs uint64 // their total time in the disk's queue and in the device
	// ChecksumMisses are the Requests that read checksums because their cache is too small.
	ChecksumMisses uint64

	QueuedReads int
	Backlog     int64 // bytes of records that are not in place
	Saturated   bool  // requests have recently waited because the device was at its limit
}

// saturatedForNs is how long Load.Saturated remains set.
const saturatedForNs = 2_000_000_000

// loadMeter collects a disk's Load.
type loadMeter struct {
	Load
	saturatedUntilNs int64
	groups           groupMeter
}

func (l *loadMeter) count(requests int, bytes int64) {
	l.Requests += uint64(requests)
	l.Bytes += uint64(bytes)
}

func (l *loadMeter) saturated(nowNs int64) { l.saturatedUntilNs = nowNs + saturatedForNs }

// Load returns how busy the disk is.
func (d *Disk) Load() Load {
	l := d.vols.load.Load
	l.QueuedReads = d.reads.queue.len()
	l.Backlog = d.vols.pinned
	l.Saturated = d.clockNs < d.vols.load.saturatedUntilNs
	return l
}
