package raid

import "fmt"

// OwnerEventKind says what an OwnerEvent reports.
type OwnerEventKind uint8

// Events of an owner.
const (
	EventActive     OwnerEventKind = iota + 1 // FENCING is over; Disks = F
	EventDead                                 // this owner has ended: Text says why
	EventDropped                              // a disk left W: Disk, Text
	EventRejoin                               // a disk's resync began: Disk
	EventInSync                               // a disk is in-sync again: Disk
	EventSuspended                            // nothing is admitted: Text says what is missing
	EventResumed                              // admitted again
	EventRepaired                             // blocks were rebuilt: Disk, Text; Blocks of them were bad, the others are parities that did not fit
	EventUnreadable                           // a row has fewer than k good blocks: Text
	EventReleased                             // a planned handoff finished its pipeline
	EventOdd                                  // parities did not fit their data, and were computed again: Text
	EventScrubbed                             // a requested pass has ended: Text says what was found
	EventBehind                               // too many disks lack what others know was committed: Disks, Text
	EventFenced                               // a disk is fenced for the later epoch Fence: take over with a larger one (B: L7)
)

// OwnerEvent is an event for the operator.
type OwnerEvent struct {
	Kind   OwnerEventKind
	Disk   DiskID
	Disks  DiskSet
	Fence  Epoch
	Blocks int
	Text   string
}

// OwnerState is the state of an owner: FENCING, ACTIVE, DEAD (A.4).
type OwnerState uint8

// The states of an owner.
const (
	OwnerFencing OwnerState = iota + 1
	OwnerActive
	OwnerDead
)

// String returns the state's name in A.4.
func (s OwnerState) String() string {
	switch s {
	case OwnerFencing:
		return "fencing"
	case OwnerActive:
		return "active"
	case OwnerDead:
		return "dead"
	}
	return "invalid"
}

// OwnerStatus is a snapshot for people and tests.
type OwnerStatus struct {
	State     OwnerState
	InSync    DiskSet
	Waiting   DiskSet // W: commits wait for these
	Joining   DiskSet // J
	Commit    Seq
	Next      Seq
	Suspended string // empty, or why nothing is admitted
	Awaited   AwaitedStatus
	Resync    []ResyncStatus
	Scrub     ScrubStatus
	Move      MoveStatus
	Queued    int
	CacheRows int
	Forced    bool // this epoch began with a forced Activate: writes may be lost
}

// ResyncStatus is the progress of one joining disk.
type ResyncStatus struct {
	Disk  DiskID `json:"disk"`
	Done  int    `json:"done"`  // regions that are complete again
	Total int    `json:"total"` // regions of which the disk had missed anything
}

// MoveStatus is how far an owner has come with the twins of its volume.
type MoveStatus struct {
	Full       uint32 `json:",omitempty"` // regions, counted as in Volume.Copied
	Unreadable int    `json:",omitempty"` // regions that could not be read, not even from the other disks, though that was tried for a while (T14)
}

// AwaitedStatus says how many blocks of data cannot be read until one of some disks is in sync again.
type AwaitedStatus struct {
	Blocks int     `json:"blocks"`
	Disks  DiskSet `json:"disks"`
}

// Scrubbing finds silent corruption while the other disks can still repair it (A.4.7): the regions that the scrubber chooses are read from all disks
// and compared. A volume that lacks a disk is not scrubbed.

// ScrubStatus is the progress of scrubbing, and what it has found since a pass was last requested.
type ScrubStatus struct {
	Next  uint64 `json:"next"`  // number of the region that is next, over all extents
	Total uint64 `json:"total"` // regions of the volume, each over all its disks
	Left  uint64 `json:"left"`  // regions left in the requested pass; 0: none
	Asked uint64 `json:"asked"` // requested passes that have ended
	Bad   uint64 `json:"bad"`   // blocks that could not be read, or were not what had been written
	Odd   uint64 `json:"odd"`   // parity blocks that did not fit their data, though each was what had been written
	Lost  uint64 `json:"lost"`  // rows with too few good blocks
	Kept  uint64 `json:"kept"`  // blocks of Bad and Odd that could not be repaired, as their disks refused
}

// Found describes for an operator what was found.
func (s *ScrubStatus) Found() string {
	if s.Bad+s.Odd+s.Lost == 0 {
		return "nothing was wrong"
	}
	if s.Kept > 0 {
		return fmt.Sprintf("%d corrupt blocks and %d parity blocks were found, %d of them could not be rebuilt, "+
			"%d rows are lost", s.Bad, s.Odd, s.Kept, s.Lost)
	}
	return fmt.Sprintf("%d corrupt blocks and %d parity blocks were rebuilt, %d rows are lost", s.Bad, s.Odd, s.Lost)
}

// RebuildPriority is the operator's choice between the hosts' I/O and background copying.
type RebuildPriority string

// The priorities. The empty string means PriorityBalanced.
const (
	PriorityHosts      RebuildPriority = "hosts"      // hosts keep about 90% of their throughput
	PriorityBalanced   RebuildPriority = "balanced"   // hosts keep about two thirds
	PriorityRedundancy RebuildPriority = "redundancy" // rebuilds are not throttled; migrations are
)
