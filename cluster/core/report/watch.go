package report

// Watch remembers since when each problem exists, even if no operator asks.
type Watch struct {
	seen map[string]seenProblem // by key
}

type seenProblem struct {
	sinceNs  int64
	urgentNs int64 // since when it is urgent; 0: it is not
}

// Step takes all present problems, about once a second.
func (w *Watch) Step(nowNs int64, problems ...[]Problem) {
	next := map[string]seenProblem{}
	for _, list := range problems {
		for i := range list {
			next[list[i].Key] = w.of(&list[i], nowNs)
		}
	}
	w.seen = next
}

func (w *Watch) of(p *Problem, nowNs int64) seenProblem {
	s, ok := w.seen[p.Key]
	if !ok {
		s.sinceNs = nowNs
	}
	if !p.Urgent {
		s.urgentNs = 0
	} else if s.urgentNs == 0 {
		s.urgentNs = nowNs
	}
	return s
}

// Ages fills in how long each problem has existed. A volume that was degraded for an hour and has
// just stopped counts as stopped only since then.
func (w *Watch) Ages(problems []Problem, nowNs int64) {
	for i := range problems {
		p := &problems[i]
		s := w.of(p, nowNs)
		since := s.sinceNs
		if p.Urgent {
			since = s.urgentNs
		}
		p.AgeNs = max(nowNs-since, 0)
	}
}
