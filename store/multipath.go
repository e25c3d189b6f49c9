package store

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"

	"clade/store/device"
)

// One device may have several names: a LUN that is reached by two cables, a file behind two loop
// devices. Neither the locks of the kernel nor the contents tell that from a copy. A mark does: it
// is written under one name and looked for under the other.

// markPlace returns the offset of a page that never holds anything: beside the mirrors, in the gaps
// before and behind the regions. 0: there is none.
func (s *super) markPlace() int64 {
	mirrors := s.mirrorPlaces()
	gaps := [][2]int64{{s.pagesOffset() + 2*pageBytes*int64(s.regions), s.dataOffset(0)},
		{s.dataOffset(s.regions), int64(s.deviceBytes) - endBytes}}
	for _, gap := range gaps {
		for at := gap[0]; at+pageBytes <= gap[1]; at += pageBytes {
			free := true
			for _, mirror := range mirrors {
				free = free && (at+pageBytes <= mirror || at >= mirror+mirrorBytes)
			}
			if free {
				return at
			}
		}
	}
	return 0
}

// IsOn reports whether the open disk is what another device shows, or a partition of one: not a
// copy, but the same storage under another name.
func (d *Disk) IsOn(other device.Device) (bool, error) {
	at := d.super.markPlace()
	if at == 0 || other.Size() < at+pageBytes {
		return false, nil
	}
	one, _, err := shared([]device.Device{d.dev}, []device.Device{other}, at)
	return one >= 0, err
}

// Shared looks for two devices that are the same storage, and returns their indices; -1: there are
// none. For a moment it changes a page in the middle of each device, so call it only for devices
// that may be formatted.
func Shared(devs []device.Device) (one, other int, err error) {
	if len(devs) < 2 {
		return -1, -1, nil
	}
	least := devs[0].Size()
	for _, dev := range devs {
		least = min(least, dev.Size())
	}
	return shared(devs, devs, least/2/pageBytes*pageBytes)
}

// shared marks the page at an offset on some devices, looks for the marks on others, and restores
// what was there.
func shared(marked, seen []device.Device, at int64) (one, other int, err error) {
	marks, was := make([][]byte, len(marked)), make([][]byte, len(marked))
	for i, dev := range marked {
		marks[i], was[i] = device.AlignedBytes(pageBytes)[:pageBytes], device.AlignedBytes(pageBytes)[:pageBytes]
		if err := device.ReadPast(dev, was[i], at); err != nil {
			return -1, -1, fmt.Errorf("store: %w", err)
		}
		_, _ = rand.Read(marks[i]) // never fails
	}
	n := 0
	for n < len(marked) && err == nil {
		err = device.WriteDurable(marked[n], marks[n], at)
		n++
	}
	one, other = -1, -1
	b := device.AlignedBytes(pageBytes)[:pageBytes]
	for j := 0; j < len(seen) && err == nil && one < 0; j++ {
		if device.ReadPast(seen[j], b, at) != nil {
			continue // it shows no mark
		}
		for i := range marks {
			if marked[i] != seen[j] && bytes.Equal(b, marks[i]) {
				one, other = i, j
			}
		}
	}
	for i := range n {
		err = errors.Join(err, device.WriteDurable(marked[i], was[i], at))
	}
	if err != nil {
		return -1, -1, fmt.Errorf("store: %w", err)
	}
	return one, other, nil
}
