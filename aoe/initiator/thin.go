package initiator

import (
	"context"
	"errors"
	"fmt"

	"clade/aoe"
)

// zeroSectors is how much one frame of OpZero covers. Frames end at multiples of it, so that none splits a block of the volume.
const zeroSectors = 128

// FindData returns where a thin volume may have data next, from a byte offset on that begins a sector. What lies between off and from is zeros, and
// takes no room. to is larger than off, and may be from: then ask again from there.
// aoe.ParseFeatures tells which volumes are thin.
func (c *Client) FindData(ctx context.Context, off int64) (from, to int64, err error) {
	what := fmt.Sprintf("search for data at %d", off)
	if off < 0 || off%SectorBytes != 0 {
		return 0, 0, c.wrap(what, ErrRange)
	}
	op := &Op{Kind: OpFind, LBA: uint64(off) / SectorBytes, Data: make([]byte, SectorBytes)}
	if err := c.Do(ctx, op); err != nil {
		return 0, 0, c.wrap(what, err)
	}
	d, ok := aoe.ParseDataRange(op.Data, op.LBA)
	if !ok {
		return 0, 0, c.wrap(what, errMalformed)
	}
	return int64(d.From) * SectorBytes, int64(d.To) * SectorBytes, nil
}

// KnownBlank reports whether the target knows that a volume contains no data. If it returns false,
// the volume may still be all zeros.
func (c *Client) KnownBlank(ctx context.Context) (bool, error) {
	id, err := c.Identify(ctx)
	if err != nil {
		return false, err
	}
	for lba := uint64(0); lba < uint64(id.Bytes())/SectorBytes; {
		op := &Op{Kind: OpFindBlank, LBA: lba, Data: make([]byte, SectorBytes)}
		err := c.Do(ctx, op)
		if _, aborted := errors.AsType[*ATAError](err); aborted {
			return false, nil
		} else if err != nil {
			return false, c.wrap("search for data", err)
		}
		d, ok := aoe.ParseDataRange(op.Data, lba)
		if !ok || d.From != d.To {
			return false, nil
		}
		lba = d.To
	}
	return true, nil
}
