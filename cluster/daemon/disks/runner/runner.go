// Package runner runs one open disk: it passes requests to store.Disk, and returns the replies in
// order. The node's core executes short requests itself, and the runner's goroutines execute the
// rest. The package knows nothing about the cluster.
//
// Start with runner.go.
package runner

import (
	"errors"
	"sync"
	"time"

	"clade/cluster/local/clock"
	"clade/raid"
	"clade/raid/backoff"
	"clade/store"
)

const (
	// QueueMax bounds the queue of a disk. Owners' credit normally keeps it far below.
	QueueMax = 1 << 16
	// backgroundEvery is how often a busy disk does some background work, such as writing blocks in place.
	backgroundEvery = 20 * time.Millisecond
	// stepNowMax is the most requests that the core executes itself. For more it is worth waking a goroutine on another processor.
	stepNowMax = 32
	// backgroundIdle is how long a disk without work sleeps. The time doubles, up to backgroundRest, while there is none.
	backgroundIdle = 50 * time.Millisecond
	backgroundRest = time.Second
	// backgroundBusy is how long it sleeps if background work may be waiting for a sync.
	backgroundBusy = time.Millisecond
)

// Event is a message from a disk's runner to the core.
type Event struct {
	Runner  *Disk
	Replies []raid.DiskReply // valid until Recycle
	Failed  error            // the disk has failed; the last event of a runner
}

// Options says which disk it is, and how the runner reaches the core.
type Options struct {
	ID      raid.DiskID
	Path    string
	Bell    int          // eventfd on which the core sleeps, -1: none
	Post    func(*Event) // passes an event to the core, from any goroutine
	PostNow func(*Event) // likewise, from the core's own goroutine; it must not block
	Stats   Stats
}

// Disk runs one open disk, with these goroutines:
//
//   - The core executes a few requests itself if they need not wait for the device, because waking another goroutine would take longer.
//   - run executes all other requests, and the background work.
//   - syncer runs the disk's jobs in three goroutines. There can be three at a time: a journal group, a checkpoint's sync, and blocks written in place.
//     If the kernel can write a journal group asynchronously, no goroutine waits for that: the kernel signals the eventfd Bell at the end.
//
// A goroutine must hold the mutex own to use the disk. Requests are executed in the order of the queue, except Reads that the device executes
// asynchronously. Replies reach the core in the order in which the disk returned them.
type Disk struct {
	Options

	own     sync.Mutex // guards the disk; lock it before mu
	disk    *store.Disk
	syncing int // number of jobs in flight
	started asyncJob
	stepped bool // requests were executed since run last looked
	look    workLook
	event   *Event // reused for the next replies; nil: none is free

	delay groupDelay

	mu      sync.Mutex
	queue   []raid.DiskRequest
	free    []raid.DiskRequest // the queue's former slice, for reuse
	stopped bool
	wake    chan struct{} // capacity 1

	used chan *Event         // capacity 1: events that the core has handled, for reuse
	jobs chan *store.SyncJob // its capacity exceeds the number of jobs that can exist at once
	done chan struct{}

	gauges gauges
}

// asyncJob is the job that the kernel executes asynchronously, if there is one.
type asyncJob struct {
	job  *store.SyncJob
	atNs int64
}

// New returns a runner that Start has yet to start.
func New(disk *store.Disk, opt Options) *Disk {
	if opt.Bell >= 0 {
		disk.ReadAsync(opt.Bell)
	}
	return &Disk{
		Options: opt, disk: disk,
		wake: make(chan struct{}, 1), used: make(chan *Event, 1), jobs: make(chan *store.SyncJob, 16), done: make(chan struct{}),
	}
}

// Start starts the goroutines. They end, and close the disk, when the runner is stopped or the disk fails.
func (w *Disk) Start(all *sync.WaitGroup) {
	all.Go(w.run)
	all.Go(w.syncer)
}

// Done is closed when the disk is.
func (w *Disk) Done() <-chan struct{} { return w.done }

// StepNow executes reqs in the caller's goroutine, which is the one that calls Enqueue. It returns those that have to be queued, which are all or
// none, and whether it has made another goroutine ready to run.
func (w *Disk) StepNow(reqs []raid.DiskRequest) (rest []raid.DiskRequest, begun bool) {
	if len(reqs) > stepNowMax || !w.tryHold() {
		return reqs, false
	}
	defer w.release()
	if !w.idle() || w.disk.RequestsLeft() > 0 { // they would wait anyway: in the queue, whose length is limited
		return reqs, false
	}
	w.step(reqs, w.PostNow)
	w.stepped = true
	begun = w.startJobs(w.PostNow)
	rests := w.look.rest > backgroundIdle
	w.look.rest = 0
	if rests || w.over() {
		w.ring()
	}
	return nil, begun || w.disk.Left()
}

