package disks

import (
	"sync/atomic"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/store"
)

// usage remembers how the space of an open disk is used. Counting that takes longer the larger the
// disk is, so the core leaves it to another goroutine, and an unchanged disk is not counted again.
type usage struct {
	latest   atomic.Pointer[usageCount]
	counting atomic.Bool

	allocatedMiB uint64 // what the cluster has placed on the disk
	looks        int    // since that changed: the disk may have yet to create or delete these shards
}

type usageCount struct {
	store.Usage
	version  store.UsageVersion
	hardDisk bool
}

// A disk is counted each second, eagerLooks times, after its allocation has changed. Then the
// interval grows with the work: by a second for each intervalStepMiB, up to intervalMax seconds.
const (
	eagerLooks      = 10
	intervalMax     = 60
	intervalStepMiB = 16 << 10
)

// count runs in a goroutine that holds the disk.
func (u *usage) count(d *store.Disk) {
	c := &usageCount{d.Usage(), d.UsageVersion(), d.HardDisk()}
	c.Pieces = c.Pieces[:min(len(c.Pieces), wire.PiecesMax)]
	u.latest.Store(c)
}

// due reports whether the interval has passed. It is called once a second.
func (u *usage) due(allocatedMiB uint64) bool {
	if allocatedMiB != u.allocatedMiB {
		u.allocatedMiB = allocatedMiB
		u.looks = 0
	}
	u.looks++
	return u.looks <= eagerLooks || u.looks%int(min(1+allocatedMiB/intervalStepMiB, intervalMax)) == 0
}

// refresh returns a disk's usage as last counted, or nil if the disk is not open. In the background
// it counts again if that is due, and tells the disk about a new class.
func (m *Manager) refresh(x *local, s *membership.State, row *membership.Disk) *store.Usage {
	if x.State != diskpolicy.Open {
		return nil
	}
	u := x.use.usage
	w := x.runner
	hardDisk := m.isHardDisk(row)
	latest := u.latest.Load()
	outdated := u.due(s.UsedMiB(row.ID)) && !w.UsageIs(latest.version)
	if (outdated || hardDisk != latest.hardDisk) && u.counting.CompareAndSwap(false, true) {
		m.wg.Go(func() {
			defer u.counting.Store(false)
			w.Use(func(d *store.Disk) {
				d.SetHardDisk(hardDisk)
				u.count(d)
			})
		})
	}
	return &latest.Usage
}

// isHardDisk reports whether a disk seeks.
func (m *Manager) isHardDisk(row *membership.Disk) bool { return m.opt.HardDisks || row.IsHardDisk() }
