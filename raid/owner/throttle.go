package owner

import (
	"math"

	"clade/raid"
)

// throttle decides how much copying the hosts can afford. Each cycle is an experiment: it
// shows the hosts' request rate and latency with copies in flight, and without. Two controls
// follow:
//
//   - The duty, which is the share of time with copies in flight, bounds the loss of throughput. If
//     hosts lose a share L of their rate during copies, a duty of budget/L costs them exactly the
//     budget. A light load loses no throughput, so it gets the maximum duty.
//   - The window, which is the number of regions in flight, bounds latency: a request waits behind
//     the copies that are queued before it.
type throttle struct {
	duty   float64
	window int
	slow   bool // the latency goal is missed even with one region in flight

	quiet, copying hostStats
	degradedReads  float64 // rows that reads had to reconstruct from parity; it decays like hostStats
}

// goals is what a priority grants the hosts.
type goals struct {
	lossBudget    float64 // the share of their throughput that hosts may lose
	latencyFactor float64 // how much copying may raise their typical latency
	windowFirst   int
	slowDutyMax   float64 // the maximum duty if latencyFactor cannot be met
}

// goalsOf returns the goals of a priority. With PriorityRedundancy rebuilds bypass the throttle, so
// the goals apply only to migrations.
func goalsOf(p raid.RebuildPriority) goals {
	if p == raid.PriorityHosts { // below a duty of 0.5, the median request meets no copy
		return goals{lossBudget: 0.1, latencyFactor: 1.2, windowFirst: 1, slowDutyMax: 0.4}
	}
	// With two regions in flight, reading and writing overlap.
	return goals{lossBudget: 0.29, latencyFactor: 1.8, windowFirst: 2, slowDutyMax: dutyMax}
}

const (
	dutyMax     = 0.97 // leaves rests in which to measure the baseline
	dutyGrowing = 0.9  // shortens the cycles while the window grows, which it does once in each

	// degradedBudgetMin is the part of the loss budget that degraded reads leave for copying.
	// Only copying ends them.
	degradedBudgetMin = 0.6

	windowMax = 2 * regionsInFlightMax // reached only while the latency shows that queues are short

	restMinNs      = 40 * ms // the rest at which a cycle aims, if requests are fast
	restLatencies  = 16      // slow requests need a rest of this many latencies to be measured
	restMaxNs      = 2 * second
	burstMaxNs     = 4 * second
	historyWeight  = 0.85    // of the earlier measurements, after each cycle
	latenciesMin   = 4       // samples that a comparison of latencies needs on each side
	latencyFloorNs = 100_000 // stands for the network and the initiator, which an owner cannot see
)

// hostStats describes the hosts' requests under one condition. All sums decay.
type hostStats struct {
	ns, requests float64

	// Latencies are averaged as logarithms. Like a median, that is robust against a few slow ones.
	logSum, latencies float64
}

func (s *hostStats) latencyNs() float64 { return math.Exp(s.logSum / s.latencies) }

func (s *hostStats) decay() {
	const w = historyWeight
	*s = hostStats{s.ns * w, s.requests * w, s.logSum * w, s.latencies * w}
}

// newThrottle starts with a duty that is safe even if copying stops the hosts completely, and
// with a small window, because a very light load may never give enough samples to shrink it.
func newThrottle(g goals) throttle { return throttle{duty: g.lossBudget, window: g.windowFirst} }

func (t *throttle) stats(copying bool) *hostStats {
	if copying {
		return &t.copying
	}
	return &t.quiet
}

func (t *throttle) elapse(ns int64, copying bool) { t.stats(copying).ns += float64(ns) }

// observe takes a finished request. overlapped says that it had arrived before the last copy ended.
func (t *throttle) observe(latencyNs int64, copying, overlapped bool) {
	t.stats(copying).requests++
	s := t.stats(copying || overlapped)
	s.logSum += math.Log(float64(max(latencyNs, 0) + latencyFloorNs))
	s.latencies++
}

// loss returns the share of their rate that hosts lose during copies. It subtracts a standard
// deviation from the baseline, so that the random arrivals of a light load do not look like a
// loss.
func (t *throttle) loss() float64 {
	baseline := t.quiet.requests - math.Sqrt(t.quiet.requests)
	if baseline <= 0 || t.quiet.ns == 0 || t.copying.ns == 0 {
		return 0
	}
	return max(1-(t.copying.requests/t.copying.ns)/(baseline/t.quiet.ns), 0)
}

// budget returns the share of their rate that copies may cost the hosts. Degraded reads slow the
// hosts during the rests too, where no experiment can show it, so they use up part of the budget.
func (t *throttle) budget(g goals) float64 {
	degraded := t.degradedReads / max(t.quiet.requests+t.copying.requests, 1)
	return g.lossBudget * max(1-degraded, degradedBudgetMin)
}

// adjust ends a cycle in which at most peak regions were in flight.
func (t *throttle) adjust(g goals, peak int) {
	duty := dutyMax
	if t.quiet.latencies >= latenciesMin && t.copying.latencies >= latenciesMin {
		factor := t.copying.latencyNs() / t.quiet.latencyNs()
		switch {
		case factor > g.latencyFactor:
			t.slow = t.window == 1
			t.window = min(t.window, peak) * 3 / 4
		case factor > 1+(g.latencyFactor-1)*2/3: // close to the goal
		case t.slow:
			t.slow = false
		case peak >= t.window:
			if t.window += max(t.window/2, 1); t.window > g.windowFirst {
				duty = dutyGrowing
			}
		}
		t.copying.logSum, t.copying.latencies = 0, 0 // they say nothing about the next window
	}
	t.window = min(max(t.window, 1), windowMax)
	if t.slow {
		duty = g.slowDutyMax
	}
	loss, budget := t.loss(), t.budget(g)
	saturated := loss*duty > budget
	if saturated {
		duty = budget / loss
	}
	// Bursts at most double. Otherwise one short cycle that happens to show no loss would start
	// bursts of over a second, with too few rests to correct the mistake.
	t.duty = min(duty, 2*t.duty/(1+t.duty))
	// A smaller window copies less for the same loss of throughput. And if the load is too light to
	// be measured, nothing else would undo a cut.
	if saturated || t.quiet.latencies < latenciesMin {
		t.window = max(t.window, g.windowFirst)
	}
	t.quiet.decay()
	t.copying.decay()
	t.degradedReads *= historyWeight
}

// burstNs returns for how long copies may start, so that the rest is long enough to be measured.
func (t *throttle) burstNs() int64 {
	rest := float64(restMinNs)
	if t.quiet.latencies > 0 {
		rest = max(rest, restLatencies*t.quiet.latencyNs())
	}
	return min(int64(rest*t.duty/(1-t.duty)), burstMaxNs)
}

// restNs returns the rest that completes the duty, after copies were in flight for copyingNs.
func (t *throttle) restNs(copyingNs int64) int64 {
	return min(int64(float64(copyingNs)*(1-t.duty)/t.duty), restMaxNs)
}
