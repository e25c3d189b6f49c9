package diskpolicy

import (
	"cmp"
	"math"
	"slices"
)

// Every disk holds a backup (a "copy") of the cluster metadata, at most a second old, so that
// `clade recover` can restore the cluster from the disks alone. Backups are written in the
// background. Only answers about config strings, masks and reservations wait for them, and the
// first use of a new volume.
const (
	copyEveryNs = second / 2
	// backupTimeShare bounds the share of time spent on backups of a very large state:
	// 1/backupTimeShare.
	backupTimeShare = 10
	// backupDelayNs is how long a backup for which an answer waits may be delayed, so that many
	// such answers do not keep the disks busy.
	backupDelayNs = second / 10
)

// Copies decides which disk writes a metadata backup, and when. D identifies an open disk.
type Copies[D comparable] struct {
	disks   []Copied[D]
	tookNs  int64  // how long the last backup took
	beganNs int64  // when it was made
	wanted  uint64 // an answer waits for backups up to this index
	rushed  bool   // an answer waits for a backup that has yet to begin
}

// Copied is the backup on one disk.
type Copied[D comparable] struct {
	Disk  D
	Index uint64 // of the newest one that it has, or had no space for
	Small bool   // it has no space for one
	Err   error  // why it did not take the last one

	keepOld bool // it must keep an old copy
	busy    bool // it is writing one
	gone    bool // it is not in use any more
}

// Rush requests backups immediately: an answer waits for them.
func (c *Copies[D]) Rush() { c.rushed = true }

// WaitNs returns how long to wait before the next call of Look.
func (c *Copies[D]) WaitNs(now int64) int64 {
	if c.rushed {
		return max(0, min(2*c.tookNs, backupDelayNs)-(now-c.beganNs))
	}
	return max(copyEveryNs, backupTimeShare*c.tookNs)
}

func (c *Copies[D]) of(d D) *Copied[D] {
	i := slices.IndexFunc(c.disks, func(x Copied[D]) bool { return x.Disk == d })
	if i < 0 {
		i, c.disks = len(c.disks), append(c.disks, Copied[D]{Disk: d})
	}
	return &c.disks[i]
}

// Skip says that the entries after lastChange, up to applied, need no backup. A backup that has all
// earlier entries then counts as one up to applied.
func (c *Copies[D]) Skip(lastChange, applied uint64) {
	for i := range c.disks {
		if x := &c.disks[i]; x.Index >= lastChange {
			x.Index = max(x.Index, applied)
		}
	}
}

// Look takes the disks in use and the applied index. It returns the disks that lack the newest
// state and are not writing a backup. alone reports whether a disk's old backup is the only record
// of where some volumes are stored on it, and must be kept.
func (c *Copies[D]) Look(applied uint64, disks []D, alone func(D) bool) (behind []D) {
	if c.rushed {
		c.rushed, c.wanted = false, applied
	}
	for i := range c.disks {
		c.disks[i].gone = true
	}
	for _, d := range disks {
		x := c.of(d)
		x.gone, x.keepOld = false, alone(d)
		if !x.keepOld && !x.busy && x.Index < applied {
			behind = append(behind, d)
		}
	}
	c.disks = slices.DeleteFunc(c.disks, func(x Copied[D]) bool { return x.gone && !x.busy })
	return behind
}

// Begin notes that these disks write a copy now.
func (c *Copies[D]) Begin(now int64, disks []D) {
	c.beganNs = now
	for _, d := range disks {
		c.of(d).busy = true
	}
}

// Busy returns how many disks write a copy.
func (c *Copies[D]) Busy() (n int) {
	for i := range c.disks {
		if c.disks[i].busy {
			n++
		}
	}
	return n
}

// End takes the outcome of a disk's copy of the state up to an index.
func (c *Copies[D]) End(now int64, d D, index uint64, small bool, err error) {
	x := c.of(d)
	c.tookNs = now - c.beganNs
	c.rushed = c.rushed || index < c.wanted
	x.busy, x.Err = false, err
	if err == nil {
		x.Index, x.Small = index, small
	}
}

// Left notes that a disk was taken out of use while it wrote its copy.
func (c *Copies[D]) Left(d D) {
	x := c.of(d)
	x.busy, x.gone = false, true
}

// Indices returns for each disk in use the index of its backup, in ascending order; 0: it has none
// that counts.
func (c *Copies[D]) Indices() []uint64 {
	out := make([]uint64, 0, len(c.disks))
	for _, x := range c.disks {
		switch {
		case x.gone:
		case x.keepOld, x.Small:
			out = append(out, 0)
		default:
			out = append(out, max(x.Index, 1))
		}
	}
	slices.Sort(out)
	return out
}

// Durable returns the index up to which all capable disks have a backup; 0: there is none.
func (c *Copies[D]) Durable() uint64 {
	least := uint64(math.MaxUint64)
	for _, x := range c.disks {
		if !x.gone && !x.keepOld && !x.Small {
			least = min(least, x.Index)
		}
	}
	if least == math.MaxUint64 {
		return 0
	}
	return least
}

// Troubled returns the disks in use that have no space for a backup, or fail to write one.
func (c *Copies[D]) Troubled(order func(a, b D) int) (out []Copied[D]) {
	for _, x := range c.disks {
		if !x.gone && !x.keepOld && (x.Small || x.Err != nil) {
			out = append(out, x)
		}
	}
	slices.SortFunc(out, func(a, b Copied[D]) int { return cmp.Compare(order(a.Disk, b.Disk), 0) })
	return out
}
