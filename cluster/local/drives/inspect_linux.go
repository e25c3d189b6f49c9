package drives

import (
	"sync"
	"time"
)

// inspector reads drives concurrently, and does not wait for one that hangs. A read cannot be
// cancelled, so such a drive keeps one thread, and is not read again until that has returned.
type inspector struct {
	running sync.Map // *inspection, by the name of the drive
}

type inspection struct {
	deadline time.Time
	done     chan struct{} // closed when why is set
	why      string
}

// run sets Why of each drive to the result of inspect, or marks the drive as silent.
func (x *inspector) run(drives []Disk, deadline time.Time, inspect func(Disk) string) {
	var waits sync.WaitGroup
	for i := range drives {
		d := &drives[i]
		job := x.start(*d, deadline, inspect)
		waits.Go(func() {
			select {
			case <-job.done:
				d.Why = job.why
			case <-time.After(time.Until(job.deadline)):
				d.Why, d.Silent = "it does not answer", true
			}
		})
	}
	waits.Wait()
}

// start returns the running inspection of a drive, which it starts if there is none.
func (x *inspector) start(d Disk, deadline time.Time, inspect func(Disk) string) *inspection {
	job := &inspection{deadline: deadline, done: make(chan struct{})}
	if earlier, running := x.running.LoadOrStore(d.Name, job); running {
		return earlier.(*inspection)
	}
	go func() {
		job.why = inspect(d)
		x.running.Delete(d.Name)
		close(job.done)
	}()
	return job
}
