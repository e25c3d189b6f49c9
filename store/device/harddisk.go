package device

// The timing of a typical 7,200 rpm drive without a write cache.
const (
	SeekNs         = 6_666_667 // to reach any sector, including the rotation
	BytesPerSecond = 150_000_000
)

// TransferNs returns how long n bytes take to pass under a hard disk's head.
func TransferNs(n int64) int64 { return n * 1000 / (BytesPerSecond / 1_000_000) }

// HardDisk gives another device the timing of a hard disk, for tests and labs. It has one head. An
// access costs a seek, unless it begins shortly after the end of the previous one. A write must
// also be queued by then, or it misses its sector.
type HardDisk struct {
	timed
	head int64
}

// NewHardDisk returns a hard disk whose callers wait as long as for a real one.
func NewHardDisk(dev Device) *HardDisk {
	d := NewVirtualHardDisk(dev)
	d.realTime = true
	return d
}

// NewVirtualHardDisk returns a hard disk that only counts its time. It never waits and starts no
// goroutine, so the same calls give the same counts.
func NewVirtualHardDisk(dev Device) *HardDisk {
	d := &HardDisk{}
	d.timed = timed{Device: dev, costNs: d.moveHead}
	return d
}

func (d *HardDisk) moveHead(a access, lateWrite bool) int64 {
	gapNs := TransferNs(a.off - d.head)
	if a.off < d.head || gapNs >= SeekNs || lateWrite {
		gapNs = SeekNs
		d.used.Seeks++
	}
	d.head = a.off + int64(a.bytes)
	return gapNs + TransferNs(int64(a.bytes))
}
