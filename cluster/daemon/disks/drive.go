package disks

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks/runner"
	"clade/cluster/local/drives"
	"clade/cluster/poll"
	"clade/membership"
)

const (
	smartEvery   = 10 * time.Minute
	smartTimeout = 30 * time.Second
)

// driveWatch follows the physical drive of an open disk, in a goroutine that nothing waits for.
type driveWatch struct {
	runner *runner.Disk // identifies this opening of the disk
	stop   context.CancelFunc
	latest atomic.Pointer[driveFacts]
}

type driveFacts struct {
	hardware   membership.Hardware
	smart      *wire.Smart
	flushDoubt string
}

// noteDrive adds what is known about the disk's drive to a note. It starts a watch each time that
// the disk is opened, because the path may then lead to another drive.
func (x *local) noteDrive(note *wire.DiskNote, row *membership.Disk, level int) {
	if x.State != diskpolicy.Open {
		return
	}
	if x.drive == nil || x.drive.runner != x.runner {
		x.stopDriveWatch()
		ctx, stop := context.WithCancel(context.Background())
		x.drive = &driveWatch{runner: x.runner, stop: stop}
		go x.drive.run(ctx, x.Path)
	}
	facts := x.drive.latest.Load()
	if facts == nil {
		return
	}
	note.Smart, note.FlushDoubt = facts.smart, facts.flushDoubt
	hardware := facts.hardware
	hardware.Detected = hardware.Detected.At(level)
	if hardware != row.Hardware && hardware != (membership.Hardware{}) {
		note.Hardware = &hardware
	}
}

func (x *local) predictsFailure() bool {
	if x.drive == nil {
		return false
	}
	facts := x.drive.latest.Load()
	return facts != nil && facts.smart != nil && facts.smart.Failing
}

func (x *local) stopDriveWatch() {
	if x.drive != nil {
		x.drive.stop()
		x.drive = nil
	}
}

func (w *driveWatch) run(ctx context.Context, path string) {
	drive, isFile := drives.This.Holding(path)
	unidentified := membership.Hardware{Detected: drives.This.Classify(path)}
	facts := driveFacts{hardware: unidentified, flushDoubt: drives.This.FlushDoubt(path)}
	if drive == "" {
		w.latest.Store(&facts)
		return
	}
	if !isFile { // a file's drive is shared or virtual, and worth naming only when it is failing
		facts.hardware = drives.This.Identify(drive)
		facts.hardware.Detected = unidentified.Detected
	}
	smartctl := drives.Smartctl{Program: "smartctl", Device: "/dev/" + drive, Timeout: smartTimeout,
		Report: drives.This.SmartReport(drive)}
	var trend drives.DefectTrend
	w.latest.Store(new(facts))
	for pause := smartTimeout; ctx.Err() == nil; pause = smartEvery { // the first report may not be there yet
		facts.update(smartctl.Read(ctx))
		facts.flushDoubt = drives.This.FlushDoubt(path)
		trend.Add(facts.smart, time.Now())
		if isFile && (facts.smart == nil || !facts.smart.Failing) {
			facts.hardware = unidentified
		}
		w.latest.Store(new(facts))
		poll.Sleep(ctx, pause)
	}
}

// update takes a result of smartctl. A drive that stops answering has not withdrawn its prediction
// of failure.
func (f *driveFacts) update(smart *wire.Smart, reported membership.Hardware) {
	if smart != nil && smart.Err != "" && f.smart != nil && f.smart.Failing {
		smart.Failing = true
	}
	if smart != nil && smart.Err != "" && f.smart != nil {
		smart.Lost = f.smart.Lost || f.smart.Err == ""
	}
	f.smart = smart
	f.hardware.Model = cmp.Or(f.hardware.Model, reported.Model)
	f.hardware.Serial = cmp.Or(f.hardware.Serial, reported.Serial)
}
