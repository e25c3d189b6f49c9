package report

import (
	"fmt"
	"slices"
)

// ClockOffMs is the offset at which a wall clock counts as wrong. Logs, certificates, tokens and
// snapshots of other programs depend on it; volumes do not.
const ClockOffMs = 10_000

// clockNotices reports nodes whose wall clock is far from that of most others.
func (w *View) clockNotices(out *Status) {
	var up []*NodeStatus
	var ahead []int64
	for i := range out.Nodes {
		if x := &out.Nodes[i]; x.State == "up" && w.heard(x.ID) != nil {
			up = append(up, x)
			ahead = append(ahead, w.heard(x.ID).AheadMs)
		}
	}
	if len(up) < 2 {
		return
	}
	const do = "set the wrong one, and let NTP keep it right: timedatectl set-ntp true"
	slices.Sort(ahead)
	if off := ahead[len(ahead)-1] - ahead[0]; len(up) == 2 && off >= ClockOffMs {
		out.notice("clocks", do, "the clocks of nodes %s differ by %s", nodeNames(up), about(off))
		return
	}
	right := ahead[len(ahead)/2]
	for _, x := range up {
		switch off := w.heard(x.ID).AheadMs - right; {
		case len(up) == 2:
		case off >= ClockOffMs:
			out.notice(nodeKey(x)+"-clock", do, "the clock of node %s is %s ahead of the others", x.Name, about(off))
		case off <= -ClockOffMs:
			out.notice(nodeKey(x)+"-clock", do, "the clock of node %s is %s behind the others", x.Name, about(-off))
		}
	}
}

// about says how long a time is, in its largest unit.
func about(ms int64) string {
	const day = int64(24 * 60 * 60 * 1000)
	for _, unit := range []struct {
		ms   int64
		name string
	}{{365 * day, "years"}, {day, "days"}, {day / 24, "hours"}, {day / 24 / 60, "minutes"}} {
		if ms >= 2*unit.ms {
			return fmt.Sprintf("%d %s", (ms+unit.ms/2)/unit.ms, unit.name)
		}
	}
	return fmt.Sprintf("%d seconds", ms/1000)
}
