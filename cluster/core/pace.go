package core

import (
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid/backoff"
	"slices"
)

// A disk may become slow without reporting an error: it retries sectors, is too hot, or has a bad
// cable. All volumes with a shard there then write as slowly as it does.
//
// Each node measures its disks' journal writes in windows of some seconds. Only the faster writes
// count: a busy machine delays some of them, a slow disk all. A disk is slow if it takes slowTimes
// as long as usual, corrected for how the other disks do now, and slowTimes as long as those. So
// neither a different kind of disk nor load on all of them counts as a fault. More than usualMost
// never counts as usual, because a disk may have been slow since its node began.
const (
	slowTimes  = 10
	slowLeast  = 20_000 // µs: a faster disk never counts as slow
	usualMost  = 5_000  // µs; hard disks take a little more, but no healthy disk takes slowTimes as long
	paceLearns = 6      // windows in which the usual time is learnt
	paceSlow   = 6      // windows in a row until a disk is slow
	// Windows in a row until it counts as healthy again; doubled each time that it became slow
	// again.
	paceRecovers   = 12
	paceBackoffMax = 16  // times paceRecovers, at most
	paceLasts      = 720 // windows after which an earlier slow period is forgotten
)

// diskPace judges whether a disk is slow. step is called once a window.
type diskPace struct {
	wire.Pace
	learnt int
	bad    int // windows in a row in which it was slow
	good   int // windows in a row in which it was healthy again
	needs  int // good windows needed until it counts as healthy; 0: it has never been slow
	lasted int // windows since it was last slow
	slow   bool

	dispensable int // windows in a row in which volumes could do without it, while it was slow or about to be
}

// step takes how long a write takes now, 0 if there were too few writes, and the paces of the other
// disks. It reports whether the disk is slow.
func (p *diskPace) step(nowUs uint32, others []wire.Pace) bool {
	p.NowUs = nowUs
	p.lasted++
	if !p.slow && p.lasted > paceLasts {
		p.needs = 0
	}
	if nowUs == 0 {
		return p.slow
	}
	if p.learnt < paceLearns { // the first windows may be slow because everything is starting
		p.learnt++
		if p.UsualUs == 0 || nowUs < p.UsualUs {
			p.UsualUs = nowUs
		}
		return p.slow
	}
	times, theirs := medianPace(others)
	usual := max(float64(min(p.UsualUs, usualMost))*times, theirs) // what this disk should take under the present load
	now, well := float64(nowUs), uint32(slowLeast/report.WellTimes)
	if p.UsualUs > usualMost {
		well = slowTimes * usualMost / 2
	}
	switch {
	case now >= slowTimes*usual && nowUs >= slowLeast && theirs > 0:
		p.bad, p.good = p.bad+1, 0
	case now < report.WellTimes*usual || nowUs < well:
		p.bad, p.good = 0, p.good+1
		p.UsualUs += uint32(int32(nowUs-p.UsualUs) / 16)
		p.UsualUs = max(p.UsualUs, 1)
	default:
		p.bad, p.good = 0, 0
	}
	switch {
	case !p.slow && p.bad >= paceSlow:
		p.slow, p.good = true, 0
		p.needs = backoff.New(paceRecovers, paceRecovers*paceBackoffMax).Next(p.needs)
	case p.slow && p.good >= p.needs:
		p.slow, p.lasted = false, 0
	}
	return p.slow
}

// medianPace returns the medians over the other disks: how many times as long as usual they take
// now, and how long; 0: nothing is known of them.
func medianPace(others []wire.Pace) (times, us float64) {
	var ratios, all []float64
	for _, o := range others {
		if o.NowUs > 0 && o.UsualUs > 0 {
			ratios = append(ratios, float64(o.NowUs)/float64(o.UsualUs))
			all = append(all, float64(o.NowUs))
		}
	}
	if len(all) == 0 {
		return 1, 0
	}
	slices.Sort(ratios)
	slices.Sort(all)
	return max(ratios[len(ratios)/2], 1), all[len(all)/2]
}
