package initiator

// OpKind says what an operation does.
type OpKind uint8

// The operations. Zero is invalid.
const (
	OpRead     OpKind = iota + 1
	OpWrite           // ATA WRITE SECTORS EXT
	OpFlush           // ATA FLUSH CACHE EXT; the Linux driver never sends it
	OpIdentify        // ATA IDENTIFY DEVICE into 512 bytes of Data
	OpConfig          // Query Config with any sub-command
	OpMask            // MAC Mask List
	OpReserve         // Reserve/Release
	OpZero            // ATA ZERO EXT; thin volumes only
	OpFind            // where a thin volume has data, into 512 bytes of Data: see Client.FindData

	// OpFindBlank is OpFind with aoe.FindIfBlank: see Client.KnownBlank.
	OpFindBlank
)

func (k OpKind) String() string {
	names := [...]string{"invalid", "read", "write", "flush", "identify", "config", "mask", "reserve", "zero", "find",
		"find"}
	if int(k) < len(names) {
		return names[k]
	}
	return "invalid"
}

// SectorBytes is the size of a sector on the wire.
const SectorBytes = 512

// maxLBA is the first sector that 48 bits do not address.
const maxLBA = uint64(1) << 48

// Op is one operation. The caller fills the first group and hands it to Submit;
// from then on it belongs to the Device, Data included, until it comes back in
// Effects.Done with the second group filled.
type Op struct {
	Kind OpKind
	LBA  uint64 // first sector (read, write)
	// Data is what to write, or where to put what was read: a whole number of
	// sectors. Identify wants 512 bytes.
	Data []byte
	// Zeros is how many sectors OpZero makes zeros. It has no Data.
	Zeros int
	// Allocate makes OpZero allocate its blocks instead of freeing them. Targets of earlier
	// releases ignore it.
	Allocate bool
	// Request is the body of a control command (config, mask, reserve), the
	// bytes behind the 24-byte header; see ConfigRequest and its like.
	Request []byte
	// DeadlineNs ends the retransmissions with ErrTimeout; 0 is never.
	DeadlineNs int64
	// Closes makes an identify end this host's use of the volume, see
	// Client.EndUse. ModeLinux and ModeIPXE send no others.
	Closes bool
	// ForDriver makes it end the use by the kernel's driver as well, see
	// Client.EndDriverUse.
	ForDriver bool
	// User is the caller's own.
	User any

	Err error
	// Reply is the body of the answer to a control command. It is set also
	// when Err is a ProtocolError: the answer then says what is in force.
	Reply      []byte
	SubmitNs   int64
	FirstNs    int64 // first frame sent; 0 if none was
	DoneNs     int64
	FramesSent int // all copies of all frames
	Resent     int // of these, retransmissions
	// Detours counts the retransmissions that left by another interface than the
	// copy before them. That copy may wait in a queue, and arrive long after the
	// answer: a write is then executed once more, on top of newer ones.
	Detours int

	cut  int // sectors cut into commands so far
	left int // commands cut and not answered
	done bool
	prev *Op
	next *Op

	waiter waiter // in a Client, until the operation has ended
}

// Sectors is the length of a read or write in sectors.
func (op *Op) Sectors() int {
	if op.Kind == OpZero {
		return op.Zeros
	}
	return len(op.Data) / SectorBytes
}

// MaybeExecuted says whether a write that ended with an error may still have
// been carried out in part or whole, or may be later: a frame of it has left.
func (op *Op) MaybeExecuted() bool { return op.Err != nil && op.FramesSent > 0 }

func (op *Op) control() bool {
	return op.Kind == OpConfig || op.Kind == OpMask || op.Kind == OpReserve
}

// wholeCut says whether every command of the operation has been made.
func (op *Op) wholeCut() bool {
	if op.Kind == OpRead || op.Kind == OpWrite || op.Kind == OpZero {
		return op.cut == op.Sectors()
	}
	return op.cut > 0
}

func (op *Op) valid() bool {
	switch op.Kind {
	case OpRead, OpWrite, OpZero:
		n := uint64(op.Sectors())
		return n > 0 && len(op.Data)%SectorBytes == 0 && op.LBA < maxLBA && n <= maxLBA-op.LBA
	case OpIdentify:
		return len(op.Data) == SectorBytes
	case OpFind, OpFindBlank:
		return len(op.Data) == SectorBytes && op.LBA < maxLBA
	case OpFlush:
		return true
	case OpConfig, OpMask, OpReserve:
		return len(op.Request) > 0 && len(op.Request) <= maxControlBytes
	}
	return false
}
