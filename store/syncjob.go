package store

import (
	"errors"
	"sync"

	"clade/store/device"
)

// SyncJob makes a journal group durable, or syncs the device, or writes records in place. There are
// two ways to execute it:
//
//   - Any goroutine calls Run, which may block, while the disk continues and other jobs run.
//   - The holder of the disk calls Start. If that returns true, the device executes the job
//     asynchronously. The holder then calls Ended until that returns true, and Run for the result.
//     So no other goroutine has to be woken.
type SyncJob struct {
	dev    device.Device
	g      *group    // makes it durable
	apply  *applying // writes them in place; with neither, it flushes the device's cache
	bytes  []byte    // the group as it is written, at off
	off    int64
	apart  device.Span     // instead, where the device takes it in pieces
	beside []device.Write  // the group's long writes, which bypass the journal
	cp     *checkpoint     // the checkpoint under way when it began
	covers checkpointPhase // and how far it was

	beganNs int64 // of a group
	pages   int   // that a flush has to write

	state jobState  // written by the holder of the disk, before another goroutine gets the job
	once  sync.Once // runs the job: from Run, or from a flush that needed it earlier
	err   error
}

type jobState uint8

const (
	jobIdle    jobState = iota // Run executes it
	jobStarted                 // the device is executing it
	jobEnded                   // the device has executed it: err is the result
)

// quickBytesMax is the most bytes that are copied in less time than it takes to wake a goroutine.
const quickBytesMax = 256 << 10

// Quick reports whether Run neither blocks nor takes long, so that the holder of the disk should
// call it immediately. This is so on a device in memory, for a group of moderate size or a sync.
func (j *SyncJob) Quick() bool {
	return j.apply == nil && (j.g == nil || j.g.bytes() <= quickBytesMax) && device.InMemory(j.dev)
}

// Group reports whether the job makes a group durable.
func (j *SyncJob) Group() bool { return j.g != nil }

// Blocks returns how many blocks the job of a group writes to the journal.
func (j *SyncJob) Blocks() int { return j.g.blocks }

// Applies reports whether the job writes records in place.
func (j *SyncJob) Applies() bool { return j.apply != nil }

// Start lets the device write a group asynchronously, if it can. If it returns false, nothing was
// started: call Run. The holder of the disk calls Start at most once, before Run.
//
// At the end the device signals the eventfd bell; then call Ended. It signals it for every started
// job, even if a flush within another call has already called Run, but not after Close.
func (j *SyncJob) Start(bell int) bool {
	if j.g == nil || j.state != jobIdle {
		return false
	}
	if len(j.beside) > 0 {
		if s, ok := j.dev.(device.SideStarter); !ok ||
			!s.StartTogether(append(j.beside, device.Write{Off: j.off, Bytes: j.bytes}), bell) {
			return false
		}
	} else if s, ok := j.dev.(device.Starter); !ok || !s.StartThrough(j.bytes, j.off, bell) {
		return false
	}
	j.state = jobStarted
	return true
}

// Ended reports, without blocking, whether the device has finished a job that was started. If so,
// Run returns the result immediately. But if again is true, the device could not execute the job
// asynchronously: any goroutine that may block must call Run, as for a job that was never started.
//
// Only the holder of the disk calls Ended. Before it has returned true, only the holder may call
// Run, which then blocks until the job is finished, and executes it itself if again would be true.
func (j *SyncJob) Ended() (ended, again bool) {
	if j.state == jobStarted {
		j.take(false)
	}
	return j.state != jobStarted, j.state == jobIdle
}

// take asks the device for the result of a started job.
func (j *SyncJob) take(wait bool) {
	n, err := j.dev.(device.Starter).EndThrough(wait)
	switch {
	case errors.Is(err, device.ErrUnderWay):
	case errors.Is(err, device.ErrAgain):
		j.state = jobIdle
	default:
		j.state, j.err = jobEnded, device.ThroughError(n, err, len(j.bytes), j.off)
	}
}

// Run executes the job, once. Pass its error to EndSync.
func (j *SyncJob) Run() error {
	j.once.Do(func() {
		if j.state == jobStarted {
			j.take(true)
		}
		switch {
		case j.state == jobEnded || j.dev == nil:
		case j.apply != nil:
			j.apply.loads.read(j.dev, j.apply.scratch.steps)
			j.err = writePuts(j.dev, j.apply.puts, &j.apply.scratch)
		case j.g == nil:
			j.err = j.dev.Sync()
		case j.apart.Blocks != nil:
			j.err = device.WriteApart(j.dev, &j.apart)
		case len(j.beside) > 0:
			j.err = device.WriteTogether(j.dev, append(j.beside, device.Write{Off: j.off, Bytes: j.bytes}), j.g.lsn)
		default:
			j.err = device.WriteDurable(j.dev, j.bytes, j.off)
		}
	})
	return j.err
}
