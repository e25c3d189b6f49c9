package mapped

import (
	"bytes"
	"container/list"
	"maps"
	"slices"

	"clade/cluster/core/wire"
	"clade/raid"
)

// Many clones read the same blocks of one template. So a node keeps the blocks that it has fetched
// for all its clones, and sends only one of several equal fetches.

// originID names the contents of a snapshot. Only a rewind or a salvage, of its volume or of one
// that it inherits from, can change them.
type originID struct {
	snapshot [16]byte
	parent   raid.VolumeID
	rewinds  uint64 // of all those volumes
}

// originCache holds the replies to the fetches of hosts. It evicts the oldest reply that has not
// been used since its last turn. A full cache admits only replies that were wanted twice: blocks
// that are read once would displace others, and cost a copy and an index entry each.
type originCache struct {
	limit, bytes int
	blocks       map[originBlock]*cachedReply
	replies      list.List // of *cachedReply, from the next to be evicted

	rejected      map[originBlock]bool // the first blocks of recent replies that were not admitted
	rejectedBytes int                  // the cost of those replies

	flights  map[originRange]*flight
	tidiedNs int64
}

type originBlock struct {
	originID
	block uint64
}

type originRange struct {
	originID
	from, to uint64
}

type cachedReply struct {
	originRange
	data []byte // immutable; empty: zeros
	used bool
}

// flight is a fetch that has been sent.
type flight struct {
	epoch   raid.Epoch // of the parent
	sender  raid.VolumeID
	sentNs  int64
	waiting []raid.VolumeID // other clones that get its reply
}

const (
	// indexBytes and replyBytes are the most that a block and a reply cost besides their data.
	indexBytes, replyBytes = 160, 256
	// joinNs is how long a fetch serves other clones too. It ends before a clone repeats a fetch.
	joinNs = 200 * ms
	// flightNs is how long a reply is awaited for the cache.
	flightNs = 2 * second
)

func (r *cachedReply) cost() int { return replyBytes + len(r.data) + int(r.to-r.from)*indexBytes }

// usedBytes returns the memory of the cache.
func (c *originCache) usedBytes() int { return c.bytes + len(c.rejected)*indexBytes }

// admits reports whether a reply is worth caching. It remembers about as many other replies as the
// cache could hold.
func (c *originCache) admits(r *cachedReply, shared bool) bool {
	first := originBlock{r.originID, r.from}
	if shared || c.rejected[first] || c.usedBytes()+r.cost() <= c.limit {
		return true
	}
	if c.rejectedBytes += r.cost(); c.rejectedBytes > c.limit {
		clear(c.rejected)
		c.rejectedBytes = r.cost()
	}
	c.rejected[first] = true
	return false
}

// SetOriginCacheBytes sets the memory for the blocks that clones inherit.
func (n *Node) SetOriginCacheBytes(bytes int) {
	n.origins.limit = bytes
	n.origins.evict()
}

// block returns a cached block, or nil. Only the use by a host keeps it in the cache.
func (c *originCache) block(id originID, block uint64, background bool) []byte {
	r := c.blocks[originBlock{id, block}]
	if r == nil {
		return nil
	}
	r.used = r.used || !background
	if len(r.data) == 0 {
		return zeroPiece[:raid.BlockBytes]
	}
	return r.data[(block-r.from)*raid.BlockBytes:][:raid.BlockBytes]
}

// join reports whether an equal fetch has just been sent, whose reply the clone will get too.
// Otherwise the caller sends this one.
func (c *originCache) join(nowNs int64, id originID, f *wire.Fetch) bool {
	if nowNs-c.tidiedNs >= flightNs {
		c.tidiedNs = nowNs
		maps.DeleteFunc(c.flights, func(_ originRange, x *flight) bool { return nowNs-x.sentNs >= flightNs })
	}
	key := originRange{id, f.From, f.To}
	x := c.flights[key]
	if x == nil || x.epoch != f.Epoch {
		c.flights[key] = &flight{epoch: f.Epoch, sender: f.Clone, sentNs: nowNs}
		return false
	}
	if x.sender == f.Clone || nowNs-x.sentNs >= joinNs { // the first one may be lost
		x.sender, x.sentNs = f.Clone, nowNs
		return false
	}
	if !slices.Contains(x.waiting, f.Clone) {
		x.waiting = append(x.waiting, f.Clone)
	}
	return true
}

// arrive caches the reply to a fetch that join has seen, and returns the clones that joined it.
func (c *originCache) arrive(id originID, r *wire.Fetched) (waiting []raid.VolumeID) {
	key := originRange{id, r.From, r.To}
	x := c.flights[key]
	if x == nil || x.epoch != r.Epoch { // it may be from before a rewind
		return nil
	}
	delete(c.flights, key)
	complete := len(r.Data) == 0 || uint64(len(r.Data)) == (r.To-r.From)*raid.BlockBytes
	cached := &cachedReply{originRange: key, data: r.Data}
	if r.Outcome == wire.FetchOK && complete && c.limit > 0 && c.admits(cached, len(x.waiting) > 0) {
		cached.data = bytes.Clone(r.Data) // r.Data may pin a larger buffer
		for block := r.From; block < r.To; block++ {
			c.blocks[originBlock{id, block}] = cached
		}
		c.bytes += cached.cost()
		c.replies.PushBack(cached)
	}
	c.evict()
	return x.waiting
}

func (c *originCache) evict() {
	for c.usedBytes() > c.limit {
		oldest := c.replies.Front()
		if oldest == nil {
			c.rejected, c.rejectedBytes = map[originBlock]bool{}, 0
			return
		}
		r, _ := oldest.Value.(*cachedReply)
		if r.used {
			r.used = false
			c.replies.MoveToBack(oldest)
			continue
		}
		c.replies.Remove(oldest)
		c.bytes -= r.cost()
		for block := r.from; block < r.to; block++ {
			if key := (originBlock{r.originID, block}); c.blocks[key] == r { // a later reply may overlap it
				delete(c.blocks, key)
			}
		}
	}
}
