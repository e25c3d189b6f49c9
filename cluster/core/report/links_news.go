package report

import (
	"bytes"
	"encoding/json"

	"clade/cluster/core/replication"
	"clade/membership"
)

// newsLastNs is how long the leader's news stays valid. The leader sends it twice a second, and an
// election takes a few seconds.
const newsLastNs = 10e9

// ReplicationNews is what only the leader knows about replication, because it talks to the peers.
// Roles and lags come from the volumes' owners, so they are reported even if the leader is stuck.
type ReplicationNews struct {
	Peers []PeerNews `json:"peers,omitempty"`
	Links []LinkNews `json:"links,omitempty"`
}

// News is the latest ReplicationNews that a node has received.
type News struct {
	JSON []byte
	AtNs int64

	decoded *decodedNews // nil until Decode; never changed afterwards
}

// PeerNews is the state of the connection to a peer.
type PeerNews struct {
	ID        membership.UUID `json:"id"`
	Connected bool            `json:"connected,omitempty"` // in at least one direction
	Revoked   bool            `json:"revoked,omitempty"`   // it no longer knows this cluster's key
	Message   string          `json:"message,omitempty"`
}

// LinkNews is what the leader adds to an owner's report on a link.
type LinkNews struct {
	ID         membership.UUID `json:"id"`
	PeerVolume string          `json:"peer_volume,omitempty"`
	PeerLayout string          `json:"peer_layout,omitempty"`
	PeerPoints int             `json:"peer_points,omitempty"`
	OneWay     bool            `json:"one_way,omitempty"` // the replica's cluster cannot connect to the primary's

	// Unconfirmed says that the peer has not reported its side as a replica.
	Unconfirmed bool `json:"unconfirmed,omitempty"`

	// CheckedLost is the number of lost rows after whose discovery the replica was last read.
	CheckedLost uint64 `json:"checked_lost,omitempty"`

	Message string `json:"message,omitempty"` // the last error
	Next    string `json:"next,omitempty"`    // empty: it may pass without an operator

	DoneBytes      uint64  `json:"done_bytes,omitempty"`
	BytesPerSecond float64 `json:"bytes_per_second,omitempty"`

	// These stand in for the owner's report while the volume is not served.
	Role  replication.Role `json:"role,omitempty"`
	LagMs int64            `json:"lag_ms,omitempty"`
}

type decodedNews struct {
	ReplicationNews
	valid  bool
	byLink map[membership.UUID]LinkNews
}

// Decode returns n ready for Judge, which otherwise decodes it. It reuses the work that was done
// for previous, so that questions about single volumes do not each pay for thousands of links.
func (n News) Decode(previous News) News {
	if previous.decoded != nil && bytes.Equal(n.JSON, previous.JSON) {
		n.decoded = previous.decoded
		return n
	}
	d := &decodedNews{}
	d.valid = json.Unmarshal(n.JSON, &d.ReplicationNews) == nil
	d.byLink = make(map[membership.UUID]LinkNews, len(d.Links))
	for _, link := range d.Links {
		d.byLink[link.ID] = link
	}
	n.decoded = d
	return n
}
