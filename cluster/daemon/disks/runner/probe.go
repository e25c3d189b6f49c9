package runner

const (
	// probeEveryNs is how often a disk's device is read to see whether it still works.
	probeEveryNs = int64(30e9)
	// probeHangsNs is the time after which a probe that has not returned counts as hanging.
	probeHangsNs = int64(10e9)
)

// Probe checks the device in the background, if that is due. A device that fails the check fails
// the disk. Call it regularly in the core's goroutine.
func (w *Disk) Probe(nowNs int64) {
	g := &w.gauges
	if g.doubted.Load() && w.TryWrite() { // a worn SSD may only refuse writes, which no read would show
		g.doubted.Store(false)
	}
	switch ageNs := nowNs - g.probedNs.Load(); {
	case g.probing.Load() && ageNs >= probeHangsNs:
		w.TryWrite() // a write that hangs too is reported as a stall
	case !g.probing.Load() && ageNs >= probeEveryNs:
		g.probing.Store(true)
		g.probedNs.Store(nowNs)
		go func() {
			w.probe()
			g.probing.Store(false)
		}()
	}
}

// probe does not hold the disk while it waits for the device.
func (w *Disk) probe() {
	w.own.Lock()
	if w.over() {
		w.own.Unlock()
		return
	}
	check := w.disk.BeginProbe()
	w.syncing++ // keeps the disk open
	w.own.Unlock()
	err := check()
	w.own.Lock()
	defer w.own.Unlock()
	w.syncing--
	w.disk.EndProbe(err)
	if w.over() {
		w.ring() // run waits for the last job
	}
}
