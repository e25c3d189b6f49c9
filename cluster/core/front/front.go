// Package front is the volumes as initiators see them. It admits their frames, passes reads and
// writes to the volumes' owners, answers while the lease is valid, and announces the serving MACs.
// It is pure: frames, time and facts about the cluster come in; frames to send, and requests to the
// node (Wants), come out.
//
// A node has one Front. It shares nothing with the rest of the node except the lease's record, so
// that volumes could be divided among several Fronts on different CPUs.
//
// Start with request.go. intake.go and frames.go turn an AoE frame into such a request, and
// submit.go takes those of other protocols. limit.go may delay it, serve.go admits it, and turn.go
// lets its answer leave. Package mapped adds thin provisioning and snapshots.
package front

import (
	"cmp"
	"slices"

	"clade/aoe"
	"clade/cluster/core/lease"
	"clade/cluster/core/mapped"
	"clade/cluster/core/report"
	"clade/cluster/core/sanpaths"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/owner"
)

const (
	ms     = int64(1_000_000)
	second = 1000 * ms
)

// IntakeAgeNs is the maximum age of a frame at intake, and of a write that was rolled forward when
// it is answered (A.4.1, A.4.12).
const IntakeAgeNs = 100 * ms

// Config says whose volumes these are, and what they have.
type Config struct {
	Node     raid.NodeID
	Cluster  membership.UUID
	PathMACs []aoe.MAC // the ports' own addresses, by path
	Paths    int

	CacheBytes       int // stripe caches of all owned volumes: see cache.go
	CacheVolumeBytes int // the largest part of it for one volume; 0: no bound

	DurableNs int64 // see mapped.Config

	Lend func(bytes int) *raid.Loan // pooled memory for replies to other nodes; nil: allocate it
}

// Known is what a Front has to know of its node and of the cluster. The node keeps it up to date.
type Known struct {
	mapped.Known

	SectorCount uint8

	FastMoves    bool // migrations run as fast as they can, at the cost of initiators
	MovesStopped bool // an operator has stopped all migrations

	Priority   raid.RebuildPriority // of background copying
	Peers      []raid.NodeID        // nodes that are connected, sorted
	Beacon     aoe.NodeBeacon       // the node's last one
	FrameBytes []int                // by path: the longest frame that its interface sends; 0: unknown

	// Discarding reports whether an NVMe host's running discard overlaps a range. It may be nil.
	Discarding func(id raid.VolumeID, offset uint64, bytes int) bool
}

// classOf returns the class of a disk, or "" if it is not known.
func (k *Known) classOf(id raid.DiskID) string {
	if k.State == nil || k.State.Disk(id) == nil {
		return ""
	}
	return string(k.State.Disk(id).Class)
}

// Front is what the volumes of a group share on their way between initiators and owners.
type Front struct {
	Known     Known
	Wants     Wants
	Stats     report.Stats
	Latencies Latencies
	Copies    Copies
	Clients   Clients
	Schedule  Schedule
	Mapped    *mapped.Node

	cfg       Config
	now       int64
	lease     *lease.Record
	vols      []*Volume          // sorted by id
	slots     slotTable[*Volume] // the same by slot
	blocks    raid.Blocks        // pool for the blocks that the owners write
	scheduler owner.Scheduler    // schedules the copying of all owners

	tokens   tokenTable
	tx       txQueue
	heedless errorBlindHosts
	strays   strays
	order    writeOrder
	doubt    doubt
	cache    cacheShares
}

// New returns a Front without volumes.
func New(cfg Config, record *lease.Record) *Front {
	fr := &Front{cfg: cfg, lease: record}
	fr.Clients.vols, fr.Schedule.fr = &fr.slots, fr
	fr.Mapped = mapped.NewNode(mapped.Config{ID: cfg.Node, Cluster: cfg.Cluster, Known: &fr.Known.Known,
		Wants: &fr.Wants.Wants, Lease: record, Backups: &fr.Copies, Scheduler: &fr.scheduler, Lend: cfg.Lend,
		DurableNs: cfg.DurableNs, MovedBlocks: &fr.Stats.MovedBlocks})
	return fr
}

// Tick says what time it is for all that follows.
func (fr *Front) Tick(nowNs int64) {
	fr.now = nowNs
	fr.Mapped.Tick(nowNs)
}

// Wants are what a Front has requested since the node last carried them out and called Done.
type Wants struct {
	mapped.Wants

	Links    []LinkChange
	Controls []Proposal
	Passed   []PassedFrame
	Shown    []Shown
	Tell     bool // the other nodes should hear immediately who uses the volumes
}

// LinkChange makes a SAN path receive frames to a MAC, or stop receiving them, or receive all
// frames from now on.
type LinkChange struct {
	Path int
	MAC  aoe.MAC
	Join bool
	All  bool // instead of a MAC
}

// PassedFrame is a frame for the next owner of a volume.
type PassedFrame struct {
	To    raid.NodeID
	Frame *wire.PassedFrame
}

// Shown is what a request shows about its path.
type Shown struct {
	Path int
	What sanpaths.Passage
}

// Any reports whether there are requests.
func (w *Wants) Any() bool {
	return len(w.Links)+len(w.Controls)+len(w.Passed)+len(w.Shown) > 0 || w.Wants.Any() || w.Tell
}

// Done forgets the requests.
func (w *Wants) Done() {
	clear(w.Controls)
	clear(w.Passed)
	w.Wants.Done()
	*w = Wants{Wants: w.Wants, Links: w.Links[:0], Controls: w.Controls[:0], Passed: w.Passed[:0], Shown: w.Shown[:0]}
}

// index returns where a volume is in vols, or should be.
func (fr *Front) index(id raid.VolumeID) (int, bool) {
	return slices.BinarySearchFunc(fr.vols, id, func(v *Volume, id raid.VolumeID) int { return cmp.Compare(v.ID, id) })
}

// FreeBlocks returns the free list that all owners share.
func (fr *Front) FreeBlocks() *raid.Blocks { return &fr.blocks }

// Scheduler returns what the node's owners share.
func (fr *Front) Scheduler() *owner.Scheduler { return &fr.scheduler }
