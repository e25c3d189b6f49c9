package report

import "slices"

// A host opens and closes its paths one at a time, and each node reports them with its own
// heartbeat. So every connect and disconnect briefly looks like a lack of paths.
const pathGraceNs = 5e9

type attachmentKey struct{ address, host string }

// PathDeadlines holds, for each attachment that lacks some paths, when that becomes a problem.
type PathDeadlines map[attachmentKey]int64

// next returns the deadlines for a new status. There is no grace period if d is nil, or after a
// node's failure or restart, because a rolling restart relies on HEALTHY.
func (d PathDeadlines) next(w *View, s *Status) PathDeadlines {
	var listeners int
	var unsteady []string
	for i := range s.Nodes {
		if n := &s.Nodes[i]; len(n.NVMe) > 0 && !n.Witness {
			listeners++
			if n.State != "up" || w.NowNs-w.heard(n.ID).TermNs < pathGraceNs {
				unsteady = append(unsteady, n.Name)
			}
		}
	}
	next := PathDeadlines{}
	for i := range s.Volumes {
		for _, a := range s.Volumes[i].NVMe {
			key := attachmentKey{s.Volumes[i].Address, a.Host}
			missing := func(node string) bool { return !slices.Contains(a.Paths, node) }
			switch dueNs, known := d[key]; {
			case len(a.Paths) == 0, len(a.Paths) == listeners:
			case d == nil, slices.ContainsFunc(unsteady, missing):
				next[key] = 0
			case known:
				next[key] = dueNs
			default:
				next[key] = w.NowNs + pathGraceNs
			}
		}
	}
	return next
}

// passed reports whether a host has lacked paths to a volume for longer than the grace period.
func (d PathDeadlines) passed(nowNs int64, address, host string) bool {
	dueNs, lacking := d[attachmentKey{address, host}]
	return lacking && nowNs >= dueNs
}

// pending reports whether a host may still be connecting to one of some volumes.
func (d PathDeadlines) pending(nowNs int64, addresses []string) bool {
	for key, dueNs := range d {
		if nowNs < dueNs && slices.Contains(addresses, key.address) {
			return true
		}
	}
	return false
}
