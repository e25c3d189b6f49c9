package health

// Peak is the longest of some recent durations.
type Peak struct{ ns, atNs int64 }

// peakHalfLifeNs is how quickly a long delay is forgotten.
const peakHalfLifeNs = 2 * second

// At returns what is left of the peak.
func (p *Peak) At(nowNs int64) int64 { return p.ns >> (max(nowNs-p.atNs, 0) / peakHalfLifeNs) }

// Add takes another duration.
func (p *Peak) Add(ns, nowNs int64) {
	if ns > p.At(nowNs) {
		*p = Peak{ns, nowNs}
	}
}
