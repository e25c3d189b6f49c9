package raid

// IO is one admitted request of an initiator. The caller has checked mask, reservation and range.
type IO struct {
	Token  uint64 // returned in the Completion
	Offset uint64 // bytes from the start of the volume; multiple of SectorBytes
	Bytes  int    // multiple of SectorBytes, > 0; Offset+Bytes <= Size
	Data   []byte // Write: Bytes long; copied by the call, the caller keeps its buffer
	Req    ReqHeader
	Pieces []Piece // if any: where the bytes lie, in their order, instead of at Offset, which is 0 then
	Base   bool    // Write: later IOs of its blocks rely on it. If it is dropped, so is all that has no seq, and all that comes later in its era
	Mapped bool    // Write: Req does not say where the bytes lie
	Era    uint32  // the caller begins a new one when it hears that such a write was dropped
}

// Piece is a part of an IO that lies elsewhere than the others. All pieces of a write commit together or not at all, and they do not overlap.
type Piece struct {
	Offset uint64 // as in IO
	Bytes  int
}

// DoneKind says how an IO or Barrier ended.
type DoneKind uint8

// How a request ends. A dropped request was never executed and never will be; nothing is sent for it.
const (
	DoneRead DoneKind = iota + 1
	DoneWrite
	DoneBarrier
	DoneDropped
	DoneMuted      // executed, but not to be answered, because its tag may have been reused (A.4.1)
	DoneUnreadable // fewer than k good blocks although all in-sync disks answered: ATA UNC (A.4.6)
)

// Completion ends one IO or Barrier.
type Completion struct {
	Token uint64
	Kind  DoneKind
	Stuck uint64   // a write that a row has ended which cannot be written now: 1 + the offset of its block there
	Data  [][]byte // DoneRead: slices that concatenate to the bytes read; shared with the cache: valid until the owners' Blocks have turned twice
}

// RolledForward is a write of the former epoch that the takeover has committed. A node that received its Prepare itself may answer it while it is
// young enough (A.4.12).
type RolledForward struct {
	ID  RecordID
	Req ReqHeader
}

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

// Effects are the results of Take. They and their slices are valid until the next call of any method of the owner. What requests point to is
// immutable; for a Prepare, until its disk has acknowledged it.
type Effects struct {
	Requests  []DiskRequest
	Proposals []VolumeCommand
	Done      []Completion
	Forward   []RolledForward
	Events    []OwnerEvent

	parts [][]byte // of Done's Data
}

func (e *Effects) done(token uint64, kind DoneKind, data [][]byte) {
	e.Done = append(e.Done, Completion{Token: token, Kind: kind, Data: data})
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

// ResyncStatus is the progress of one joining disk.
type ResyncStatus struct {
	Disk  DiskID `json:"disk"`
	Done  int    `json:"done"`  // regions that are complete again
	Total int    `json:"total"` // regions of which the disk had missed anything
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

// OwnerConfig holds the options of an owner. Zero values mean the documented defaults.
type OwnerConfig struct {
	Node          NodeID
	Local         DiskSet               // disks of this node: preferred for reads
	Seed          uint64                // for batch ids; must differ between incarnations
	Strict        bool                  // reads are confirmed by the disks (A.2 Strict lease)
	CacheBytes    int                   // stripe cache; default 64 MiB
	BatchBytesMax int                   // data bytes in one batch; default 1 MiB
	QueueBytesMax int                   // data of admitted, unfinished requests; default 32 MiB
	InflightMax   int                   // batches between Prepare and commit; default 64
	AckTimeoutNs  int64                 // a disk in W that owes an acknowledgement for this long is dropped; default 3 s
	HangNs        int64                 // the same if it is the only one, and was not dropped lately; default 1 s
	DisconnectNs  int64                 // a disk in W whose stream is broken this long is dropped; default 150 ms
	FenceWaitNs   int64                 // T of A.4 FENCING; default 3 s
	ReadTimeoutNs int64                 // after this time a read goes to other disks; default 300 ms
	CommitIdleNs  int64                 // after this time Commit is sent alone; default 20 ms
	HistKept      int                   // ranges of the history of epochs before it is trimmed; default 16
	RejoinBaseNs  int64                 // first hold-off before a dropped disk is taken back; default 200 ms, doubling to 5 min
	AheadAfter    int                   // bytes read sequentially before reading ahead begins; default 32 KiB
	ResyncWindow  int                   // regions of a joining disk that are copied at once while initiators are idle; default 4
	Blocks        *Blocks               // pool for written blocks; shared by the owners of a node, which calls Turn; default: its own
	Lend          func(bytes int) *Loan // returns memory to rebuild a region in; nil: newly allocated
	Pace          *Pace                 // shared by the owners of a node; default: one of its own
	ScrubNs       int64                 // duration of a normal scrubbing pass; 0: only requested ones
	Scrub         ScrubStatus           // progress of a former owner; the zero value: unknown
	Missed        *Missed               // of the last owner, if that was in this process; nil: nobody knows

	// Written returns the bytes of the volume that a write changes, by its header; 0 bytes: unknown. nil: always unknown.
	Written func(*ReqHeader) (off uint64, bytes int)
}

const (
	ms     = int64(1_000_000)
	second = 1000 * ms
)

func (c OwnerConfig) withDefaults() OwnerConfig {
	def := func(p *int64, v int64) {
		if *p == 0 {
			*p = v
		}
	}
	defi := func(p *int, v int) {
		if *p == 0 {
			*p = v
		}
	}
	defi(&c.CacheBytes, 64<<20)
	defi(&c.BatchBytesMax, 1<<20)
	defi(&c.QueueBytesMax, 32<<20)
	defi(&c.InflightMax, 64)
	defi(&c.AheadAfter, 32<<10)
	defi(&c.ResyncWindow, 4)
	defi(&c.HistKept, 16)
	if c.Blocks == nil {
		c.Blocks = &Blocks{}
	}
	if c.Pace == nil {
		c.Pace = &Pace{}
	}
	def(&c.AckTimeoutNs, 3*second)
	def(&c.HangNs, second)
	def(&c.DisconnectNs, 150*ms)
	def(&c.FenceWaitNs, 3*second)
	def(&c.ReadTimeoutNs, 300*ms)
	def(&c.CommitIdleNs, 20*ms)
	def(&c.RejoinBaseNs, 200*ms)
	return c
}