// idle reports whether nothing is queued and the runner has not stopped.
func (w *Disk) idle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.stopped && len(w.queue) == 0
}

// CollectNow takes the results of what the kernel has executed asynchronously. The core calls it when the bell was signalled.
func (w *Disk) CollectNow() {
	if !w.tryHold() {
		w.ring() // run holds the disk and will collect it
		return
	}
	defer w.release()
	w.endReads(w.PostNow)
	if w.collect(w.PostNow) && w.over() {
		w.ring() // run waits for the last job
	}
}

// endReads answers the Reads that the device has completed. The caller holds own.
func (w *Disk) endReads(post func(*Event)) {
	w.disk.Tick(clock.NearBootNs())
	w.reply(w.disk.EndReads(), post)
}

// CollectSoon leaves the work of CollectNow to the runner's goroutine. All disks share the bell, so
// one that expects no result is not woken.
func (w *Disk) CollectSoon() {
	expects := true
	if w.own.TryLock() {
		expects = w.started.job != nil || w.disk.Reading()
		w.own.Unlock()
	}
	if expects {
		w.ring()
	}
}

// tryHold takes the disk for the core, which must not wait for the device; false: another goroutine has it.
func (w *Disk) tryHold() bool {
	if !w.own.TryLock() {
		return false
	}
	w.disk.Hurry(true)
	return true
}

// release gives the disk back after the core has used it. run does what the core had to leave.
func (w *Disk) release() {
	if w.disk.Left() {
		w.ring()
	}
	w.disk.Hurry(false)
	w.own.Unlock()
}

// collect ends the job that the kernel was executing, if it is done, and starts the next ones. The caller holds own.
func (w *Disk) collect(post func(*Event)) bool {
	if w.started.job == nil {
		return false
	}
	if !w.outcome(post) {
		return false
	}
	if !w.over() {
		w.startJobs(post)
	}
	return true
}

// outcome ends the job that the kernel was executing, if it is done. The caller holds own.
func (w *Disk) outcome(post func(*Event)) bool {
	ended, again := w.started.job.Ended()
	if !ended {
		return false
	}
	job := w.started.job
	w.started.job = nil
	if again {
		w.jobs <- job
		return true
	}
	w.end(job, job.Run(), w.started.atNs, post)
	return true
}

// await waits for the job that the kernel is executing. The caller holds own.
func (w *Disk) await() {
	if job := w.started.job; job != nil {
		w.started.job = nil
		w.end(job, job.Run(), w.started.atNs, w.Post)
	}
}

// startJobs starts the jobs that the disk wants done, and returns whether it has made a goroutine ready to run for that. The caller holds own.
func (w *Disk) startJobs(post func(*Event)) (woke bool) {
	for job := w.begin(post); job != nil; job = w.begin(post) {
		if !w.launch(job, post) {
			w.jobs <- job
			woke = true
		}
	}
	return woke
}

// launch executes a job without another goroutine, if possible. The caller holds own.
func (w *Disk) launch(job *store.SyncJob, post func(*Event)) bool {
	now := clock.NearBootNs()
	switch {
	case job.Quick():
		w.end(job, job.Run(), now, post)
	case w.Bell >= 0 && w.started.job == nil && job.Start(w.Bell): // a job may be left that a flush has ended already
		w.started.job, w.started.atNs = job, now
	default:
		return false
	}
	return true
}

// end tells the disk how a job ended. The caller holds own.
func (w *Disk) end(job *store.SyncJob, err error, beganNs int64, post func(*Event)) {
	now := clock.NearBootNs()
	w.disk.Tick(now)
	if !job.Applies() {
		w.Stats.synced(now - beganNs)
	}
	if job.Group() && w.disk.HardDisk() {
		w.delay.ended(clock.BootNs(), job.Blocks(), w.disk.WaitingBlocks())
	}
	w.syncing--
	w.stepped = true
	w.reply(w.disk.EndSync(job, err), post)
	if w.disk.HardDisk() || w.disk.Paced() {
		w.ring() // owners may be waiting for credit, which background work brings
	}
}

// begin returns the next job that the disk wants done, nil if there is none. The caller holds own.
func (w *Disk) begin(post func(*Event)) *store.SyncJob {
	if w.started.job != nil && w.disk.SyncWanted() {
		w.outcome(post) // a flush may have waited for it: then it has ended, and there may be another group
	}
	if !w.disk.SyncWanted() || w.delayed() {
		return nil
	}
	w.syncing++
	w.disk.Tick(clock.NearBootNs())
	return w.disk.BeginSync()
}

