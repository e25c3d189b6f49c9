package store

import (
	"sync"

	"clade/raid"
	"clade/raid/health"
	"clade/store/device"
)

// groupMeter times the journal's groups. It has a lock of its own, because the holder of the disk
// may be blocked by a hung device.
type groupMeter struct {
	mu    sync.Mutex
	meter health.Meter
	job   *SyncJob // the newest group; a flush may have overtaken an earlier one
}

func (m *groupMeter) begin(job *SyncJob, w health.Work, hardDisk bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.job = job
	m.meter.End(job.beganNs)
	m.meter.Begin(job.beganNs, w, hardDisk)
}

func (m *groupMeter) end(job *SyncJob, nowNs int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.job == job {
		m.meter.End(nowNs)
	}
}

// TakeSample returns the measurements since the last call. Any goroutine may call it at any time.
func (d *Disk) TakeSample(nowNs int64) health.Sample {
	d.vols.load.groups.mu.Lock()
	defer d.vols.load.groups.mu.Unlock()
	return d.vols.load.groups.meter.Take(nowNs)
}

// observeLoad tells the meter what the device is doing besides journal writes.
func (d *Disk) observeLoad() {
	l := health.Load{Reading: d.vols.mayPace() && d.reads.queue.len() > 0, WritingBack: d.applier.job != nil}
	l.Backlogged = l.Reading || d.vols.pacing.on
	if g := d.jrn.inflight; g != nil {
		l.InFlight = groupWork(&g.job)
	}
	if l.WritingBack { // its reads are counted only when it ends
		l.InFlight.Add(int64(len(d.applier.job.apply.loads.list)), 0)
	}
	reads, readBytes := int64(d.reads.under), int64(d.reads.queue.depth.bytes)
	l.InFlight.Add(reads, readBytes)
	l.Done.Add(int64(d.vols.load.Requests)-reads, int64(d.vols.load.Bytes)-readBytes)
	d.vols.load.groups.mu.Lock()
	defer d.vols.load.groups.mu.Unlock()
	d.vols.load.groups.meter.Observe(d.clockNs, l)
}

// groupWork returns the writes of a group's job.
func groupWork(job *SyncJob) health.Work {
	w := health.Work{Requests: 1, Bytes: job.g.bytes()}
	for i := range job.beside {
		w.Add(1, int64(len(job.beside[i].Bytes)))
	}
	return w
}

// workUntilDurable estimates what the device has to do until a group that begins now is durable:
// the group itself, and the reads, write-back and checkpoint pages that are ahead of it.
func (d *Disk) workUntilDurable(job *SyncJob) health.Work {
	w := groupWork(job)
	writes := w.Requests
	w.Add(int64(d.reads.under), int64(d.reads.queue.depth.bytes))
	if d.applier.job != nil { // one of its steps may precede each write
		watch := &d.vols.pacing.job
		blocks := min(watch.steps, writes*device.PlacesBlocksMax)
		w.Add(min(watch.total.requests, device.PlacesMax), blocks*raid.BlockBytes)
	}
	if flush := d.saved.flushing; flush != nil {
		w.Add(int64(max(flush.pages, device.PlacesMax)), 0)
	}
	return w
}
