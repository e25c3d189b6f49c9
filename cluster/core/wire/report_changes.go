package wire

import (
	"clade/membership"
	"clade/raid"
)

// ReportSync lets heartbeats carry only the volume reports that have changed. Releases that do not
// know it never ask for changes, so they keep getting all reports in Heartbeat.Volumes.
type ReportSync struct {
	// Seq numbers the sender's set of reports. It grows with each heartbeat that changes the set.
	Seq uint64
	// Changes is nil if Heartbeat.Volumes holds the whole set.
	Changes *ReportChanges `json:",omitempty"`
	// Follows lists the nodes whose set the sender has, and from which it accepts changes.
	Follows []membership.NodeTerm `json:",omitempty"`
	// Controllers belongs to the whole set, so it is sent only if Changes is nil.
	Controllers Controllers `json:",omitempty"`
}

// Controllers lists, for each volume, the hosts that have a live NVMe controller on one node. The
// lists are sorted, and never modified.
type Controllers map[raid.VolumeID][]string

// ReportChanges turns the set of reports with the number From into that with ReportSync.Seq.
type ReportChanges struct {
	From    uint64
	Changed []VolumeReport  `json:",omitempty"`
	Gone    []raid.VolumeID `json:",omitempty"`

	Controllers Controllers `json:",omitempty"` // the new lists, which may be empty
}
