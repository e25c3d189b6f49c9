package core

// A host that keeps reading a lost block would fill the log, and the list of events, with reports of it: of each volume lossReportsMax are told in
// lossReportsNs, and the others are counted.
const (
	lossReportsMax = 20
	lossReportsNs  = 60e9
)

// lossReports limits how often a volume is said to have unreadable blocks.
type lossReports struct {
	beganNs    int64 // of the present interval
	told, kept int
}

// report says whether to tell of a loss now, and how many reports were left out before it.
func (l *lossReports) report(nowNs int64) (more int, tell bool) {
	if l.told == 0 || nowNs-l.beganNs >= lossReportsNs {
		more = l.kept
		*l = lossReports{beganNs: nowNs}
	}
	if l.told == lossReportsMax {
		l.kept++
		return 0, false
	}
	l.told++
	return more, true
}
