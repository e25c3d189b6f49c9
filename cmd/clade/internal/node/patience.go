//go:build linux

package node

import (
	"bytes"
	"log/slog"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/local/guardian"
	"clade/raid/backoff"
)

// A node normally runs its threads under SCHED_BATCH, and switches that off on a saturated host.
//
// By default, Linux lets a thread that is woken preempt the one that runs on its processor. Often that is the thread that has just woken it, and that
// has more messages for it. Then each of sixteen frames in a burst is handled in a turn of its own, and their sender is interrupted fifteen times.
// Under SCHED_BATCH a woken thread waits until the other one sleeps, or has used up its time slice of some 3 ms. But if other programs keep all
// processors busy, each step of a write waits that long.
const (
	patienceEvery = time.Second // how often the waits are looked at

	// SCHED_BATCH is switched off if all threads together wait for a processor for more than this share of the time, and the average wait is longer than
	// patienceEachMax. Threads that exchange many messages wait often, but briefly.
	patienceWaitsMax = 0.35
	patienceEachMax  = 400 * time.Microsecond

	// It stays off for patiencePauseMin, and each time twice as long if it has to be switched off again soon, up to patiencePauseMax.
	patiencePauseMin = 4 * time.Second
	patiencePauseMax = 17 * time.Minute
)

// waits is how often and how long the threads of a process have waited for a processor.
type waits struct {
	times int64
	took  time.Duration
}

// patience decides whether the process runs under SCHED_BATCH. The zero value means that it does.
type patience struct {
	lately waits         // a moving average
	span   time.Duration // the time that lately covers
	lacks  bool          // SCHED_BATCH is off
	until  time.Duration // it stays off until then; or if it must be switched off again before then, it stays off for longer
	pause  time.Duration // how long it was last switched off
}

// step takes the waits since the last step, and how long ago that was. It returns whether the process should run under SCHED_BATCH now.
func (p *patience) step(now, since time.Duration, w waits) bool {
	p.lately, p.span = waits{p.lately.times/2 + w.times, p.lately.took/2 + w.took}, p.span/2+since
	switch {
	case p.lacks && now >= p.until:
		*p = patience{until: now + p.pause, pause: p.pause}
	case !p.lacks && float64(p.lately.took) > patienceWaitsMax*float64(p.span) && p.lately.took > time.Duration(p.lately.times)*patienceEachMax:
		if now >= p.until {
			p.pause = 0
		}
		p.pause = backoff.New(patiencePauseMin, patiencePauseMax).Next(p.pause)
		p.lacks, p.until = true, now+p.pause
	}
	return !p.lacks
}

// bePatient runs this process under SCHED_BATCH while that is useful, until stop is closed. It does nothing if the kernel does not report how long
// threads wait.
func bePatient(stop <-chan struct{}, log *slog.Logger) {
	ticker := time.NewTicker(patienceEvery)
	defer ticker.Stop()
	var p patience
	began := time.Now()
	had := false
	for last, before := began, threadsWaited(); before.times > 0; {
		select {
		case <-stop:
			return
		case <-ticker.C:
		}
		now := time.Now()
		all := threadsWaited()
		since := waits{max(0, all.times-before.times), max(0, all.took-before.took)} // a thread that has ended has taken its own with it
		has := p.step(now.Sub(began), now.Sub(last), since)
		last, before = now, all
		if has == had {
			continue
		}
		if err := setPatience(has); err != nil {
			log.Debug("the scheduling policy of this node's threads cannot be changed", "err", err)
			return
		}
		if had = has; !has {
			log.Debug("other programs keep the CPUs busy: this node preempts them", "for", p.pause)
		}
	}
}

// threadsWaited returns how often and how long the threads of this process have waited since they began; zero if the kernel does not report it.
func threadsWaited() (all waits) {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return waits{}
	}
	for _, t := range tasks {
		b, err := os.ReadFile("/proc/self/task/" + t.Name() + "/schedstat") // how long it ran and waited, in ns, and how often
		if err != nil {
			continue // it has ended
		}
		f := bytes.Fields(b)
		if len(f) != 3 {
			return waits{}
		}
		took, _ := strconv.ParseInt(string(f[1]), 10, 64)
		times, _ := strconv.ParseInt(string(f[2]), 10, 64)
		all.times += times
		all.took += time.Duration(took)
	}
	return all
}

// setPatience switches all threads of this process between SCHED_NORMAL and SCHED_BATCH, and keeps their nice values. It leaves threads with other
// policies.
func setPatience(is bool) error {
	from, to := uint32(unix.SCHED_NORMAL), uint32(unix.SCHED_BATCH)
	if !is {
		from, to = to, from
	}
	return guardian.ChangeThreads(func(tid int) error {
		a, err := unix.SchedGetAttr(tid, 0)
		if err != nil || a.Policy != from {
			return nil //nolint:nilerr // it has ended, or is another's business
		}
		a.Policy = to
		return unix.SchedSetAttr(tid, a, 0)
	})
}
