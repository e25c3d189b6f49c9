package raid

// Activity is what the owners of a node tell other nodes, with which they share disks. It affects
// only timeouts and the pace of background work.
type Activity struct {
	// Classes lists the classes of the disks on which hosts are active.
	Classes []string `json:",omitempty"`
	// Busy says that these hosts have requests in flight all the time.
	Busy bool `json:",omitempty"`
	// Bytes is the size of all requests in flight.
	Bytes int `json:",omitempty"`
	// Queueing says that disks answer, but only after a wait.
	Queueing bool    `json:",omitempty"`
	Stalls   []Stall `json:",omitempty"`
}

// Stall says for how long a disk has recently left a write unacknowledged.
type Stall struct {
	Disk DiskID
	Ns   int64
	// GraceNs is how long the disk may take for a write, because it is known to be busy.
	GraceNs int64 `json:",omitempty"`
}
