package drives

import "clade/membership"

// Disk is a whole drive of this machine.
type Disk struct {
	membership.Hardware
	Name  string // such as sdb, which may change when a drive is pulled
	Path  string // the stable path, if it has one
	Bytes uint64
	Why   string // why it must be left alone; empty: it is blank and unused
	// Silent says that it has not answered in time, so its contents are unknown.
	Silent bool

	id string // of the medium: two paths to one drive have the same; empty: unknown
}
