package membership

import "clade/raid"

// Repairs counts the blocks of a disk that were unreadable or corrupt, and were rebuilt from other
// disks. A disk that keeps needing repairs must be replaced while there is still redundancy to
// rebuild it from.
type Repairs struct {
	Places uint64 `json:"places"` // number of repairs, each of at most one region
	Blocks uint64 `json:"blocks"`
	FromMs int64  `json:"from_ms"` // log time of the first repair
	LastMs int64  `json:"last_ms"` // log time of the last repair
}

// repairsForgottenMs is the time without repairs after which the count restarts: a healthy large
// disk may lose a sector a year.
const repairsForgottenMs = 90 * 24 * 3600 * 1000

// DiskRepaired adds to a disk's Repairs. The owner of a volume proposes it.
type DiskRepaired struct {
	Disk   raid.DiskID `json:"disk"`
	Gen    uint64      `json:"gen"`   // the disk's attach generation
	Known  uint64      `json:"known"` // Repairs.Blocks when proposed; makes retries idempotent
	Places uint64      `json:"places"`
	Blocks uint64      `json:"blocks"`
}

// CommandType returns the tag on the wire.
func (*DiskRepaired) CommandType() string { return "disk_repaired" }

func (*DiskRepaired) needs() Capability { return capRepairCounts }

func (c *DiskRepaired) apply(s *State, _ Header) Result {
	d, err := s.attached(c, c.Disk, c.Gen)
	switch {
	case err != nil:
		return Result{Err: err}
	case d.Repairs.Blocks != c.Known:
		return void("disk %d has %d repaired blocks, not %d: %w", d.ID, d.Repairs.Blocks, c.Known, ErrInvalid)
	}
	r := d.Repairs
	if r.Blocks == 0 || s.TimeMs-r.LastMs > repairsForgottenMs {
		r = Repairs{FromMs: s.TimeMs}
	}
	r.Places, r.Blocks, r.LastMs = r.Places+min(c.Places, maxRepairs), r.Blocks+min(c.Blocks, maxRepairs), s.TimeMs
	d.Repairs = r
	return Result{Disk: d.ID, Node: d.Node}
}

// maxRepairs limits what one command adds, so that sums cannot overflow.
const maxRepairs = 1 << 32

// DiskDismiss resets a disk's Repairs: an operator has inspected the disk and keeps using it.
type DiskDismiss struct {
	Disk raid.DiskID `json:"disk"`
	Gen  uint64      `json:"gen"` // the disk's attach generation
}

// CommandType returns the tag on the wire.
func (*DiskDismiss) CommandType() string { return "disk_dismiss" }

func (*DiskDismiss) needs() Capability { return capRepairCounts }

func (c *DiskDismiss) apply(s *State, _ Header) Result {
	d, err := s.attached(c, c.Disk, c.Gen)
	if err != nil {
		return Result{Err: err}
	}
	d.Repairs = Repairs{}
	return Result{Disk: d.ID, Node: d.Node}
}
