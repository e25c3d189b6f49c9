package core

import (
	"clade/cluster/core/front"
	"clade/cluster/core/lease"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/consensus"
	"clade/raid"
)

// PeerOut is a message to a peer.
type PeerOut struct {
	To  raid.NodeID
	Msg *wire.PeerMessage
}

// MetaWrite is a small durable write besides the Raft log. Exactly one of its parts is set.
type MetaWrite struct {
	ID      uint64
	Revoked *lease.Revoked // for the voter's table
	Term    raid.Term      // for the state file whose lock the process holds, if not 0 (A.2 Proof of death)

	Divergence []byte // for Options.Divergence
}

// Effects are what the driver has to execute. They are valid until the next Turn; see the contract
// in the package comment.
type Effects struct {
	Frames []front.TxFrame
	// When the lease that covers Frames ends: frames that are unsent by then are dropped; 0: there
	// is none.
	UntilNs int64
	// Ownership or access may change: all frames so far must have been sent or dropped before any
	// other effect is executed.
	Flush  bool
	NVMe   []target.Output // they stay valid however late they are sent
	Peers  []PeerOut
	Disk   []raid.DiskRequest // to local disks
	Raft   []consensus.StorageWrite
	Meta   []MetaWrite
	Link   []front.LinkChange
	Admin  []wire.AdminReply
	Events []Event
	Copy   bool  // answers wait for metadata backups: write them now, then call Copied
	Stop   error // the process must end: see consensus.Group.Stopped
	NextNs int64 // call Tick then, at the latest
	RestNs int64 // frames may stay in the kernel for this long, as new writes could not be batched yet

	Addresses *membership.Addresses // the shelves have changed; it takes effect before Link
}
