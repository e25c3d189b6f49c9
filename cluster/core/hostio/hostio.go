// Package hostio describes how a host's I/O request has ended. Package front produces these
// results, and the NVMe/TCP target consumes them.
package hostio

import "clade/membership"

// Status is how a request has ended.
type Status uint8

// The statuses.
const (
	Done       Status = iota + 1
	Dropped           // the host should retry, perhaps at another node; a write may still take effect
	Excluded          // the host is fenced, or the volume is a replica
	Invalid           // the volume does not have this range or operation
	Unreadable        // blocks are lost
	NoSpace
	Incomplete // the volume holds an unfinished copy
	Conflict   // an NVMe reservation excludes the host, or forbids its reservation command
	BadRequest // a reservation command has an invalid type or key
)

// ReservationStatus translates the outcome of a reservation command.
func ReservationStatus(outcome membership.ReservationOutcome) Status {
	switch outcome {
	case membership.ReservationDone:
		return Done
	case membership.ReservationConflict, membership.ReservationMixed:
		return Conflict
	case membership.ReservationDetached:
		return Excluded
	}
	return BadRequest
}

// Result is the outcome of a submitted request.
type Result struct {
	Handle uint64
	Status Status
	Data   []byte // of a successful read; it belongs to the receiver
	Done   func() // gives Data back to its pool, see raid.Loan; nil: it is not pooled

	// Borrowed replaces Data for a long read. It points into the owner's memory, and is valid only
	// until the node's next input.
	Borrowed [][]byte

	PoolFull bool // the volume's last write that needed space has found none

	// Found answers a search for data: these bytes may hold data, and those before them hold none.
	// It ends after the request's offset, and is empty if the search has stopped there.
	Found Extent

	Reservation *membership.Reservation // answers a reservation report
	Hosts       *Hosts                  // answers a fence report; the node turns it into Data
}

// Hosts is the state of a volume in which all fences hold, for the host that has asked.
type Hosts struct {
	Volume *membership.Volume
	Asker  string
}

// Extent is the bytes from From up to, but not including, To.
type Extent struct{ From, To uint64 }
