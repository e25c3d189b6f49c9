package backup

import (
	"cmp"
	"fmt"
	"time"
)

// clockTolerance is how far a backup's time may be ahead of this machine's clock.
const clockTolerance = time.Minute

func (b Backup) inFuture() bool { return time.Until(b.Time) > clockTolerance }

// logOrder compares the positions of two backups in their cluster's log. It returns 0 if unknown.
func logOrder(a, b Backup) int {
	if a.Site == nil || b.Site == nil || a.Cluster != b.Cluster {
		return 0
	}
	return cmp.Compare(a.Site.Applied, b.Site.Applied)
}

// NewestFirst orders backups, also those of different series. Their times decide, unless there is
// evidence of a wrong clock (BR4). The log alone cannot decide, because it runs backwards when a
// cluster is restored from machine images.
func NewestFirst(a, b Backup) int {
	byTime, byLog := b.Time.Compare(a.Time), logOrder(b, a)
	doubtA, doubtB := a.inFuture() && !a.continued, b.inFuture() && !b.continued
	switch {
	case a.Series == b.Series:
		return cmp.Compare(b.Run, a.Run)
	case byLog != 0 && (a.inFuture() || b.inFuture()),
		byLog < 0 && a.continued && !b.continued,
		byLog > 0 && b.continued && !a.continued:
		return byLog
	case doubtA && !doubtB:
		return 1
	case doubtB && !doubtA:
		return -1
	}
	return byTime
}

// clockWarning returns one warning if a backup that was passed over might be the newer one.
func clockWarning(name string, chosen, passed Backup) []string {
	if chosen.Series == passed.Series || (!passed.Time.After(chosen.Time) && logOrder(passed, chosen) <= 0) {
		return nil
	}
	dated := passed.Stamp()
	if passed.inFuture() {
		dated += ", in the future"
	}
	return []string{fmt.Sprintf("a clock may have been wrong: %s@%s counts as newer than the backup dated %s; "+
		"--series %s selects that one", name, chosen.Stamp(), dated, passed.Series)}
}
