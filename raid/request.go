package raid

import "slices"

// DiskRequest is one message to a disk's part of a volume. It is one of the types below.
//
// All slices reachable from a request are immutable once it has been sent, and the receiver may
// keep them. There are two exceptions: a ReqPrepare or ReqCommit belongs to the sender again once
// the disk has acknowledged it, and a ReqRead once it has been answered.
type DiskRequest interface{ Env() *Envelope }

// Envelope is the part that all requests share: the destination, and who gets the reply.
type Envelope struct {
	Vol    VolumeID
	Disk   DiskID
	Epoch  Epoch
	Stream Stream // 0: none, because the request precedes ReqStart or comes from the disk's own node
	ID     uint64 // chosen by the sender and returned in the reply; 0 for ReqPrepare; see ReqCommit
	From   NodeID // where the reply goes; set by the node that routes
}

// Env returns the envelope of the request that embeds it.
func (e *Envelope) Env() *Envelope { return e }

// ReqFence makes the disk refuse all older epochs, and asks for its state.
type ReqFence struct {
	Envelope
	Since  Epoch      // since[d]
	Shards []ShardRef // the live shards of the volume on this disk
}

// ReqStart begins an active epoch on the disk, or a new stream in it.
type ReqStart struct {
	Envelope
	Since         Epoch      // since[d]
	Shards        []ShardRef // the live shards of the volume on this disk
	Acked         Seq        // what the disk has acknowledged in this epoch
	Hist          []HistRange
	End           Seq         // end of the previous epoch, committed
	Forced        bool        // the volume was forced; clears damaged
	InSyncList    *InSyncList // the disks that may be in sync from now on; nil: below feature level 7
	Watermark     Watermark   // of a stale disk, which is damaged if it has less
	ProtectedFrom Epoch       // as in Protection
}

// Protection returns which committed writes the disk must keep, by refusing the request.
func (r *ReqStart) Protection() Protection {
	return Protection{From: r.ProtectedFrom, Since: r.Since, Hist: r.Hist}
}

// ReqPrepare carries the disk's part of a batch.
type ReqPrepare struct {
	Envelope
	Rec    *Record
	Commit Seq    // the commit point
	Touch  Seq    // last seq <= Commit that was sent to this disk
	Late   bool   // resent or delayed, so the ages in the record's request headers are too low (A.4.12)
	Done   func() // optional; called when the disk has executed the request and no longer refers to it

	PeerAcks []PeerAck // what other disks have acknowledged since the last commit point on this stream
}

// ReqCommit carries only the commit point. A nonzero ID is the number of a quota that the disk has
// offered, and confirms that the owner stays within that quota.
type ReqCommit struct {
	Envelope
	Commit Seq
	Touch  Seq    // as in ReqPrepare
	Done   func() // as in ReqPrepare

	PeerAcks []PeerAck // as in ReqPrepare
}

// ReqFill carries blocks of one region as of S, for a repair or a resync. A ReqFill without blocks
// only has to become durable.
type ReqFill struct {
	Envelope
	S      Seq
	R      Seq // the region's last change <= S
	Extent uint32
	Gen    uint64
	Region uint32 // number in the shard
	Blocks []Block
	Resync bool   // need not be durable until the request with Last is answered
	Touch  Seq    // Resync: the region's last change before the resync began
	Last   bool   // the resync has ended: base := S
	Done   func() // Resync: as in ReqPrepare
}

// ReqInSyncList tells the disk which disks may be in sync from now on. It needs feature level 7,
// and is answered like a ReqFill.
type ReqInSyncList struct {
	Envelope
	InSyncList *InSyncList
	S          Seq // the commit point; disks do not need it
}

// ReqRegions asks for the last change <= S of each region of a shard.
type ReqRegions struct {
	Envelope
	S      Seq
	Touch  Seq // last seq <= S that was sent to this disk
	Extent uint32
	Gen    uint64
	// Only lists the regions that matter, sorted; empty: all. The answer for others is arbitrary.
	Only []uint32
}

// Wants reports whether the answer for a region matters.
func (r *ReqRegions) Wants(region uint32) bool {
	_, listed := slices.BinarySearch(r.Only, region)
	return listed || len(r.Only) == 0
}

// ReqHeld asks which regions of a shard an interrupted resync has filled, and as of which seq
// (A.4.5). It is answered like a ReqRegions.
type ReqHeld struct {
	Envelope
	Stale  Seq // the disk is stale as of this seq
	Extent uint32
	Gen    uint64
}

// ReqWipe empties all shards of the volume.
type ReqWipe struct {
	Envelope
	Shards []ShardRef // the live shards of the volume on this disk
}

// ReqRead reads blocks of one region as of S.
type ReqRead struct {
	Envelope
	S      Seq
	Touch  Seq // last seq <= S that was sent to this disk
	Extent uint32
	Gen    uint64
	First  uint32 // first block number
	Count  uint32 // 1..BlocksPerRegion
	Done   func() // as in ReqPrepare
}

// ReqVerify asks the disk to confirm the epoch.
type ReqVerify struct{ Envelope }

// The requests below do not come from an owner: a node derives them from the applied Raft state,
// and sends them to its own disks (A.3 Shards). They are answered with RepShards.

// ReqShards makes the disk hold exactly the live shards of a volume.
type ReqShards struct {
	Envelope
	Since  Epoch      // since[d]
	Shards []ShardRef // the live shards
	Gen    uint64     // shards of later generations are kept even if they are not listed
	// Active is the last epoch that the state knows as active. A disk that was started in a later
	// epoch deletes nothing (T8). 0 disables this check.
	Active Epoch
	// KeepUnlisted says that no shard may be deleted yet. Shards must not be empty then.
	KeepUnlisted bool

	Protection Protection // a disk with protected writes refuses the request
}

// ReqDelete deletes all that the disk holds of a volume.
type ReqDelete struct{ Envelope }

// ReqMake creates empty shards for a growing volume, or destination shards.
type ReqMake struct {
	Envelope
	Shards []ShardRef // the new ones
	// New says that the disk does not belong to the volume yet. Anything that it holds of the
	// volume is left over, and it is fenced for Epoch (T12).
	New    bool
	Active Epoch // as in ReqShards
}

// MissedBlocksMax is the maximum number of blocks of a region that are copied individually. A Fill
// with more blocks covers the whole region, except for lost blocks.
const MissedBlocksMax = BlocksPerRegion / 2
