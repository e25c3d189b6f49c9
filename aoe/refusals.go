package aoe

// ATA has no error for a full or an incomplete disk. Clade aborts such a command and sets a second
// bit, which hard disks no longer use, in the error register. Other initiators see a plain abort.
// Compare the whole register with these values.
const (
	// ErrRegNoSpace fails a write that needs a new block when the cluster has no free space.
	ErrRegNoSpace = ErrRegAbort | 0x02
	// ErrRegIncomplete fails reads and writes while the volume holds an unfinished copy.
	ErrRegIncomplete = ErrRegAbort | 0x08
)
