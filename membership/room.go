package membership

import (
	"cmp"
	"slices"

	"clade/raid"
)

// clusterRoom holds the disks by failure domain: a heap of domains, each a heap of its disks, with the most free room on top. 100 TiB are 100,000
// extents over up to thousands of disks, placed while the node waits: sorting for each extent would take seconds.
type clusterRoom struct {
	domains []domainRoom
	each    uint64 // MiB of a shard; 0: domains are ranked by their emptiest disk

	most  int // shards that pick gives a machine; 0: any number
	taken int // domains that pick has moved to the end of the heap
}

type domainRoom struct {
	disks []*diskRoom
	fits  uint64 // shards
}

func newRoom(disks []*diskRoom, domain FailureDomain, each uint64) *clusterRoom {
	slices.SortFunc(disks, func(a, b *diskRoom) int { return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.disk, b.disk)) })
	c := &clusterRoom{each: each}
	last := raid.NodeID(0)
	for _, d := range disks {
		if len(c.domains) == 0 || domain == DomainDisk || d.node != last {
			c.domains = append(c.domains, domainRoom{})
		}
		last = d.node
		x := &c.domains[len(c.domains)-1]
		x.disks = append(x.disks, d)
		x.fits += c.fit(d)
	}
	for i := range c.domains {
		slices.SortFunc(c.domains[i].disks, byRoom) // a sorted slice is a heap
	}
	slices.SortFunc(c.domains, byFit)
	return c
}

// fit returns how many shards fit on a disk.
func (c *clusterRoom) fit(d *diskRoom) uint64 {
	if c.each == 0 {
		return 0
	}
	return d.freeMiB / c.each
}

// byRoom orders by room, most first; the disk's id makes it a total order.
func byRoom(a, b *diskRoom) int {
	if a.freeMiB != b.freeMiB {
		return cmp.Compare(b.freeMiB, a.freeMiB)
	}
	return cmp.Compare(a.disk, b.disk)
}

func byFit(a, b domainRoom) int {
	if a.fits != b.fits {
		return cmp.Compare(b.fits, a.fits)
	}
	return byRoom(a.disks[0], b.disks[0])
}

// pick fills out with the disk with the most room from each of len(out) domains. It moves the domains that it has looked at to the end of the heap;
// take puts them back. It fails if the machines are too few.
func (c *clusterRoom) pick(out []*diskRoom) bool {
	h, found := c.domains, 0
	for c.taken = 0; found < len(out) && c.taken < len(h); c.taken++ {
		n := len(h) - 1 - c.taken
		if d := h[0].disks[0]; c.most == 0 || beside(out[:found], d) < c.most {
			out[found] = d
			found++
		}
		h[0], h[n] = h[n], h[0]
		siftDown(h[:n], domainBefore)
	}
	return found == len(out)
}

// beside counts those of some disks that are in the machine of d.
func beside(disks []*diskRoom, d *diskRoom) (n int) {
	for _, x := range disks {
		n += boolRank(x.machine == d.machine)
	}
	return n
}

// take allocates room on the disks that pick has just returned.
func (c *clusterRoom) take(picked []*diskRoom, mib uint64) {
	h := c.domains
	for n := len(h) - c.taken; n < len(h); n++ {
		if last := len(picked) - 1; last >= 0 && picked[last] == h[n].disks[0] {
			h[n].fits -= c.fit(picked[last])
			picked[last].freeMiB -= mib
			h[n].fits += c.fit(picked[last])
			siftDown(h[n].disks, diskBefore)
			picked = picked[:last]
		}
		siftUp(h[:n+1], domainBefore)
	}
}

func diskBefore(a, b *diskRoom) bool    { return byRoom(a, b) < 0 }
func domainBefore(a, b domainRoom) bool { return byFit(a, b) < 0 }

// siftDown restores a heap whose first element may be too far up.
func siftDown[T any](h []T, before func(a, b T) bool) {
	for i := 0; ; {
		child := 2*i + 1
		if child >= len(h) {
			return
		}
		if child+1 < len(h) && before(h[child+1], h[child]) {
			child++
		}
		if !before(h[child], h[i]) {
			return
		}
		h[i], h[child] = h[child], h[i]
		i = child
	}
}

// siftUp restores a heap whose last element may be too far down.
func siftUp[T any](h []T, before func(a, b T) bool) {
	for i := len(h) - 1; i > 0; {
		parent := (i - 1) / 2
		if !before(h[i], h[parent]) {
			return
		}
		h[i], h[parent] = h[parent], h[i]
		i = parent
	}
}