// Enqueue queues requests; false if the queue is full or the runner has stopped: the caller treats the stream as broken.
func (w *Disk) Enqueue(reqs ...raid.DiskRequest) bool {
	w.mu.Lock()
	if w.stopped || len(w.queue)+len(reqs) > QueueMax {
		w.mu.Unlock()
		return false
	}
	w.queue = append(w.queue, reqs...)
	w.mu.Unlock()
	w.ring()
	return true
}

func (w *Disk) ring() {
	select {
	case w.wake <- struct{}{}:
	default: // a wake-up is pending already
	}
}

// Depth returns how many requests are queued.
func (w *Disk) Depth() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.queue)
}

// Holdings describes the volumes of which the disk holds data; false if the disk is busy just now.
func (w *Disk) Holdings() (has []raid.Holding, ok bool) {
	if !w.own.TryLock() {
		return nil, false
	}
	defer w.own.Unlock()
	return w.disk.Holdings(), true
}

// UsageIs reports whether the disk's usage has the given version; false if the disk is busy.
func (w *Disk) UsageIs(version store.UsageVersion) bool {
	if !w.own.TryLock() {
		return false
	}
	defer w.own.Unlock()
	return w.disk.UsageVersion() == version
}

// Use runs f with the disk, as soon as no other goroutine uses it. That may take as long as an operation of its device.
func (w *Disk) Use(f func(*store.Disk)) {
	w.own.Lock()
	defer w.own.Unlock()
	f(w.disk)
}

// Convert brings the disk to a newer format if that is possible now, and reports whether it has it.
func (w *Disk) Convert(format uint32) bool {
	w.own.Lock()
	defer w.own.Unlock()
	if w.over() {
		return false
	}
	done, _ := w.disk.Convert(format) // run reports the failure of a disk
	w.ring()                          // it may have made answers ready
	return done
}

// Stop ends the runner after the requests that it has begun. Queued requests are dropped.
func (w *Disk) Stop() {
	w.mu.Lock()
	w.stopped = true
	w.queue = nil
	w.mu.Unlock()
	w.ring()
}

// Stopped reports whether the runner takes no more requests.
func (w *Disk) Stopped() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopped
}

// take returns all queued requests, and false if the runner was stopped.
func (w *Disk) take() ([]raid.DiskRequest, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	reqs := w.queue
	w.queue, w.free = w.free[:0], nil
	return reqs, !w.stopped
}

func (w *Disk) giveBack(reqs []raid.DiskRequest) {
	clear(reqs)
	w.mu.Lock()
	if cap(reqs) <= 4096 {
		w.free = reqs[:0]
	}
	w.mu.Unlock()
}

// syncer runs the disk's jobs, three at a time, while the disk goes on with the next requests.
func (w *Disk) syncer() {
	var others sync.WaitGroup
	others.Go(w.runJobs)
	others.Go(w.runJobs)
	w.runJobs()
	others.Wait()
}

func (w *Disk) runJobs() {
	for job := range w.jobs {
		for job != nil {
			began := clock.NearBootNs()
			job = w.ended(job, job.Run(), began)
		}
	}
}

// ended tells the disk that a job has ended, and returns the next job for the same goroutine, nil if there is none.
func (w *Disk) ended(job *store.SyncJob, err error, beganNs int64) (mine *store.SyncJob) {
	w.own.Lock()
	defer w.own.Unlock()
	applied := job.Applies() // read it now: after its end the job may be reused
	w.end(job, err, beganNs, w.Post)
	if w.over() {
		w.ring() // run waits for the last job
		return nil
	}
	for next := w.begin(w.Post); next != nil; next = w.begin(w.Post) {
		switch {
		case w.launch(next, w.Post):
		case mine == nil:
			mine = next
		default:
			w.jobs <- next
		}
	}
	if mine == nil && applied {
		w.look.more, mine = w.background(clock.NearBootNs())
		if w.look.more {
			w.ring()
		}
	}
	return mine
}

// background does some background work. It returns whether there is more, and a job if the disk wants one next. The caller holds own.
func (w *Disk) background(now int64) (more bool, job *store.SyncJob) {
	more, job, _ = w.disk.BeginBackground(now) // errors that matter are final: Failed returns them
	w.look.lastNs = now
	w.publish(w.disk.Load())
	if job != nil {
		w.syncing++
	}
	w.reply(w.disk.Step(now, nil), w.Post) // returns replies that background work has released
	w.startJobs(w.Post)
	return more, job
}

// over reports whether the runner was stopped or the disk has failed, so no new job may start. The caller holds own.
func (w *Disk) over() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopped || w.disk.Failed() != nil
}

// run is the runner's goroutine; it ends when the runner is stopped or the disk fails, and closes the disk.
func (w *Disk) run() {
	defer close(w.done)
	err := w.work()
	w.own.Lock()
	w.mu.Lock()
	w.stopped, w.queue = true, nil
	w.mu.Unlock()
	close(w.jobs)
	if err != nil { // report it first: closing the device may take long
		w.Post(&Event{Runner: w, Failed: err})
	}
	if cerr := w.disk.Close(); cerr != nil && err == nil {
		w.Post(&Event{Runner: w, Failed: cerr})
	}
	w.own.Unlock()
}

