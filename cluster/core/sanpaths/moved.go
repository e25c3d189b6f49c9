package sanpaths

import "clade/aoe"

// When a bond fails over, the switches learn only the interface's own address again, and send
// frames for serving MACs to the old port. So the first lost probe is reported to the owner, which
// announces that volume. A round probes only some MACs: if many are lost, it announces all volumes.

const (
	movedMisses  = 8 // lost probes of one round that random loss does not explain
	movedEveryNs = second
)

// reportMisses adds the reports of probes that were lost recently. A MAC that stays unreachable
// after several announcements has another problem: see Lost.
func (l *link) reportMisses(out []question) []question {
	if l.lossy { // announcements would only add to a lossy link's load
		return out
	}
	misses := 0
	for _, t := range l.macs {
		if t.missed == 0 || t.missed >= reachMisses {
			continue
		}
		out = append(out, question{kind: aoe.ProbeMissed, to: l.mac, about: t.mac})
		if misses++; misses == movedMisses {
			return append(out, question{kind: aoe.ProbeMissed, to: l.mac, about: l.mac})
		}
	}
	return out
}

// Moved takes a report that many serving MACs were missed on a path. It returns whether all volumes
// have to be announced: several nodes report the same failover.
func (w *Watch) Moved(nowNs int64, path int) bool {
	p := &w.ports[path]
	if p.movedNs != 0 && nowNs-p.movedNs < movedEveryNs {
		return false
	}
	if p.droppedSince(nowNs - reachEveryNs) { // this node may have dropped the probes, and is overloaded
		return false
	}
	p.movedNs = nowNs
	return true
}
