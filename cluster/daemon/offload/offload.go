// Package offload decides who executes a node's I/O to peers and disks.
//
// Normally the core loop does, because waking a goroutine costs more than a short system call. But
// that I/O and its encryption take about half of the loop's time, and the loop limits the node. So
// a busy loop offloads them to the goroutines of the connections and disks, if these have idle
// cores to run on. The choice affects only speed: messages and requests keep their order.
package offload

const (
	windowNs = 50_000_000 // between two decisions

	// Offloading halves the loop's utilization, so the thresholds differ by more than that.
	startAbove = 0.65
	stopBelow  = 0.30

	saturatedAbove = 0.9

	// coresMin leaves cores for the goroutines. On two, offloading costs 40 % of the small reads.
	coresMin = 4

	// Other nodes or virtual machines may occupy those cores. The offloaded work takes about half a
	// core, so these numbers of idle cores differ by more than that.
	idleToStart = 1
	idleToKeep  = 0.4

	// phaseLengths is the number of durations that Alternate uses, each twice the previous one.
	// It is odd, so that both modes get each. Long phases expose a missing wake-up.
	phaseLengths = 5
)

// Rule says when to offload. All but WhenBusy are for tests and benchmarks.
type Rule string

// The rules.
const (
	WhenBusy  Rule = ""
	Never     Rule = "never"
	AsIfIdle  Rule = "as-if-idle" // WhenBusy on a machine with plenty of idle cores
	Alternate Rule = "alternate"  // switch all the time, whatever the load and the cores
)

// Policy follows the utilization of one loop. At first the loop does not offload.
type Policy struct {
	Rule Rule
	// Cores returns how many CPUs the process may use, which can change while it runs.
	Cores func() int
	// IdleCores returns how many CPUs are left over: see CPUMeter.
	IdleCores func() float64

	windowBeganNs int64
	busyNs        int64   // in this window
	utilization   float64 // moving average over the windows
	switches      uint64
	switchedNs    int64
}

// Active reports whether the loop offloads.
func (p *Policy) Active() bool { return p.switches%2 == 1 }

// Saturated reports whether the loop hardly ever waits for work.
func (p *Policy) Saturated() bool { return p.utilization > saturatedAbove }

// Switches returns how often Active has changed.
func (p *Policy) Switches() uint64 { return p.switches }

// Turn notes a turn of the loop, and reports whether Active has changed.
func (p *Policy) Turn(beganNs, endedNs int64) (switched bool) {
	p.busyNs += endedNs - beganNs
	elapsedNs := endedNs - p.windowBeganNs
	if elapsedNs < windowNs {
		return false
	}
	p.utilization = (p.utilization + float64(p.busyNs)/float64(elapsedNs)) / 2
	p.windowBeganNs, p.busyNs = endedNs, 0
	if !p.switchDue(endedNs) {
		return false
	}
	p.switches++
	p.switchedNs = endedNs
	return true
}

func (p *Policy) switchDue(nowNs int64) bool {
	switch {
	case p.Rule == Alternate:
		return nowNs-p.switchedNs >= windowNs<<(p.switches%phaseLengths)
	case p.Active():
		return p.utilization < stopBelow || !p.hasCores(idleToKeep)
	default:
		return p.Rule != Never && p.utilization > startAbove && p.hasCores(idleToStart)
	}
}

func (p *Policy) hasCores(idle float64) bool {
	return p.Cores() >= coresMin && (p.Rule == AsIfIdle || p.IdleCores() >= idle)
}
