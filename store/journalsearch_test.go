package store

import (
	"testing"

	"clade/store/device"
)

// slowReader takes nsPerMiB for each MiB that is read.
type slowReader struct {
	sliceDevice
	nsPerMiB, bytesRead int64
}

func (d *slowReader) ReadAt(p []byte, off int64) (int, error) {
	d.bytesRead += int64(len(p))
	return d.sliceDevice.ReadAt(p, off)
}

func (d *slowReader) clock() int64 { return (d.bytesRead >> 20) * d.nsPerMiB }

// Group 5 is invalid. All places are in MiB, in a journal of 64 MiB.
func TestTheSearchForLaterGroups(t *testing.T) {
	const fast, slow = slowMiBNs, slowMiBNs + 1
	groupOf := func(lsn uint64) []byte {
		j := &journal{vols: &volumes{}, size: 1 << 20, uuid: [16]byte{1}, incarnation: 2}
		j.head.lsn, j.tail.lsn = lsn, lsn
		b, _ := j.form(&group{})
		return b
	}
	old, later, rotten := groupOf(4), groupOf(6), groupOf(6)
	rotten[32] = 4 // its lsn
	type pages map[int64][]byte
	for name, c := range map[string]struct {
		nsPerMiB, head int64
		pages          pages
		torn           bool
		read           int64
	}{
		"a slow disk stops at an old group": {slow, 0, pages{10: old}, true, 11},
		"or at a mark":                      {slow, 0, pages{16: journalMark([16]byte{1})}, true, 17},
		"a fast disk does not":              {fast, 0, pages{10: old, 30: later}, false, 64},
		"a short lost write":                {slow, 0, pages{7: old, 30: later}, false, 64},
		"long damage":                       {slow, 0, pages{50: later}, false, 64},
		"a mark of another disk":            {slow, 0, pages{16: journalMark([16]byte{2}), 30: later}, false, 64},
		"a header that only looks old":      {slow, 0, pages{10: rotten, 30: later}, false, 64},
		"old groups before a wrap":          {slow, 50, pages{62: old, 1: later}, false, 64},
		"damage is searched to its end":     {slow, 0, pages{2: later, 10: old}, false, 64},
	} {
		dev := &slowReader{sliceDevice: sliceDevice{make([]byte, 64<<20)}, nsPerMiB: c.nsPerMiB}
		for at, page := range c.pages {
			copy(dev.b[at<<20:], page)
		}
		j := &journal{dev: dev, size: dev.Size(), uuid: [16]byte{1}, incarnation: 2}
		j.tail = position{off: c.head << 20, lsn: 5}
		j.head, j.recovery.clock = j.tail, dev.clock
		if torn := j.tornAt(5); torn != c.torn || dev.bytesRead>>20 != c.read {
			t.Errorf("%s: torn: %v, after %d MiB", name, torn, dev.bytesRead>>20)
		}
	}
}

func TestASlowDiskSearchesLittleOfANewJournal(t *testing.T) {
	dev := &slowReader{sliceDevice: sliceDevice{make([]byte, 96<<20)}, nsPerMiB: device.TransferNs(1 << 20)}
	if err := Format(dev, Identity{UUID: [16]byte{1}}, FormatOptions{JournalBytes: 64 << 20}); err != nil {
		t.Fatal(err)
	}
	dev.bytesRead = 0
	if MustOpen(t, dev, Config{Clock: dev.clock}); dev.bytesRead > 2*searchBytesMin {
		t.Errorf("it reads %d MiB", dev.bytesRead>>20)
	}
}