// work executes requests until it is told to stop (nil) or the disk fails.
func (w *Disk) work() error {
	w.own.Lock()
	w.look = workLook{more: true, lastNs: clock.NearBootNs()}
	w.own.Unlock()
	timer := time.NewTimer(backgroundIdle)
	defer timer.Stop()
	var due time.Time // of the timer; zero: it has fired
	for {
		wait, over, err := w.turn()
		if over {
			return err
		}
		// Wake-ups must not postpone the timer: only it makes a quiet disk seal its journal (S11).
		if next := time.Now().Add(wait); due.IsZero() || next.Before(due) {
			due = next
			timer.Reset(wait)
		}
		select {
		case <-w.wake:
		case <-timer.C:
			due = time.Time{}
			w.own.Lock()
			w.look.more = true
			w.own.Unlock()
		}
	}
}

// workLook is the state of background work between two turns.
type workLook struct {
	more   bool          // background work may be waiting
	lastNs int64         // when background work was last done
	rest   time.Duration // how long run sleeps, as there is nothing to do
}

// turn executes the queued requests and some background work. It returns how long to sleep unless there is a wake-up.
func (w *Disk) turn() (wait time.Duration, over bool, err error) {
	w.own.Lock()
	defer w.own.Unlock()
	look := &w.look
	w.endReads(w.Post)
	w.collect(w.Post)
	reqs, ok := w.take()
	if ok && (len(reqs) > 0 || w.disk.Left()) {
		w.step(reqs, w.Post)
		w.giveBack(reqs)
	}
	if ok {
		w.startJobs(w.Post)
	}
	if w.stepped || len(reqs) > 0 {
		look.more, look.rest = true, 0
	}
	active := w.stepped
	w.stepped = false
	if now := clock.NearBootNs(); ok && look.more && (len(reqs) == 0 || now-look.lastNs > int64(backgroundEvery)) {
		more, job := w.background(now)
		look.more = more
		if job != nil {
			w.jobs <- job
		}
	}
	if err = w.disk.Failed(); err != nil || !ok {
		w.await()
	}
	switch {
	case (err != nil || !ok) && w.syncing > 0:
		return backgroundIdle, false, nil // the last job rings
	case err != nil || !ok:
		return 0, true, err
	case look.more && w.syncing > 0:
		return backgroundBusy, false, nil // background work may be waiting for the sync
	case look.more:
		return 0, false, nil
	case active || w.disk.Paced():
		return backgroundEvery, false, nil
	}
	look.rest = backoff.New(backgroundIdle, backgroundRest).Next(look.rest)
	return look.rest, false, nil
}

// step executes requests, and first those that the core had to leave.
func (w *Disk) step(reqs []raid.DiskRequest, post func(*Event)) {
	began := clock.NearBootNs()
	replies := w.disk.Step(began, reqs)
	w.Stats.stepped(len(reqs), clock.NearBootNs()-began)
	w.reply(replies, post)
}

// reply passes replies to the core. The caller holds own, so they stay in order.
func (w *Disk) reply(replies []raid.DiskReply, post func(*Event)) {
	w.gauges.advanced.Store(true)
	select {
	case w.event = <-w.used:
		w.disk.Reuse(w.event.Replies)
	default:
	}
	if len(replies) == 0 {
		return
	}
	e := w.event
	w.event = nil
	if e == nil {
		e = &Event{}
	}
	*e = Event{Runner: w, Replies: replies}
	post(e)
}

// Recycle takes back an event for reuse when the core has handled its replies.
func (w *Disk) Recycle(e *Event) {
	select {
	case w.used <- e:
	default:
	}
}

// ErrOver is returned by a disk that has failed, or is being closed.
var ErrOver = errors.New("the disk is not in use any more")

// KeepCopy writes data durably as the disk's newest copy of the control state, while the disk serves requests.
func (w *Disk) KeepCopy(data []byte) error {
	w.own.Lock()
	if w.over() {
		w.own.Unlock()
		return ErrOver
	}
	job, err := w.disk.BeginCopy(data)
	if err == nil {
		w.syncing++ // keeps the disk open until the copy is written
	}
	w.own.Unlock()
	if err != nil {
		return err
	}
	err = job.Run()
	w.own.Lock()
	defer w.own.Unlock()
	w.syncing--
	w.disk.EndCopy(job, err)
	if err != nil {
		w.gauges.doubted.Store(true)
	}
	if w.over() {
		w.ring() // run waits for the last job
	}
	return err
}
