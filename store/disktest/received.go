package disktest

import (
	"slices"

	"clade/raid"
	"clade/store/device"
)

// asReceived gives a Prepare the form in which it arrives from another node: its blocks share one
// aligned buffer, which is overwritten as soon as the disk returns it.
func asReceived(q *raid.ReqPrepare) (returned *bool) {
	rec := *q.Rec
	rec.Blocks = slices.Clone(rec.Blocks)
	buffer := device.AlignedBytes(len(rec.Blocks) * raid.BlockBytes)
	for i := range rec.Blocks {
		buffer = append(buffer, rec.Blocks[i].Data...)
		rec.Blocks[i].Data = buffer[i*raid.BlockBytes:]
	}
	returned = new(bool)
	q.Rec = &rec
	q.Done = func() {
		if *returned {
			panic("a buffer was returned twice")
		}
		*returned = true
		clear(buffer)
	}
	return returned
}
