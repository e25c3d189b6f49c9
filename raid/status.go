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
	EventResumed                              // requests are admitted again
	EventRepaired                             // blocks were rebuilt: Disk, Text; Blocks excludes mismatched parity
	EventUnreadable                           // a row has fewer than k good blocks: Text
	EventReleased                             // a planned handoff finished its pipeline
	EventOdd                                  // parity did not match its data and was recomputed: Text
	EventScrubbed                             // a requested pass has ended: Text says what was found
	EventBehind                               // too many disks lack writes known to be committed: Disks, Text
	EventFenced                               // a disk is fenced for the later epoch Fence: take over above it (B: L7)
	EventLostWrites                           // a disk has lost acknowledged writes: Disk, Text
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

// ReportsDamage ends the reason of a suspension whose disk is present, but has lost data. Owners of
// earlier releases use the same words.
const ReportsDamage = "it reports damage"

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

// ResyncStatus is the progress of one disk's resync.
type ResyncStatus struct {
	Disk  DiskID `json:"disk"`
	Done  int    `json:"done"`  // regions that are complete again
	Total int    `json:"total"` // regions in which the disk had missed writes

	// Scanning says that the resync is still looking for regions to copy, so Total is unknown.
	Scanning       bool `json:"scanning,omitempty"`
	ScannedPercent int  `json:"scanned_percent,omitempty"`
}

// Text describes the progress for an operator.
func (s ResyncStatus) Text() string {
	if s.Scanning {
		return fmt.Sprintf("scanning for changes, %d %% done", s.ScannedPercent)
	}
	return fmt.Sprintf("%d of %d MiB copied", s.Done, s.Total)
}

// MoveStatus is an owner's progress in filling its volume's destination shards.
type MoveStatus struct {
	Full uint32 `json:",omitempty"` // regions, counted as in Volume.Copied
	// Unreadable counts regions that could be neither read nor reconstructed, despite retries
	// (T14).
	Unreadable int `json:",omitempty"`
}

// AwaitedStatus says how many data blocks are unreadable until one of Disks is in sync again.
type AwaitedStatus struct {
	Blocks int     `json:"blocks"`
	Disks  DiskSet `json:"disks"`
}

// Scrubbing finds silent corruption while the other disks can still repair it (A.4.7): the regions
// that the scrubber chooses are read from all disks and compared. A degraded volume is not
// scrubbed.

// ScrubStatus is the progress of scrubbing, and its findings since a pass was last requested.
type ScrubStatus struct {
	Next  uint64 `json:"next"`  // number of the next region, counted over all extents
	Total uint64 `json:"total"` // regions of the volume, each over all its disks
	Left  uint64 `json:"left"`  // regions left in the requested pass; 0: none
	Asked uint64 `json:"asked"` // requested passes that have ended
	Bad   uint64 `json:"bad"`   // blocks that were unreadable, or differed from what was written
	Odd   uint64 `json:"odd"`   // parity blocks that did not match their data, although every block was intact
	Lost  uint64 `json:"lost"`  // rows with too few good blocks
	Kept  uint64 `json:"kept"`  // blocks of Bad and Odd that were not repaired because their disks refused

	// Earlier is the part of Lost that was found before the requested pass, and not yet again.
	// These rows count as lost until the pass has ended.
	Earlier uint64 `json:"earlier,omitempty"`
	// Skipped counts the regions that were not verified, because a disk did not answer.
	Skipped uint64 `json:"skipped,omitempty"`
	// LateHours is how long the next region of a normal pass has been due.
	LateHours uint32 `json:"late_hours,omitempty"`
}

// Found describes the findings for an operator.
func (s *ScrubStatus) Found() string {
	if s.Skipped > 0 {
		return fmt.Sprintf("%d regions were not verified, because a disk did not answer; in the others, %s",
			s.Skipped, s.damageText())
	}
	return s.damageText()
}

func (s *ScrubStatus) damageText() string {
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
