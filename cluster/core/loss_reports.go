package core

// A host that keeps reading a lost block would fill the log, and the list of events, with reports
// of it. So each volume emits at most lossReportsMax reports in lossReportsNs, and the others are
// only counted.
const (
	lossReportsMax = 20
	lossReportsNs  = 60e9
)

// lossReports limits how often a volume is reported to have unreadable blocks.
type lossReports struct {
	beganNs    int64 // of the present interval
	told, kept int
}

// report says whether to report a loss now, and how many reports were suppressed before it.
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
