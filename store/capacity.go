package store

import (
	"fmt"

	"clade/raid"
	"clade/store/device"
)

// CapacityMiB returns how many MiB of shards a formatted device has room for.
func CapacityMiB(dev device.Device) (uint64, error) {
	all, err := readSupers(dev)
	if err != nil {
		return 0, fmt.Errorf("store: %w", err)
	}
	return all[0].regions, nil
}

// CapacityOf returns what CapacityMiB will be once Format has made a device a disk.
func CapacityOf(dev device.Device) (uint64, error) {
	s, err := plan(dev.Size(), 0)
	if err != nil {
		return 0, err
	}
	return s.regions, nil
}

// Usage says how the room of an open disk is used.
type Usage struct {
	Pieces     []uint64 // see Disk.Pieces
	WrittenMiB uint64   // of its shards, what has ever been written
	Twice      string   // why long writes are written twice: to the journal, then in place; empty: they are not

	FormattedBytes uint64 // the size of the device when it was formatted

	ByVolume map[raid.VolumeID]raid.ShardUsage
}

// UsageVersion identifies a state of the disk: Usage is unchanged while it is.
type UsageVersion struct {
	groups, applied, checkpoints uint64
	filled, jobs                 int
	idle                         bool
}

// UsageVersion returns the present version, at a cost that does not depend on the disk's size.
func (d *Disk) UsageVersion() UsageVersion {
	return UsageVersion{d.jrn.formed, d.stats.Applied, d.saved.made, d.saved.filled, len(d.space.jobs), d.jrn.idle()}
}

// Usage looks at all shards of the disk.
func (d *Disk) Usage() Usage {
	u := Usage{Pieces: d.Pieces(), Twice: d.saved.twice(), ByVolume: map[raid.VolumeID]raid.ShardUsage{}}
	u.FormattedBytes = d.super.deviceBytes
	for _, v := range d.space.vols.all {
		var runs []run
		for i := range v.shards {
			runs = v.shards[i].runs(runs)
		}
		var sum raid.ShardUsage
		for _, r := range runs {
			sum.MiB += r.n
			sum.WrittenMiB += r.n - d.pages.blank.count(r)
		}
		u.ByVolume[v.id] = sum
		u.WrittenMiB += sum.WrittenMiB
	}
	return u
}

// twice returns why long writes do not gain from format 4.
func (c *checkpoints) twice() string {
	free, pieces := uint64(0), 0
	for _, r := range c.space.unused() {
		free += r.n
	}
	for _, v := range c.vols.all {
		for i := range v.shards {
			pieces = max(pieces, len(v.shards[i].pieces))
		}
	}
	switch {
	case device.InMemory(c.dev):
		return "the disk is in memory"
	case c.vols.hardDisk:
		return "" // writing twice is faster there
	case c.super.version < formatLong && c.pages.blank == nil && c.space.stateBytes(0, 0)+chunkSetBytes(c.super.regions) > c.super.imageBytes:
		return "its checkpoint area is full: delete a volume"
	case c.super.version < formatLong:
		return "it keeps the format of an earlier release until `clade upgrade finish`"
	case free == 0:
		return "it is full"
	case free*raid.RegionBytes < c.super.journalBytes/8: // a chunk is taken once in two checkpoints, which are a quarter of the journal apart
		return "it is nearly full"
	case c.long.pieces < 2 && c.made > 2, pieces+2 > piecesMax:
		return "its volumes are too fragmented"
	}
	return ""
}

// Pieces returns the free runs of neighbouring regions, in the order in which they are used: each new shard needs one that is large enough. nil: a
// shard fits wherever there is room for it in all.
func (d *Disk) Pieces() (mib []uint64) {
	if d.super.version >= formatBlank {
		return nil
	}
	for _, r := range d.space.freeRuns() {
		mib = append(mib, r.n)
	}
	return mib
}
