package front

import "clade/raid"

// cost is what a frame or command takes from a volume's QoS limit. Both protocols split large
// requests, so a host's request is charged for the same work in the same way:
//
//	work                      bytes              requests
//	read, verify, write       all                1 for each 256 KiB in a row
//	zeros that are stored     all                likewise
//	zeros that free space     512 for each part  1 for each 512 parts in a row
//	search for data           0                  1; within a discard, it is one of the parts
//	flush                     0                  0
type cost struct {
	bytes  int
	shares int64 // of a request, unless this continues a run
}

// requestShares is a whole request.
const requestShares = requestBytesMax / raid.SectorBytes

func costOf(r *Request, thin bool) cost {
	c := cost{bytes: r.Bytes, shares: requestShares}
	switch {
	case r.Op == OpFlush:
		return cost{}
	case r.Op == OpFind:
		c.bytes = 0
	case r.Zeros && thin && !r.Allocate && r.Bytes >= raid.BlockBytes: // only the block map changes
		c.bytes = raid.SectorBytes
	}
	if r.Continues {
		c.shares = 1
	}
	return c
}

// mayContinue reports whether a frame or command is full, so that the next may belong to the same
// request. Neither protocol marks where a request ends.
func (r *Request) mayContinue() bool {
	if r.framed() {
		return r.frame.partial
	}
	return r.Bytes == SubmitBytesMax && !r.Continues
}
