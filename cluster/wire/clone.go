package wire

import "clade/membership"

// CloneRequest describes a new clone. Only the volume's slot and name are required: see
// membership.Create.WithDefaults.
type CloneRequest struct {
	Volume  membership.Create `json:"volume"`
	Flatten bool              `json:"flatten,omitempty"` // start to flatten it immediately
}

// CloneReport is what a clone's owner knows about its parent and its flatten.
type CloneReport struct {
	CopiedBytes uint64 `json:",omitempty"` // how far the flatten has come
	Complete    bool   `json:",omitempty"` // the block map inherits nothing any more

	Silent     bool `json:",omitempty"` // the parent has not answered for some seconds
	Missing    bool `json:",omitempty"` // the parent or its snapshot does not exist
	Unreadable bool `json:",omitempty"` // the parent has recently failed to read a block
	NoSpace    bool `json:",omitempty"` // the flatten waits for space
}
