package api

// KindFlatten is the Operation.Kind with which a clone copies its inherited blocks.
const KindFlatten = "flatten"

// CodeTooDeep is the Error.Code for a clone that would depend on too many volumes.
const CodeTooDeep = "too_deep"

// Values of Origin.State.
const (
	OriginLinked      = "linked"      // the clone reads inherited blocks from its parent
	OriginFlattening  = "flattening"  // it is copying them
	OriginCancelling  = "cancelling"  // it is discarding the copies
	OriginIndependent = "independent" // it no longer needs its parent
)

// Origin is the snapshot that a volume was cloned from.
type Origin struct {
	Volume      string `json:"volume" doc:"The parent's name; empty once it has been deleted"`
	VolumeID    uint64 `json:"volume_id"`
	Snapshot    string `json:"snapshot"`
	SnapshotID  string `json:"snapshot_id"`
	SizeBytes   uint64 `json:"size_bytes" doc:"Size of the snapshot"`
	State       string `json:"state" doc:"linked, flattening, cancelling or independent"`
	Unavailable string `json:"unavailable,omitempty" doc:"Why inherited blocks cannot be read now"`
}

// CloneSpec describes a clone to create. A clone is always thin, and has no FromSnapshot. Its size
// defaults to the snapshot's, and its layout, stripe unit and failure domain to the parent's.
type CloneSpec struct {
	VolumeSpec
	Snapshot string `json:"snapshot,omitempty" doc:"Name or id. Default: the volume's current contents"`
	Flatten  bool   `json:"flatten,omitempty" doc:"Make the clone independent in the background"`
}
