package store

import (
	"cmp"
	"fmt"

	"clade/store/device"
)

// A disk without requests never touches its device, so its death would go unnoticed until it is
// needed. A probe finds that out with one small read.

// BeginProbe returns a function that checks that the device still holds this disk. It may run
// while the disk is in use, but must have returned before the disk is closed.
func (d *Disk) BeginProbe() func() error {
	dev, uuid := d.dev, d.super.UUID
	return func() (first error) {
		b := device.AlignedBytes(pageBytes)[:pageBytes]
		for try := range int64(4) { // both superblocks twice: a checkpoint may be writing one
			err := device.ReadPast(dev, b, try%2*pageBytes)
			var found *super
			if err == nil {
				found, err = decodeSuper(b)
			}
			if err == nil && found.UUID == uuid {
				return nil
			}
			first = cmp.Or(first, err, ErrForeign)
		}
		return first
	}
}

// EndProbe takes the result of a probe. An error fails the disk.
func (d *Disk) EndProbe(err error) {
	if err != nil {
		_ = d.fail(fmt.Errorf("probe: %w", err)) // Failed returns it
	}
}
