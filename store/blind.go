package store

import (
	"fmt"

	"clade/store/device"
)

// blindness tells bad sectors from a device of which nothing can be read. Such a device may come
// back with all its data, so its blocks are not reported as bad. But if it stays away, the disk
// fails: until a write failed too, it would otherwise keep counting as redundancy.
type blindness struct {
	suspected bool   // the device has not delivered a block of the current Read
	outage    Outage // of the whole device
}

const recheckNs = 1_000_000_000

// eitherAnswers returns an error unless the device delivers one of its two superblocks. A single
// unreadable superblock is just a bad sector.
func (s *super) eitherAnswers(dev device.Device) error {
	err := s.answers(dev)
	previous := *s
	previous.seq--
	if err == nil || previous.answers(dev) == nil {
		return nil
	}
	return err
}

// checkDevice is eitherAnswers, and tracks how long an outage has lasted.
func (d *Disk) checkDevice() error {
	err := d.super.eitherAnswers(d.dev)
	if err == nil {
		d.reads.blind.outage = Outage{}
		return nil
	}
	d.reads.blind.outage.Note(d.clockNs)
	return err
}

// recheckDevice follows an outage until it ends, or until the disk has to fail.
func (d *Disk) recheckDevice() {
	outage := &d.reads.blind.outage
	overdue := !outage.Patient(d.clockNs)
	if outage.FirstNs == 0 || (!overdue && d.clockNs-outage.LastNs < recheckNs) {
		return
	}
	if err := d.checkDevice(); err != nil && overdue {
		_ = d.fail(fmt.Errorf("nothing can be read from it: %w", err)) // Failed returns it
	}
}
