package story

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"clade/cluster/poll"
	"clade/integration/lab"
)

const (
	// WaitMax limits each wait, generously enough for a busy machine.
	WaitMax = 5 * time.Minute
	// LeaseLimit limits a stall that lasts until the owner's lease has expired.
	LeaseLimit = 1500 * time.Millisecond

	drainLimit = 150 * time.Millisecond
	pauseTime  = 3 * time.Second
)

// ProbesText introduces the Probes to the reader.
const ProbesText = "two hosts keep writing, to measure I/O stalls: A retries quickly, B like Linux's driver"

// Probes are two initiators that write to the volume continuously: one with the timing of Clade's
// library, and one with that of the Linux driver.
type Probes interface {
	// Reset forgets the stalls so far.
	Reset()
	// Longest waits until both write steadily, and returns their longest stalls since Reset.
	Longest(ctx context.Context) (library, linux time.Duration, err error)
}

// Failover holds the steps of a demo that make the volume's owner fail, on any kind of site.
type Failover struct {
	Story
	Ctx       context.Context
	Site      lab.Site
	Slot      uint8 // of the demo's volume
	Probes    Probes
	Kill      string        // what lab.FaultKill is called on this site
	KillLimit time.Duration // of the stall that it causes
	Progress  io.Writer     // a terminal that shows the progress of a resync; may be nil
}

// Owner returns the node that serves the volume.
func (f *Failover) Owner() (string, error) {
	ctx, cancel := context.WithTimeout(f.Ctx, WaitMax)
	defer cancel()
	return lab.OwnerOf(ctx, f.Site, f.Slot)
}

// Healthy waits until the cluster is healthy.
func (f *Failover) Healthy() error {
	ctx, cancel := context.WithTimeout(f.Ctx, WaitMax)
	defer cancel()
	return lab.AwaitHealthy(ctx, f.Site)
}

// Restart starts a node that was killed.
func (f *Failover) Restart(node string) error {
	if l, ok := f.Site.(*lab.Lab); ok {
		if err := l.AwaitExit(node, WaitMax); err != nil {
			return err
		}
	}
	return f.Site.Do(lab.FaultRestart, node)
}

// An Outage is what the probes saw when a volume's owner failed.
type Outage struct {
	Node           string // the previous owner
	Library, Linux time.Duration
}

func (o Outage) String() string {
	return fmt.Sprintf("%s (host B: %s)", InMs(o.Library), InMs(o.Linux))
}

// Judge adds a row for an outage. The stalls of both probes must be within the limit.
func (f *Failover) Judge(what string, o Outage, limit time.Duration) {
	f.Time("stall: "+what, o.String(), limit, max(o.Library, o.Linux) < limit)
}

// Disturb injects a fault into the owner and waits until another node serves the volume. It then
// calls repair, even after an error, and waits until the cluster is healthy.
func (f *Failover) Disturb(inject, repair func(node string) error) (o Outage, err error) {
	if o.Node, err = f.Owner(); err != nil {
		return o, err
	}
	f.Probes.Reset()
	if err := inject(o.Node); err != nil {
		return o, err
	}
	ctx, cancel := context.WithTimeout(f.Ctx, WaitMax)
	defer cancel()
	err = lab.Await(ctx, f.Site, "another owner than "+o.Node, func(s *lab.NodeStatus) bool {
		owner := lab.OwnerIn(s, f.Slot)
		return owner != "" && owner != o.Node
	})
	if err == nil {
		o.Library, o.Linux, err = f.Probes.Longest(ctx)
	}
	if err := errors.Join(err, repair(o.Node)); err != nil {
		return o, err
	}
	return o, f.Healthy()
}

// Inject returns a function for Disturb.
func (f *Failover) Inject(fault lab.Fault) func(node string) error {
	return func(node string) error { return f.Site.Do(fault, node) }
}

// MeasureKill kills the owner and starts it again.
func (f *Failover) MeasureKill() error {
	o, err := f.Disturb(f.Inject(lab.FaultKill), f.Restart)
	if err != nil {
		return err
	}
	f.Say("%s of %s, the serving node: host A stalled for %s", f.Kill, o.Node, o)
	f.Judge(f.Kill+" of serving node", o, f.KillLimit)
	return nil
}

// MeasurePause pauses the owner for some seconds. Its return must not stall the volume either.
func (f *Failover) MeasurePause() error {
	o, err := f.Disturb(f.Inject(lab.FaultStop), func(node string) error {
		poll.Sleep(f.Ctx, pauseTime)
		return f.Site.Do(lab.FaultCont, node)
	})
	if err != nil {
		return err
	}
	if o.Library, o.Linux, err = f.Probes.Longest(f.Ctx); err != nil {
		return err
	}
	f.Say("%s, the serving node, was frozen for over %s: host A stalled for %s", o.Node, pauseTime, o)
	f.Judge("serving node frozen", o, LeaseLimit)
	return nil
}

// MeasureDrain drains the owner three times and judges the median, because other work on the
// machine easily costs more than a handoff. A single retransmission with the Linux driver's timing
// nearly reaches the limit, so that probe is shown but not judged.
func (f *Failover) MeasureDrain() error {
	drain := func(undo bool) func(string) error {
		return func(node string) error { return f.Site.Drain(f.Ctx, node, undo) }
	}
	var library, linux []time.Duration
	for range 3 {
		o, err := f.Disturb(drain(false), drain(true))
		if err != nil {
			return err
		}
		library, linux = append(library, o.Library), append(linux, o.Linux)
	}
	f.Say("three planned failovers: host A stalled for %s (host B: %s)", allInMs(library), allInMs(linux))
	slices.Sort(library)
	slices.Sort(linux)
	median := Outage{Library: library[1], Linux: linux[1]}
	f.Time("stall: planned failover, median", median.String(), drainLimit, median.Library < drainLimit)
	return nil
}

// ComeBack restarts a node that has missed writes, and waits for its resync.
func (f *Failover) ComeBack(node string) error {
	if err := f.Restart(node); err != nil {
		return err
	}
	f.Say("%s is started again", node)
	ctx, cancel := context.WithTimeout(f.Ctx, WaitMax)
	defer cancel()
	began := time.Now()
	err := lab.Await(ctx, f.Site, "resync", func(s *lab.NodeStatus) bool {
		for i := range s.Volumes {
			for _, r := range s.Volumes[i].Resync {
				f.show("          resync: disk %d, %d of %d MiB", r.Disk, r.Done, r.Total)
			}
		}
		return lab.IsHealthy(f.Site.Shape(), s)
	})
	f.show("")
	if err != nil {
		return err
	}
	took := fmt.Sprintf("%.1f s", time.Since(began).Seconds())
	f.Say("%s caught up automatically in %s, copying only the writes it missed", node, took)
	f.Check("the node that came back is in sync", took, "automatic", true)
	return nil
}

// show replaces the current line of the terminal.
func (f *Failover) show(format string, args ...any) {
	if f.Progress != nil {
		fmt.Fprintf(f.Progress, "\r"+format+"\033[K", args...)
	}
}
