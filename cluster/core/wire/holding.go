package wire

// HoldKind is a way in which a volume holds space beyond its live data. The kinds are in the order
// in which they are released when the disks are full. The values are part of the format.
type HoldKind uint8

// The kinds. Those after HoldPoints are never released automatically.
const (
	HoldUnused     HoldKind = iota + 1 // parts of the pool that the volume can do without
	HoldCopy                           // an unfinished receive or copy
	HoldFlatten                        // the blocks that an unfinished flatten has copied
	HoldScheduled                      // scheduled snapshots other than the newest
	HoldNewest                         // the newest scheduled snapshot, released only for its own volume
	HoldPoints                         // a primary's recovery points, and the snapshots of backups
	HoldProtected                      // scheduled snapshots without --when-full delete, or of a receive
	HoldReceived                       // recovery points that were received as a replica
	HoldCloned                         // snapshots that clones depend on
	HoldExported                       // exported snapshots
	HoldManual                         // all other snapshots
	HoldKeptPoints                     // HoldPoints without --when-full delete

	HoldKinds = HoldKeptPoints // the last kind
)

// Step returns how space of this kind is released for another volume, or 0 if it is not.
func (k HoldKind) Step() ReclaimStep {
	switch k {
	case HoldUnused:
		return ReclaimUnused
	case HoldCopy, HoldFlatten:
		return ReclaimCopy
	case HoldScheduled:
		return ReclaimSnapshot
	case HoldPoints:
		return ReclaimPoints
	}
	return 0
}

// Holding is all that one volume holds of one kind. Every heartbeat carries it, so keys are short.
type Holding struct {
	Kind HoldKind `cbor:"1,keyasint"`
	// Bytes is an estimate. Counting what snapshots would free takes a walk of the block map.
	Bytes     uint64 `cbor:"2,keyasint"`
	Snapshots int    `cbor:"3,keyasint,omitempty"`
	Oldest    string `cbor:"4,keyasint,omitempty"` // name of the oldest of these snapshots
	OldestMs  int64  `cbor:"5,keyasint,omitempty"` // when that snapshot was taken
}
