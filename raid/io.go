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

	// Background says that no host waits for the request: it belongs to a flatten, a transfer or
	// the block map. Rebuilds are not throttled for it.
	Background bool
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
