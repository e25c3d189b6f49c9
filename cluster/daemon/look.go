package daemon

import (
	"context"
	"sync"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/notify"
	"clade/cluster/local/clock"
	"clade/membership"
)

// A look takes time for each volume, so with more than a thousand volumes the looks are rarer.
const lookEvery, lookEveryPerVolume = time.Second, time.Millisecond

// looks remembers since when each problem exists, also while no operator looks, and the newest picture.
type looks struct {
	mu    sync.Mutex
	watch report.Watch
	rates report.FillRates
	moves report.MoveWatch
	last  *picture // nil: there is none yet

	newsMu sync.Mutex // apart from mu, so that decoding delays no other part of a look
	news   report.News

	notifier *notify.Notifier // turns the pictures into alerts
}

// picture is the cluster as this node sees it.
type picture struct {
	status  *report.Status
	own     []report.Problem // those that only this process knows: see localProblems
	notices []report.Problem // likewise
	due     report.PathDeadlines
	filling []report.Filling
	state   *membership.State
	atNs    int64
	wallMs  int64 // the cluster's time
	ageNs   int64 // of the parts that were copied from an earlier picture
	partial bool  // see report.View.Select

	lastChange uint64 // see core.Node.LastChange
}

// look returns the cluster as this node sees it now. The core only says what it knows, as volumes wait meanwhile. It also runs more, if that is not nil.
func (r *Runtime) look(ctx context.Context, more func(), volumes ...string) (*picture, error) {
	var view *report.View
	p := &picture{}
	err := r.inbox.Do(ctx, func() {
		view, p.own, p.notices = r.node.View(clock.BootNs(), volumes...), r.localProblems(), r.localNotices()
		p.lastChange = r.node.LastChange()
		if more != nil {
			more()
		}
	})
	if err != nil {
		return nil, err // the core may still write the others
	}
	view.News = r.looks.decode(view.News)
	p.status, p.due = report.JudgeAfter(view, r.looks.pathDeadlines())
	if namespace := chartNamespace(); namespace != "" {
		defer func() { report.AdviseKubectl(namespace, p.lists()...) }() // more notices are added below
	}
	p.state = view.State
	p.atNs, p.wallMs = view.NowNs, view.WallMs
	if p.partial = view.Partial(); p.partial {
		return p, nil
	}
	r.addAlertFailures(p)
	r.looks.mu.Lock()
	defer r.looks.mu.Unlock()
	r.looks.moves.Add(view, p.status)
	for _, list := range p.lists() {
		r.looks.watch.Ages(list, view.NowNs)
	}
	p.filling = r.looks.rates.Fillings(view.NowNs, p.status.Volumes)
	return p, nil
}

func (p *picture) lists() [][]report.Problem {
	return [][]report.Problem{p.own, p.status.Problems, p.notices, p.status.Notices}
}

// watchProblems looks about once a second.
func (r *Runtime) watchProblems() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	for {
		p, err := r.look(ctx, nil)
		if err != nil {
			return // stopping
		}
		r.events.noteProblems(p)
		r.looks.mu.Lock()
		r.looks.last = p
		r.looks.watch.Step(clock.BootNs(), p.lists()...)
		r.looks.rates.Step(clock.BootNs(), p.status.Volumes)
		r.looks.mu.Unlock()
		ticker.Reset(max(lookEvery, time.Duration(len(p.status.Volumes))*lookEveryPerVolume))
		select {
		case <-ticker.C:
		case <-r.quit:
			return
		}
	}
}

func (l *looks) decode(news report.News) report.News {
	l.newsMu.Lock()
	defer l.newsMu.Unlock()
	l.news = news.Decode(l.news)
	return l.news
}

func (l *looks) pathDeadlines() report.PathDeadlines {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		return nil
	}
	return l.last.due
}
