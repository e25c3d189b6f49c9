package device

import "time"

// Caps are the limits of a cloud disk, for reads and writes together. 0 means no limit.
type Caps struct {
	IOPS           int64 `json:"iops,omitempty"`
	BytesPerSecond int64 `json:"bytes_per_second,omitempty"`
	// StallUntilNs is a Unix time before which the disk completes nothing, as an SSD does during
	// garbage collection. Only the disk of NewCapped observes it.
	StallUntilNs int64 `json:"stall_until_ns,omitempty"`
}

// cappedRequestBytes is the size above which an access counts as several requests.
const cappedRequestBytes = 256 << 10

// CostNs returns for how long an access occupies the disk.
func (c Caps) CostNs(bytes int) (ns int64) {
	const second = 1_000_000_000
	if c.IOPS > 0 {
		ns = int64((bytes+cappedRequestBytes-1)/cappedRequestBytes) * second / c.IOPS
	}
	if c.BytesPerSecond > 0 {
		ns = max(ns, int64(bytes)*second/c.BytesPerSecond)
	}
	return ns
}

// Capped gives another device the timing of a cloud disk, for tests and labs.
type Capped struct {
	timed
	caps func() Caps
}

// NewCapped returns a disk whose callers wait. It calls caps for each access, so they may change.
func NewCapped(dev Device, caps func() Caps) *Capped {
	d := NewVirtualCapped(dev, caps)
	d.realTime = true
	d.stallsUntil = func() time.Time { return time.Unix(0, caps().StallUntilNs) }
	return d
}

// NewVirtualCapped returns a disk that only counts its time, like NewVirtualHardDisk.
func NewVirtualCapped(dev Device, caps func() Caps) *Capped {
	costNs := func(a access, _ bool) int64 { return caps().CostNs(a.bytes) }
	return &Capped{timed{Device: dev, costNs: costNs}, caps}
}

// ReadCached uses the underlying device's cache only while there are no caps. A lab's disks would
// otherwise fit into it.
func (d *Capped) ReadCached(p []byte, off int64) bool {
	return d.caps() == Caps{} && ReadCached(d.Device, p, off)
}
