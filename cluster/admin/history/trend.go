package history

import (
	"maps"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"clade/cluster/admin/lowlevel"
)

const (
	trendDays = 7
	// burstDays is how many days one import or restore may touch without counting as growth. One
	// that runs overnight touches two.
	burstDays = 2
	// dayToleranceS is how far from the same time of day a record may be, if there is a gap.
	dayToleranceS = 6 * hourS
	// forecastDays is how far ahead a full cluster is announced.
	forecastDays = 31
)

// spaceAt is the used space at one time.
type spaceAt struct {
	unixS int64
	space map[string]Space
}

// Trends returns the growth of the allocated space up to now: of the cluster, and of each class if
// it has several.
func (h *History) Trends(now time.Time, present map[string]Space) ([]lowlevel.Trend, error) {
	days := [trendDays + 1]spaceAt{{now.Unix(), present}} // index: days ago
	err := h.view(func(tx *bolt.Tx) {
		for i := 1; i < len(days); i++ {
			atS := now.Unix() - int64(i)*dayS
			tiers[1].each(tx, atS-dayToleranceS, atS+dayToleranceS, func(r *record) {
				distance := func(unixS int64) int64 { return max(unixS-atS, atS-unixS) }
				if r.Space != nil && distance(r.endS) < distance(days[i].unixS) {
					days[i] = spaceAt{r.endS, r.Space}
				}
			})
		}
	})
	trends := []lowlevel.Trend{}
	for _, class := range slices.Sorted(maps.Keys(present)) {
		if class != "" || len(present) == 1 { // the free space of one class does not help another
			trends = append(trends, trendOf(class, days[:]))
		}
	}
	return trends, err
}

// trendOf takes the median of the daily growth, which ignores a single import, restore or deletion,
// and is the same at every time of day.
func trendOf(class string, days []spaceAt) lowlevel.Trend {
	var daily []float64
	for i := 1; i < len(days); i++ {
		after, hasEnd := days[i-1].space[class]
		before, hasStart := days[i].space[class]
		if hasStart && hasEnd {
			grown := float64(after.Allocated) - float64(before.Allocated)
			daily = append(daily, grown*dayS/float64(days[i-1].unixS-days[i].unixS))
		}
	}
	t := lowlevel.Trend{Class: class, Days: len(daily)}
	if len(daily) <= burstDays {
		return t
	}
	slices.Sort(daily)
	perDay := daily[min(len(daily)/2, len(daily)-1-burstDays)]
	t.BytesPerDay = &perDay
	if free := float64(days[0].space[class].Free); perDay > 0 && free <= perDay*forecastDays {
		t.FullInDays = new(free / perDay)
	}
	return t
}
