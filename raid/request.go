package raid

// DiskRequest is one message to a disk's part of a volume: one of the types below, each with the fields that this kind of request needs.
//
// All slices reachable from a request are immutable once it was sent, and the receiver may keep them. Exceptions: a ReqPrepare or ReqCommit belongs to
// the sender again when the disk has acknowledged it, and a ReqRead when it is answered.
type DiskRequest interface{ Env() *Envelope }

// Envelope is the part that all requests have: where a request goes, and who gets the reply.
type Envelope struct {
	Vol    VolumeID
	Disk   DiskID
	Epoch  Epoch
	Stream Stream // 0: it belongs to none, as it comes before ReqStart, or from the disk's own node
	ID     uint64 // chosen by the sender, comes back in the reply; 0 for ReqPrepare; see ReqCommit
	From   NodeID // where the reply goes; set by the node that routes
}

// Env returns the envelope of the request that it is a part of.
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
	Since      Epoch      // since[d]
	Shards     []ShardRef // the live shards of the volume on this disk
	Acked      Seq        // what the disk has acknowledged in this epoch
	Hist       []HistRange
	End        Seq         // end of the former epoch, committed
	Forced     bool        // the volume was forced; clears damaged
	InSyncList *InSyncList // who may be in sync from now on; nil: below feature level 7
}

// ReqPrepare brings the disk's part of a batch.
type ReqPrepare struct {
	Envelope
	Rec    *Record
	Commit Seq    // the commit point
	Touch  Seq    // last seq <= Commit that was sent to this disk
	Late   bool   // sent again or late, so the ages in the record's request headers are too low (A.4.12)
	Done   func() // called when the disk has executed it, and refers to nothing of it; nil: nobody waits for that
}

// ReqCommit tells the disk the commit point alone. An ID other than 0 is the number of a quota that
// the disk has offered, and promises that the owner stays within that quota.
type ReqCommit struct {
	Envelope
	Commit Seq
	Touch  Seq    // as in ReqPrepare
	Done   func() // as in ReqPrepare
}

// ReqFill brings blocks of one region as of S, for a repair or a resync. One without blocks only has to become durable.
type ReqFill struct {
	Envelope
	S      Seq
	R      Seq // the region's last change <= S
	Extent uint32
	Gen    uint64
	Region uint32 // number in the shard
	Blocks []Block
	Resync bool   // it need not be durable before the one with Last is answered
	Touch  Seq    // Resync: the region's last change before the disk joined
	Last   bool   // the resync has ended: base := S
	Done   func() // Resync: as in ReqPrepare
}

// ReqInSyncList tells the disk who may be in sync from now on. It needs feature level 7, and is answered like a ReqFill.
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
}

// ReqHeld asks which regions of a shard an interrupted resync has filled, and as of when (A.4.5). It is answered like a ReqRegions.
type ReqHeld struct {
	Envelope
	Stale  Seq // since when the disk is stale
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

// The requests below do not come from an owner: a node sends them to its own disks, from applied Raft state (A.3 Shards). They are answered with
// RepShards.

// ReqShards makes the disk hold exactly the live shards of a volume.
type ReqShards struct {
	Envelope
	Since  Epoch      // since[d]
	Shards []ShardRef // the live shards
	Gen    uint64     // shards of later generations stay, named or not
	Active Epoch      // the last epoch that the state knows as active: a disk that was started later deletes nothing (T8); 0: none is too old
}

// ReqDelete deletes all that the disk holds of a volume.
type ReqDelete struct{ Envelope }

// ReqMake makes empty shards for a volume that grows, or twins.
type ReqMake struct {
	Envelope
	Shards []ShardRef // the new ones
	New    bool       // the disk is none of the volume's yet: what it has of it is left over, and it is fenced for Epoch (T12)
	Active Epoch      // as in ReqShards
}

// MissedBlocksMax is the most blocks of a region that are copied individually. A Fill with more is of the whole region, except for lost blocks.
const MissedBlocksMax = BlocksPerRegion / 2
