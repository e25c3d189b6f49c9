package core

import (
	"clade/membership"
	"clade/raid"
)

// EventKind names an event.
type EventKind uint8

// What a node reports.
const (
	EventBooted    EventKind = iota + 1 // NodeBoot has applied: a lease term is ours
	EventTermEnded                      // our lease term has been taken away
	EventLease                          // the lease became valid or invalid: Text
	EventLeader                         // there is another leader, or none
	EventTakeover                       // this node takes a volume over
	EventVolume                         // an event of a volume's owner: Text
	EventRaft                           // an event of Raft: Text
	EventDecision                       // the leader decided: Text
	EventDropped                        // bad input: Text
	EventDisk                           // a local disk came or went
	EventRefused                        // the cluster does not admit this node: Text says why
	EventRival                          // another cluster on the SAN is the same shelf: Text
	EventOperator                       // an operator did something through the node Node: Text
	EventHost                           // an NVMe host came, went or was refused: Text
	EventYielded                        // this node takes the state of Node, and restarts: Text
)

// Event is something for the log and for tests. Fields that do not apply are zero.
type Event struct {
	Kind   EventKind
	Owner  raid.OwnerEventKind // EventVolume: the owner's kind of event
	Node   raid.NodeID
	Volume raid.VolumeID
	Slot   membership.Slot
	Epoch  raid.Epoch
	Disk   raid.DiskID
	Text   string
	AtMs   int64 // EventOperator: when, as Unix time by the clock of that node
	Bad    bool  // something is wrong: a disk is out, a volume is suspended, a block is corrupt

	Deletes bool // EventVolume: data is deleted automatically; with Bad, for lack of space
}
