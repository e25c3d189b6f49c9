package raid

import "slices"

// Activity is what the owners of a node tell other nodes, with which they share disks. It affects
// only timeouts and the rate of background work.
type Activity struct {
	// Classes lists the classes of the disks on which hosts are active.
	Classes []string `json:",omitempty"`
	// Busy says that these hosts have requests in flight all the time.
	Busy bool `json:",omitempty"`
	// Queueing says that disks answer, but only after a wait.
	Queueing bool `json:",omitempty"`
	// Disks has the verdicts on the node's own disks.
	Disks []DiskHealth `json:",omitempty"`

	// Bytes may explain the delay of a link.
	Bytes int `json:",omitempty"` // of all requests in flight
}

// ReportsFailingDisk reports whether a verdict may make owners drop a disk. a may be nil.
func (a *Activity) ReportsFailingDisk() bool {
	failing := func(h DiskHealth) bool { return h.Verdict != DiskWorking || h.Persistent }
	return a != nil && slices.ContainsFunc(a.Disks, failing)
}

// DiskVerdict says whether load explains how long a disk takes.
type DiskVerdict uint8

// The verdicts of package health.
const (
	DiskWorking DiskVerdict = iota
	DiskSlow
	DiskHung
)

// DiskSpeed is how long a disk's recent journal writes have taken. Zero means unknown.
type DiskSpeed struct {
	WriteNs   int64 `json:",omitempty"` // each write, including its time in the device's queue
	ServiceNs int64 `json:",omitempty"` // each small request that the device completed meanwhile
}

// DiskHealth is what a disk's node has measured and decided.
type DiskHealth struct {
	Disk DiskID
	DiskSpeed
	Verdict    DiskVerdict `json:",omitempty"`
	GraceNs    int64       `json:",omitempty"` // how long its load may delay an acknowledgement
	Probation  bool        `json:",omitempty"` // it was slow or hung, and has yet to show that it is fast
	Persistent bool        `json:",omitempty"` // it was slow or hung for long; this outlasts the probation
}
