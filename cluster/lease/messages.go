package lease

import "clade/raid"

// Heartbeat asks every node for a promise (A.2). It goes to all members, not only to voters: a new voter must know the holders before VotersBegin (B:
// C6).
type Heartbeat struct {
	Node raid.NodeID
	Term raid.Term
	ID   uint64
	LV   uint64 // version of the lease voters by which the holder has computed its lease

	NeedNs int64 `json:",omitempty"` // a promise of this length is enough for the holder; 0: as long as the voter gives
}

// HeartbeatAck is a voter's promise. With Nack it refuses the term for ever.
type HeartbeatAck struct {
	From      raid.NodeID // the voter
	Node      raid.NodeID
	Term      raid.Term
	ID        uint64
	Nack      bool
	PromiseNs int64 // D
	ClockNs   int64 // the voter's clock when it answered
}

// RevokeRequest asks a voter to end a term.
type RevokeRequest struct {
	Node raid.NodeID
	Term raid.Term
}

// RevokeReply is a voter's answer. Yes binds it for ever; otherwise RemainingNs says how long its promise lasts.
type RevokeReply struct {
	From        raid.NodeID // the voter
	Node        raid.NodeID
	Term        raid.Term
	Yes         bool
	RemainingNs int64
}
