package sanpaths

import (
	"math/bits"

	"clade/membership/plan"
)

// loss counts the beacons of another node that do not arrive. They are numbered, so a node that
// sends none is not blamed for it.
type loss struct {
	seq          uint64 // of the last one that came
	due, arrived uint64 // since the count began
	gaps         int    // of these, how often some were missing
	percent      uint8  // of the last full count
	recent       uint64 // a bit for each of the last beacons, the newest lowest: it was missed
}

const (
	lossCount = 300 // half a minute's beacons: fewer would call a link lossy by chance
	lossGap   = 30  // a longer gap is silence, which is reported as such
	lossGaps  = 5   // fewer gaps are moments in which one of the two machines was paused

	recentCount = 50 // beacons by which the leader judges whether a port loses many frames
	recentRun   = 3  // of a gap, at most this many beacons count there
)

// missed returns how many of the last beacons did not arrive.
func (l *loss) missed() uint8 { return uint8(bits.OnesCount64(l.recent & (1<<recentCount - 1))) }

// weigh returns how many beacons of a gap count as missed. While a link stays steady a gap counts
// once, as it may be an interruption, such as a pulled cable. Otherwise two of them would make the
// link unsteady, and a fault right after them would be noticed seconds late.
func (l *loss) weigh(gap uint64) uint64 {
	if l.missed()+1 < plan.UnsteadyBeacons {
		return min(gap, 1)
	}
	return min(gap, recentRun)
}

// excuse leaves the beacons before seq out of the count: they may have arrived.
func (l *loss) excuse(seq uint64) {
	if seq > l.seq {
		l.seq = seq - 1
	}
}

// beacon notes that a beacon has arrived. It may be the second one of its number, sent from another
// address.
func (l *loss) beacon(seq uint64) {
	switch {
	case seq == l.seq:
		return
	case seq < l.seq || seq-l.seq > lossGap: // the node has restarted, or was silent
		l.due, l.arrived, l.gaps, l.recent = 0, 0, 0, 0
	default:
		l.recent = l.recent<<(seq-l.seq) | (1<<l.weigh(seq-l.seq-1)-1)<<1
		if seq-l.seq > 1 {
			l.gaps++
		}
		l.due += seq - l.seq
		l.arrived++
	}
	l.seq = seq
	if l.due >= lossCount {
		l.percent = 0
		if l.gaps >= lossGaps {
			l.percent = uint8((l.due - l.arrived) * 100 / l.due)
		}
		l.due, l.arrived, l.gaps = 0, 0, 0
	}
}
