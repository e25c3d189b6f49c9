package diskpolicy

import (
	"cmp"
	"math"
	"slices"
)

// Every disk has a copy of the cluster's control state, at most a second old, so that `clade recover` can found the cluster anew from the
// disks alone. Copies are written in the background. Only answers about config strings, masks and reservations wait for them, and the first
// use of a new volume.
const (
	copyEveryNs = second / 2
	// copyShare bounds the share of time spent on copies of a very large state: 1/copyShare.
	copyShare = 10
	// copyRestNs is how long a copy for which an answer waits may be put off, so that many such answers do not keep the disks busy.
	copyRestNs = second / 10
)

// Copies decides which disk writes a copy of the control state, and when. D is what has a disk open.
type Copies[D comparable] struct {
	disks   []Copied[D]
	tookNs  int64  // what the last copy has cost
	beganNs int64  // when it was made
	wanted  uint64 // an answer waits for copies up to this index
	rushed  bool   // an answer waits for a copy that is to be begun
}

// Copied is the copy on one disk.
type Copied[D comparable] struct {
	Disk  D
	Index uint64 // of the newest one that it has, or had no room for
	Small bool   // it has no room for one
	Err   error  // why it did not take the last one

	alone bool // it must keep an old copy
	busy  bool // it is writing one
	gone  bool // it is not in use any more
}

// Rush has copies written at once: an answer waits for them.
func (c *Copies[D]) Rush() { c.rushed = true }

// WaitNs returns how long to wait before the next call of Look.
func (c *Copies[D]) WaitNs(now int64) int64 {
	if c.rushed {
		return max(0, min(2*c.tookNs, copyRestNs)-(now-c.beganNs))
	}
	return max(copyEveryNs, copyShare*c.tookNs)
}

func (c *Copies[D]) of(d D) *Copied[D] {
	i := slices.IndexFunc(c.disks, func(x Copied[D]) bool { return x.Disk == d })
	if i < 0 {
		i, c.disks = len(c.disks), append(c.disks, Copied[D]{Disk: d})
	}
	return &c.disks[i]
}

// Look takes the disks in use, and up to where the control state is applied. It returns those that lack the newest state and write no copy
// now. alone says that the old copy of a disk is the only one that knows how some volumes lie on it, so it must stay.
func (c *Copies[D]) Look(applied uint64, disks []D, alone func(D) bool) (behind []D) {
	if c.rushed {
		c.rushed, c.wanted = false, applied
	}
	for i := range c.disks {
		c.disks[i].gone = true
	}
	for _, d := range disks {
		x := c.of(d)
		if x.gone, x.alone = false, alone(d); !x.alone && !x.busy && x.Index < applied {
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
	if x.busy, x.Err = false, err; err == nil {
		x.Index, x.Small = index, small
	}
}

// Left notes that a disk was taken out of use while it wrote its copy.
func (c *Copies[D]) Left(d D) {
	x := c.of(d)
	x.busy, x.gone = false, true
}

// Indices returns for each disk in use up to where its copy goes, in ascending order; 0: it has none that counts.
func (c *Copies[D]) Indices() []uint64 {
	out := make([]uint64, 0, len(c.disks))
	for _, x := range c.disks {
		switch {
		case x.gone:
		case x.alone, x.Small:
			out = append(out, 0)
		default:
			out = append(out, max(x.Index, 1))
		}
	}
	slices.Sort(out)
	return out
}

// Durable returns up to where all disks that can have a copy do; 0: there is none.
func (c *Copies[D]) Durable() uint64 {
	least := uint64(math.MaxUint64)
	for _, x := range c.disks {
		if !x.gone && !x.alone && !x.Small {
			least = min(least, x.Index)
		}
	}
	if least == math.MaxUint64 {
		return 0
	}
	return least
}

// Troubled returns the disks in use that have no room for a copy, or do not take one.
func (c *Copies[D]) Troubled(order func(a, b D) int) (out []Copied[D]) {
	for _, x := range c.disks {
		if !x.gone && !x.alone && (x.Small || x.Err != nil) {
			out = append(out, x)
		}
	}
	slices.SortFunc(out, func(a, b Copied[D]) int { return cmp.Compare(order(a.Disk, b.Disk), 0) })
	return out
}
