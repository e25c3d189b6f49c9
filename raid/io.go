package raid

// IO is one admitted request from an initiator. The caller has checked the mask, the reservation
// and the range.
type IO struct {
	Token  uint64 // returned in the Completion
	Offset uint64 // bytes from the start of the volume; multiple of SectorBytes
	Bytes  int    // multiple of SectorBytes, > 0; Offset+Bytes <= Size
	Data   []byte // Write: Bytes long; copied by the call, the caller keeps its buffer
	Req    ReqHeader
	Pieces []Piece // if set: the locations of the bytes, in order; Offset is then 0
	// Base marks a write on which later IOs to its blocks depend. If it is dropped, so is every IO
	// that has no seq yet, and every later IO of its era.
	Base   bool
	Mapped bool   // Write: Req does not give the location of the bytes
	Era    uint32 // the caller starts a new era when it learns that a Base write was dropped

	// Ordered marks a write that commits no earlier than any write that was admitted before it.
	// Other writes keep their order only if they share a row.
	Ordered bool

	// Background says that no host waits for the request: it belongs to a flatten, a transfer or
	// the block map. Rebuilds are not throttled for it.
	Background bool

	// Allocated says that the block map has chosen the location: see Geometry.StreamOffset.
	Allocated bool

	// Admitted says that the owner was admitting when this write reached the block map. It is not
	// dropped if the queue has filled since, because the map would then lose its whole cache.
	Admitted bool

	Logical  Logical     // Read through a block map: what the host has asked for
	Combined []ReqHeader // Write: the headers of further writes that share this request
	Fresh    []uint64    // Write: the blocks that the block map has allocated for it
	Uncached int         // Write: how many bytes at the start of Data are not worth caching
}

// Logical is a range of a volume or snapshot, as hosts address it. Sequential reads follow each
// other in these addresses, wherever a block map has stored their data.
type Logical struct {
	Piece
	Map      Locator // nil: the volume has no block map, or the read is the map's own
	Snapshot uint32  // 0: the live volume
}

// Locator tells an owner which blocks to read ahead.
type Locator interface {
	// Locate appends the locations of the data in [from, to) to pieces. It never waits: end is
	// where its knowledge ends for now.
	Locate(pieces []Piece, snapshot uint32, from, to uint64) (_ []Piece, end uint64)
}

// Piece is one contiguous part of a scattered IO. The pieces of a write commit atomically, and do
// not overlap.
type Piece struct {
	Offset uint64 // as in IO
	Bytes  int
}

// DoneKind says how an IO or Barrier ended.
type DoneKind uint8

// How a request ends. A dropped request was never executed and never will be, and gets no response.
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
	// Stuck is set for a write that failed because a row cannot be written now. It is 1 + the
	// offset of the write's block in that row.
	Stuck uint64
	// Data is set for DoneRead: slices that concatenate to the bytes read. They are shared with the
	// cache, and valid until the owners' Blocks have turned twice.
	Data [][]byte
}

// RolledForward is a write of the previous epoch that the takeover has committed. A node that
// received the write's Prepare itself may acknowledge the write while it is recent enough (A.4.12).
type RolledForward struct {
	ID  RecordID
	Req ReqHeader
}
