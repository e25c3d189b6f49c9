package drives

import (
	"time"

	"clade/cluster/core/wire"
)

// defectsQuiet is how long a drive must count no further defect until its new ones are forgotten.
const defectsQuiet = 7 * 24 * time.Hour

// DefectTrend notices when a drive's counters of defects grow. Many drives work for years with a
// constant number. The zero value is ready to use.
type DefectTrend struct {
	last   *wire.Smart
	grown  uint64
	grewAt time.Time
}

// Add takes the next result of smartctl, which may be nil, and sets its NewDefects.
func (t *DefectTrend) Add(s *wire.Smart, now time.Time) {
	if s == nil || s.Err != "" {
		return
	}
	if now.Sub(t.grewAt) > defectsQuiet {
		t.grown = 0
	}
	for kind, n := range s.Defects {
		if t.last != nil && n > t.last.Defects[kind] {
			t.grown += n - t.last.Defects[kind]
			t.grewAt = now
		}
	}
	t.last = s
	s.NewDefects = t.grown
}
