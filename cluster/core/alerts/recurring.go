package alerts

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"clade/cluster/core/report"
)

// A fault that ends before it is reported is recurring after recurringTimes episodes within
// recurringNs. It stays so until it has been absent for that long.
const (
	recurringTimes = 4
	recurringNs    = 6 * hour
)

// faultKey matches the problems of nodes, links and disks. Volumes and the quorum are left out:
// they also pause for every handoff and election. So are a node's own problems, which repeat these.
var faultKey = regexp.MustCompile(`^(node|apart|links|disk)-|^` + report.DeadSANKey + `$`)

func isFault(p *report.Problem) bool {
	return p.Quiet == "" && p.PatienceNs == 0 && !p.Flapping && faultKey.MatchString(p.Key)
}

// recurrences has the brief faults of the last hours, by key.
type recurrences map[string]*episodes

type episodes struct {
	what      string
	endedNs   []int64 // of the last few
	recurring bool
}

func (e *episodes) lastNs() int64 { return e.endedNs[len(e.endedNs)-1] }

// note records that a brief fault has ended.
func (r recurrences) note(p *report.Problem, nowNs int64) {
	e := r[p.Key]
	if e == nil {
		e = &episodes{}
		r[p.Key] = e
	}
	e.what = p.Headline()
	e.endedNs = append(e.endedNs[max(len(e.endedNs)-recurringTimes+1, 0):], nowNs)
	e.recurring = e.recurring || (len(e.endedNs) == recurringTimes && nowNs-e.endedNs[0] <= recurringNs)
}

// problems returns a problem for each recurring fault. Faults that end together have one cause.
func (r recurrences) problems(nowNs int64) (out []report.Problem) {
	maps.DeleteFunc(r, func(_ string, e *episodes) bool { return nowNs-e.lastNs() > recurringNs })
	var earlier []string
	for _, key := range slices.Sorted(maps.Keys(r)) {
		e := r[key]
		if !e.recurring {
			continue
		}
		p := report.Problem{Key: key + report.RecurringSuffix, Alerting: report.Alerting{Flapping: true},
			What: fmt.Sprintf("%s, briefly but repeatedly: %d or more times within %d hours",
				e.what, recurringTimes, recurringNs/hour),
			Do: "check the cables, the power and the log of that machine; see also: clade events --since 6h"}
		for _, other := range earlier {
			if apartNs := r[other].lastNs() - e.lastNs(); max(apartNs, -apartNs) < settleNs {
				p.Cause, p.Unlisted = other+report.RecurringSuffix, true
			}
		}
		out, earlier = append(out, p), append(earlier, key)
	}
	return out
}
