package initiator

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"clade/aoe/initiator"
)

// fileData returns the dataFinder of a file.
func fileData(f *os.File) dataFinder {
	return func(ctx context.Context, off int64) (int64, int64, error) {
		from, err := f.Seek(off, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // only a hole is left
			return 1 << 62, 1 << 62, nil
		}
		if err != nil { // a block device, for example
			return allData(ctx, off)
		}
		to, err := f.Seek(from, unix.SEEK_HOLE)
		return from / initiator.SectorBytes * initiator.SectorBytes, roundUp(to), err
	}
}
