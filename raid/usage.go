package raid

// ShardUsage is the space that one volume occupies on a disk.
type ShardUsage struct {
	MiB        uint64
	WrittenMiB uint64 // the part that has ever been written
}
