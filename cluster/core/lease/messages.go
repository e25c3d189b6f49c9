package lease

import "clade/raid"

// Heartbeat asks every node for a promise (A.2). It goes to all members, not only to voters,
// because a new voter must know the holders before VotersBegin (B: C6).
type Heartbeat struct {
	Node raid.NodeID
	Term raid.Term
	ID   uint64
	LV   uint64 // the version of the lease voters with which the holder computed its lease

	NeedNs int64 `json:",omitempty"` // the holder needs only this long a promise; 0: the maximum
}

// HeartbeatAck is a voter's promise. With Nack, the voter rejects the term forever.
type HeartbeatAck struct {
	From      raid.NodeID // the voter
	Node      raid.NodeID
	Term      raid.Term
	ID        uint64
	Nack      bool
	PromiseNs int64 // D
	ClockNs   int64 // the voter's clock when it replied
}

// RevokeRequest asks a voter to end a term.
type RevokeRequest struct {
	Node raid.NodeID
	Term raid.Term
}

// RevokeReply is a voter's reply to a RevokeRequest. Yes is binding forever. Otherwise RemainingNs
// says how long the voter's promise lasts.
type RevokeReply struct {
	From        raid.NodeID // the voter
	Node        raid.NodeID
	Term        raid.Term
	Yes         bool
	RemainingNs int64
}
