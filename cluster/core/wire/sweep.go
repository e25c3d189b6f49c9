package wire

// SweepReport describes the blocks that a volume's owner moves in the background.
type SweepReport struct {
	Shrink     ShrinkReport     `json:",omitzero"`
	Defragment DefragmentReport `json:",omitzero"`
	Stuck      string           `json:",omitempty"` // why an unfinished move cannot continue
}

// ShrinkReport says how far a volume is with returning unused space to the disks.
type ShrinkReport struct {
	Bytes    uint64 `json:",omitempty"` // that it is to return; 0: none
	Moving   bool   `json:",omitempty"` // it is moving blocks out of that space
	Percent  int    `json:",omitempty"` // of the volume that the current pass has scanned
	Seconds  int64  `json:",omitempty"` // since this owner began to move them
	Left     int64  `json:",omitempty"` // seconds, estimated; 0: unknown
	Obstacle string `json:",omitempty"` // why the last attempt has failed
}

// DefragmentReport mirrors blockmap.Defragmentation.
type DefragmentReport struct {
	Measured   bool   `json:",omitempty"`
	Percent    int    `json:",omitempty"`
	Running    bool   `json:",omitempty"`
	Evacuating bool   `json:",omitempty"`
	DoneBytes  uint64 `json:",omitempty"` // of the volume's size
	Requested  bool   `json:",omitempty"`
	Requests   uint32 `json:",omitempty"`
	Outcome    string `json:",omitempty"` // of the latest request that has ended; empty: it has completed
	Obstacle   string `json:",omitempty"` // why the last step has failed
}

// The values of DefragmentReport.Outcome.
const (
	DefragmentCancelled  = "cancelled"
	DefragmentOutOfSpace = "out_of_space"
	DefragmentIncomplete = "incomplete"
)
