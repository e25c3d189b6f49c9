package owner

import "clade/raid"

// Effects are the results of Turn. They and their slices are valid until the next call of any
// method of the owner. What requests point to is immutable; for a Prepare, until its disk has
// acknowledged it.
type Effects struct {
	Requests  []raid.DiskRequest
	Proposals []raid.VolumeCommand
	Done      []raid.Completion
	Forward   []raid.RolledForward
	Events    []raid.OwnerEvent

	parts [][]byte // of Done's Data
}

func (e *Effects) done(token uint64, kind raid.DoneKind, data [][]byte) {
	e.Done = append(e.Done, raid.Completion{Token: token, Kind: kind, Data: data})
}

// Config holds the options of an owner. Zero values mean the documented defaults.
type Config struct {
	Node          raid.NodeID
	Seed          uint64 // for batch ids; must differ between incarnations
	Strict        bool   // reads are confirmed by the disks (A.2 Strict lease)
	CacheBytes    int    // stripe cache; default 64 MiB
	BatchBytesMax int    // data bytes in one batch; default 1 MiB
	QueueBytesMax int    // data of admitted, unfinished requests; default 32 MiB
	InflightMax   int    // batches between Prepare and commit; default 64
	// A disk in W that owes an acknowledgement for this long is dropped; default 3 s.
	AckTimeoutNs int64
	// The same if it is the only one, and was not dropped recently; default 1 s.
	HangNs        int64
	DisconnectNs  int64 // a disk in W whose stream is broken this long is dropped; default 150 ms
	FenceWaitNs   int64 // T of A.4 FENCING; default 3 s
	ReadTimeoutNs int64 // after this time a read goes to other disks; default 300 ms
	HistKept      int   // ranges of the history of epochs before it is trimmed; default 16
	// First hold-off before a dropped disk is taken back; default 200 ms, doubling to 5 min.
	RejoinBaseNs int64
	// How long a cutover waits for its copy (cutover.go). The default of 6 s exceeds the 5 s that a
	// cache may lose, plus the time until the next step of the in-sync list.
	SettleNs     int64
	AheadAfter   int // bytes read sequentially before reading ahead begins; default 32 KiB
	LongBytes    int // reads of this length may bypass the cache; default 64 KiB
	ResyncWindow int // regions in flight for a disk, unless Scheduler decides; default 16
	// Pool for written blocks; shared by the owners of a node, which calls Turn; default: its own.
	Blocks    *raid.Blocks
	Lend      func(bytes int) *raid.Loan // returns memory to rebuild a region in; nil: newly allocated
	Scheduler *Scheduler                 // shared by the owners of a node; default: one of its own
	ScrubNs   int64                      // duration of a normal scrubbing pass; 0: only requested ones
	Scrub     raid.ScrubStatus           // progress of a previous owner; the zero value: unknown
	Missed    *Missed                    // of the last owner, if that was in this process; nil: unknown

	// Distance says how far away a disk is: near disks are preferred for reads. It is called when
	// the disk is connected. nil: all disks are equally near.
	Distance func(raid.DiskID) Distance

	Contents Contents
}

// Contents is what only the layers above an owner know about requests and blocks.
type Contents struct {
	// Written returns the bytes of the volume that a write changes, by its header; 0 bytes:
	// unknown. nil: always unknown.
	Written func(*raid.ReqHeader) (off uint64, bytes int)

	// Recognizes reports whether data proves to be some version of a block. nil: no data does.
	Recognizes func(volume raid.VolumeID, block uint64, data []byte) bool
}

const (
	ms     = int64(1_000_000)
	second = 1000 * ms
)

func (c Config) withDefaults() Config {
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
	defi(&c.LongBytes, 64<<10)
	defi(&c.ResyncWindow, regionsInFlightMax)
	defi(&c.HistKept, 16)
	if c.Blocks == nil {
		c.Blocks = &raid.Blocks{}
	}
	if c.Scheduler == nil {
		c.Scheduler = &Scheduler{}
	}
	def(&c.AckTimeoutNs, 3*second)
	def(&c.HangNs, second)
	def(&c.DisconnectNs, 150*ms)
	def(&c.FenceWaitNs, 3*second)
	def(&c.ReadTimeoutNs, 300*ms)
	def(&c.RejoinBaseNs, 200*ms)
	def(&c.SettleNs, 6*second)
	return c
}
