package raid

import "hash/crc32"

// Block is a whole 4 KiB block of a shard with its new contents, never a difference (B: C11, C12).
type Block struct {
	Extent uint32
	Gen    uint64
	No     uint32 // block number in the shard; perhaps with LostBlock
	Sum    uint32 // ChecksumOf(Data), or 0: see Checksum
	Data   []byte // BlockBytes long; immutable from the moment the message is made
}

// LostBlock is set in the number of a block of a Fill whose data are lost: the disk answers BadBlock there until it is written. Data has no meaning
// then. The disk keeps a version that an earlier write has brought, if no later write can have passed it by (Touch). Older disks refuse such a Fill,
// as they know no such block.
//
// In a record it says that a parity fits its data no more: the row has holes, and was written
// beside them (raid/owner/encode.go). From feature level 7 on.
const LostBlock = 1 << 31

// Lost reports whether the data of the block are lost.
func (b *Block) Lost() bool { return b.No&LostBlock != 0 }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ChecksumOf returns the CRC32C of data. It accompanies a block from its owner's memory to its place on a disk.
func ChecksumOf(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

// Checksum returns the block's checksum: Sum, if its sender or receiver has computed it, otherwise it is computed now.
func (b *Block) Checksum() uint32 {
	if b.Sum != 0 {
		return b.Sum
	}
	return ChecksumOf(b.Data)
}

// NoPath is the Path of a header that came with no frame: nobody is answered.
const NoPath = 255

// ReqHeader is the data needed to answer an initiator's write that a later owner rolls forward (A.4.12).
type ReqHeader struct {
	Path   uint8    // SAN path (interface index of the cluster, not of the host)
	AgeUs  uint32   // µs from kernel receipt of the frame to sending of the Prepare
	Header [36]byte // Ethernet, AoE and ATA header of the request as received
}

// Record is a disk's part of one batch (A.3 log). Identity of the batch is (Epoch, Seq, BID), never Seq alone (B: C10, C24).
type Record struct {
	Epoch  Epoch
	Seq    Seq
	Prev   Seq // the disk's newest seq before this one
	BID    uint64
	Commit Seq     // the owner's commit point when it was sent
	Parts  DiskSet // all participants of the batch
	Reqs   []ReqHeader
	Blocks []Block
}

// RecordID describes a record in a Report.
type RecordID struct {
	Epoch Epoch
	Seq   Seq
	BID   uint64
	Parts DiskSet
	Reqs  []ReqHeader // none if the disk knows that the batch is committed: its writes were answered before
}

// ReplyKind is the kind of a reply.
type ReplyKind uint8

// The replies of A.3.
const (
	RepReport   ReplyKind = iota + 1 // Fence
	RepStarted                       // Start
	RepAck                           // Prepare: cumulative
	RepFilled                        // Fill
	RepRegions                       // Regions
	RepWiped                         // Wipe
	RepRead                          // Read
	RepVerified                      // Verify
	RepShards                        // Shards, Make: they are durable
	RepNack
)

// NackReason says why a disk refuses a request.
type NackReason uint8

// The refusals.
const (
	NackFence   NackReason = iota + 1 // the epoch is below Fence
	NackGap                           // Prepare whose prev is not EndSeq: send from EndSeq on
	NackGone                          // the disk is gone, unreadable, has failed a sync, or does not hold the volume
	NackRefused                       // guard of Fill, Read or Wipe not met, or no space: Err says which
	NackNewer                         // Start, Shards: the disk keeps protected writes; see DiskReply.Fork
)

// Report describes the state of a fenced disk (A.3 Fence). Records lists all records > applied, by (seq, epoch).
type Report struct {
	Start      Epoch
	Commit     Seq
	Applied    Seq
	EndSeq     Seq
	Base       Seq
	Damaged    bool
	Records    []RecordID
	InSyncList *InSyncList // the newest that the disk was told; nil: none
	BootStart  BootID      // BootNow when the last Start was accepted
	BootNow    BootID      // changes whenever the disk is opened
	PeerAcks   []PeerAck   // the newest of each other disk, in the epoch Start
	BadBlocks  bool        // its Started will report some
}

// DiskReply is one message from (Disk, Vol) to the owner that asked.
type DiskReply struct {
	Kind   ReplyKind
	Vol    VolumeID
	Disk   DiskID
	Epoch  Epoch // of the request
	Stream Stream
	ID     uint64 // of the request; Ack: the number of the offer in Quota
	To     NodeID // DiskRequest.From

	Nack    NackReason
	Fence   Epoch  // NackFence; Shards: the disk has kept shards that were not named, until a state knows this epoch as active
	Err     string // Nack: why; Read: what is wrong with the first block that it goes without
	Report  *Report
	EndSeq  Seq    // Started, NackGap, Ack
	Damaged bool   // Started
	Seq     Seq    // Ack: every record of this stream up to here is durable; Filled: S; Read: a Read constant, or 0
	Commit  Seq    // Ack, Started: durable commit point, for the owner's credit
	Quota   uint64 // Started, Ack: bytes of records that the disk takes above its durable commit point; 0: no change
	Extent  uint32
	Regions []Seq    // Regions: per region of the shard, last change <= S; Started: see BadRuns
	First   uint32   // Read: the first block; Report, Started, Ack: the disk's traits
	Blocks  [][]byte // Read: one per block asked for; nil = BadBlock; immutable
	R       Seq      // Read: seq of the last change applied in place in that region

	Done func() // Read: to be called when nobody refers to its blocks any more; nil: nobody waits for that
}

// Fork returns what a disk has reported with NackNewer.
func (r *DiskReply) Fork() Fork { return Fork{Disk: r.Disk, Epoch: r.Fence, Commit: r.Commit} }

// TraitHardDisk is set in DiskReply.First by a disk that seeks. It answers more slowly under load,
// and may report a Commit below its durable commit point until its write-back has caught up.
const TraitHardDisk uint32 = 1

// TraitPaced is set in DiskReply.First of an Ack if the disk may withhold the volume's credit until
// its write-back has caught up. Meanwhile it repeats the Ack several times a second.
const TraitPaced uint32 = 2

// ReadFromDevice in DiskReply.Seq of a Read proves that the disk's device works: the blocks were
// not in memory, and all were read without an error.
const ReadFromDevice Seq = 1

// ReadCorrupt in DiskReply.Seq of a Read says that no I/O error has caused the reply's bad blocks:
// they are corrupt or marked as lost, so a later Read will not return them either.
const ReadCorrupt Seq = 2

// Holding describes what a disk has of a volume when its node begins to use it.
type Holding struct {
	Vol   VolumeID
	Gen   uint64 // the highest generation of its shards
	Start Epoch  // the last epoch that the disk was started in
	MiB   uint64 // size of its shards
}
