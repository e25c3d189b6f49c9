package device

import "errors"

// discarder is a Device that may be able to make a range read as zeros without writing to it.
// Otherwise discard returns errors.ErrUnsupported.
type discarder interface {
	discard(off, n int64) error
}

// Erase makes all of a device read as zeros, durably. It calls progress with the bytes of each
// step.
func Erase(dev Device, progress func(bytes int64)) error {
	const discardBytes, writeBytes = 1 << 30, 4 << 20
	if err := dev.Sync(); err != nil { // no earlier write may land afterwards
		return err
	}
	at, size := int64(0), dev.Size()
	for d, ok := dev.(discarder); ok && at < size; {
		n := min(discardBytes, size-at)
		if err := d.discard(at, n); errors.Is(err, errors.ErrUnsupported) {
			break
		} else if err != nil {
			return err
		}
		at += n
		progress(n)
	}
	zeros, release := Scratch(writeBytes)
	defer release()
	for at < size {
		n := min(writeBytes, size-at)
		if err := WriteDurable(dev, zeros[:n], at); err != nil {
			return err
		}
		at += n
		progress(n)
	}
	return dev.Sync()
}
