package wire

import "clade/raid"

// Settings are those of a node's config.toml that should be the same on all nodes, in ns.
type Settings struct {
	Lease         int64
	Heartbeat     int64
	RaftTick      int64
	RaftHeartbeat int64
	Election      int64
	Spare         int64 `json:",omitempty"` // 0: never
}

// LinkReport says that a node's connection to another one is bad.
type LinkReport struct {
	Node   raid.NodeID
	Lost   uint8  `json:",omitempty"` // percent of the packets that it has sent there recently
	MBs    uint32 `json:",omitempty"` // MB a second that the connection carries while it is busy, if that is little
	Others uint32 `json:",omitempty"` // and what the node's other connections carry
}

// Notice is a flaw in a node's setup that only that node can detect. Status shows it on all nodes.
type Notice struct {
	Key, What, Do string
	Problem       bool `json:",omitempty"` // the cluster is not HEALTHY; older releases show a note
	OfCluster     bool `json:",omitempty"` // it is not about the node that reports it
}
