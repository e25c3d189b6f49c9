// Package wire defines the messages between nodes, and their encoding. It does not interpret them.
//
// Start with message.go, then codec.go. heartbeat.go has what nodes regularly report to each other.
package wire

import (
	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/groups"
	"clade/cluster/core/lease"
	"clade/membership"
	"clade/raid"
)

// PeerMessage is a message between nodes. Exactly one part is set, besides Relay.
type PeerMessage struct {
	Relay *Relay // if set, the message goes from Relay.From to Relay.To, and the receiver forwards it

	Raft          *raftpb.Message
	Request       raid.DiskRequest
	Reply         *raid.DiskReply
	Heartbeat     *Heartbeat
	HeartbeatAck  *lease.HeartbeatAck
	Revoke        *lease.RevokeRequest
	RevokeReply   *lease.RevokeReply
	Dead          *membership.NodeTerm // proof of death, said by the node's own guardian
	Admin         *AdminRequest
	AdminReply    *AdminReply
	ReleaseVolume *ReleaseVolume
	Passed        *PassedFrame
	Fetch         *Fetch
	Fetched       *Fetched
	GroupOrder    *groups.Order
	GroupReport   *groups.Report
	History       *History // only for peers with Reads.History

	Taken func() // called when the receiver no longer uses the message; nil: not needed
}

// Sent releases the pooled memory of a message that has been copied to a connection.
func (m *PeerMessage) Sent() {
	switch {
	case m.Reply != nil && m.Reply.Done != nil:
		m.Reply.Done()
	case m.Fetched != nil && m.Fetched.Done != nil:
		m.Fetched.Done()
	}
}

// Relay marks a Raft or lease message that a third node forwards because the direct connection is
// broken (B: L2).
type Relay struct {
	From, To raid.NodeID
}

// History lets a peer check that it has applied the same commands as the sender.
type History struct {
	Own        membership.Side
	Voter      bool                   // the sender can be elected
	Divergence *membership.Divergence // why the sender has halted; nil: it has not

	LastEntry uint32 // below membership.CapHistories: the checksum of its last command; 0: unknown

	Term       uint64 // the Raft term of the sender's last applied entry; 0: unknown
	WantsState bool   // the sender yields, and asks for a Raft snapshot
}

// ReleaseVolume asks an owner to release a volume that is to be deleted.
type ReleaseVolume struct {
	Vol   raid.VolumeID
	Epoch raid.Epoch
}

// PassedFrame is a frame that came to a volume's previous owner after it had stopped admitting
// frames. The next owner executes it before it admits any itself, and never later: by then its
// initiator may have sent it again, and have overwritten what it wrote.
type PassedFrame struct {
	Vol   raid.VolumeID
	Epoch raid.Epoch // the previous owner's
	Path  uint8
	AgeNs int64
	Data  []byte
}
