package initiator

import (
	"context"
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
