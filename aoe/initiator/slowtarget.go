package initiator

const (
	// slowWriteNs is the default of Config.RTOMaxNs. If every write takes longer, every frame times
	// out, and the window stays at one frame.
	slowWriteNs      = 500 * millisecond
	slowTimeoutMaxNs = 10 * second
)

// slowTarget lengthens the time-out of writes while a target answers all of them slowly. A failover
// delays only the writes that were in flight, so one slow round trip changes nothing.
type slowTarget struct {
	sinceNs   int64 // time of the first slow answer after the last quick one; 0: none
	timeoutNs int64 // 0: the target is not slow
}

func (c *command) writes() bool { return c.kind == OpWrite || c.kind == OpZero }

// noteWriteLatency takes an answered command. When the target turns out to be slow, the windows
// reopen, because no frame was lost.
func (d *Device) noteWriteLatency(nowNs int64, c *command) {
	tookNs := nowNs - c.firstNs
	switch {
	case !d.cfg.Patient || d.cfg.Mode != ModeLibrary || !c.writes():
	case tookNs < slowWriteNs:
		d.rtt.slow = slowTarget{}
	case d.rtt.slow.sinceNs == 0:
		d.rtt.slow.sinceNs = nowNs
	case c.firstNs >= d.rtt.slow.sinceNs:
		if d.rtt.slow.timeoutNs == 0 {
			for _, p := range d.paths {
				p.window = p.limit
			}
		}
		d.rtt.slow.timeoutNs = min(3*tookNs, slowTimeoutMaxNs)
	}
}
