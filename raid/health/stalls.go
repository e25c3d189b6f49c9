package health

const (
	// StallsNs is the period over which a disk's stalls are counted.
	StallsNs  = 24 * 3600 * second
	stallsMax = 1000
)

// stallLog holds the times at which a disk became slow or hung, oldest first.
type stallLog []int64

func (l *stallLog) add(nowNs int64) {
	*l = append((*l)[len(*l)-min(l.count(nowNs), stallsMax-1):], nowNs)
}

func (l *stallLog) count(nowNs int64) int {
	for i, ns := range *l {
		if nowNs-ns < StallsNs {
			return len(*l) - i
		}
	}
	return 0
}

// Stalls returns how often the disk has become slow or hung within StallsNs, up to 1,000.
func (j *Judge) Stalls() int { return j.stalls.count(j.nowNs) }
