package store

import (
	"bytes"
	"fmt"
)

// Reserve is called before Open reads a part of the journal into memory, where it may stay until
// Open returns: a record cannot be applied earlier, because a later entry may void it. Reserve may
// block until the memory is available. If it fails, Open returns ErrAborted, and can be repeated.
type Reserve func(bytes int64) error

// pages reserves memory for n pages of the journal, and an eighth more for their index.
func (r Reserve) pages(n int) error {
	if r == nil || n == 0 {
		return nil
	}
	if err := r(int64(n) * (pageBytes + pageBytes/8)); err != nil {
		return fmt.Errorf("%w: %w", ErrAborted, err)
	}
	return nil
}

// releaseReplayMemory gives the records that outlast a replay their own memory. Each would
// otherwise keep its whole journal group from being freed.
func (vs *volumes) releaseReplayMemory() {
	for _, v := range vs.all {
		v.log = append([]*record(nil), v.log...) // its spare capacity may refer to void records
		v.logMemory = v.log[:cap(v.log)]
		v.overlay.trim()
		for _, r := range v.log {
			for i := range r.Blocks {
				r.Blocks[i].Data = bytes.Clone(r.Blocks[i].Data)
			}
		}
	}
}
