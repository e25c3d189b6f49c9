package store

import "clade/store/device"

// readAheadBytes is the least that recovery reads of the journal in one request.
const readAheadBytes = 1 << 20

// readAhead is a device that buffers the journal while it is replayed. A busy disk writes thousands
// of small groups between checkpoints. With two requests for each, a disk with a cap on IOPS would
// need longer to read them than it took to write them.
type readAhead struct {
	device.Device
	from, to int64 // the journal

	off  int64 // of data
	data []byte
	bad  bool // some of it could not be read
}

// startReadAhead buffers reads until stop is called. Nothing may write to the journal meanwhile.
func (j *journal) startReadAhead() (stop func()) {
	dev := j.dev
	j.dev = &readAhead{Device: dev, from: j.base, to: j.base + j.size, data: make([]byte, 0, readAheadBytes)}
	return func() { j.dev = dev }
}

// ReadAt reads only what was asked for near a bad sector, which must not damage other groups.
func (a *readAhead) ReadAt(p []byte, off int64) (int, error) {
	end := off + int64(len(p))
	if off < a.from || end > a.to || len(p) >= readAheadBytes {
		return a.Device.ReadAt(p, off)
	}
	if off < a.off || end > a.off+int64(len(a.data)) {
		a.off = off
		a.data = a.data[:min(readAheadBytes, a.to-off)]
		a.bad = device.ReadFull(a.Device, a.data, off) != nil
	}
	if a.bad {
		return a.Device.ReadAt(p, off)
	}
	return copy(p, a.data[off-a.off:]), nil
}

// ReadPast bypasses the buffer too.
func (a *readAhead) ReadPast(p []byte, off int64) error { return device.ReadPast(a.Device, p, off) }
