package store_test

import (
	"errors"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// hardSector is a device with a sector that it tries to read for a long time, in vain.
type hardSector struct {
	*disktest.Device
	at    int64 // 0: none
	tries int
}

func (d *hardSector) ReadAt(p []byte, off int64) (int, error) {
	if d.at != 0 && off <= d.at && d.at < off+int64(len(p)) {
		d.tries++
		return 0, errors.New("medium error")
	}
	return d.Device.ReadAt(p, off)
}

// A drive may try for seconds to read a bad sector, while all volumes of the disk wait. So it is read only twice: together with others, then alone.
func TestABadSectorIsReadTwice(t *testing.T) {
	dev := &hardSector{Device: disktest.New(64<<20, 1)}
	u := newWritten(t, dev, 0, 1, 2)
	areas := store.MustAreas(t, dev)
	dev.at = areas.Data.Offset + raid.BlockBytes + 512
	for _, n := range []uint32{3, raid.BlocksPerRegion} {
		dev.tries = 0
		if b := u.read(7, 1, 1, 0, n); len(b[0]) == 0 || len(b[1]) != 0 || len(b[2]) == 0 {
			t.Errorf("%d blocks: the wrong ones are bad", n)
		}
		if dev.tries != 2 {
			t.Errorf("%d blocks: the bad sector was read %d times", n, dev.tries)
		}
	}
}
