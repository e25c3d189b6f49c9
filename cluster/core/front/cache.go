package front

import (
	"clade/raid"
	"clade/raid/blockmap"
)

// The volumes that a node owns share its cache. Those that are in use get most of it, so that idle
// volumes do not slow a busy one down. Clones pool half of their shares for the blocks that they
// inherit.

const (
	cacheUseNs   = 10 * second // a volume counts as in use for this long after a read or write
	reshareNs    = 250 * ms    // the least time between two divisions that reads and writes cause
	idleFraction = 4           // while others are in use, an idle volume keeps 1/4 of an equal share
)

// cacheShares says when the cache has to be divided again.
type cacheShares struct {
	stale    bool // at the beginning of the next turn, however many volumes have come or gone by then
	sharedNs int64
	users    int // volumes that were in use then
}

// SetCacheBytes changes Config.CacheBytes.
func (fr *Front) SetCacheBytes(n int) {
	if n != fr.cfg.CacheBytes {
		fr.cfg.CacheBytes, fr.cache.stale = n, true
	}
}

// use notes a read or write. Shares change only then: nobody needs the share of a volume that has
// become idle until another one is used.
func (c *cacheShares) use(nowNs int64, v *Volume) {
	if v.shown.of != nil {
		v = v.shown.of
	}
	v.heard.usedNs = nowNs
	ageNs := nowNs - c.sharedNs
	needsShare := !v.heard.cached && ageNs >= reshareNs
	sharesExpired := c.users > 1 && ageNs >= cacheUseNs
	c.stale = c.stale || needsShare || sharesExpired
}

// divide gives each owned volume its share.
func (c *cacheShares) divide(fr *Front) {
	var owned []*Volume
	users := 0
	for _, v := range fr.vols {
		if v.Owner == nil || v.shown.of != nil {
			continue
		}
		owned = append(owned, v)
		v.heard.cached = v.heard.usedNs != 0 && fr.now-v.heard.usedNs < cacheUseNs
		if v.heard.cached {
			users++
		}
	}
	*c = cacheShares{sharedNs: fr.now, users: users}
	idle := fr.cfg.CacheBytes / max(len(owned), 1)
	if users > 0 {
		idle /= idleFraction
	}
	inherited := 0
	for _, v := range owned {
		bytes := idle
		if v.heard.cached {
			bytes = (fr.cfg.CacheBytes - idle*(len(owned)-users)) / users
		}
		if most := fr.cfg.CacheVolumeBytes; most > 0 {
			bytes = min(bytes, most)
		}
		if v.Conf.Origin.Pins() {
			inherited, bytes = inherited+bytes/2, bytes-bytes/2
		}
		v.setCache(bytes)
	}
	fr.Mapped.SetOriginCacheBytes(inherited)
}

// setCache gives a volume its share. A block map takes what it can use of that, a quarter at most.
func (v *Volume) setCache(bytes int) {
	maps := 0
	if v.Map != nil {
		maps = int(min(uint64(bytes/4), blockmap.CacheBytesFor(v.Conf.SizeBytes())))
		v.Map.Blocks.SetCacheBlocks(maps / raid.BlockBytes)
	}
	v.Owner.SetCacheBytes(bytes - maps)
	sleeps := !v.scheduled.ready && !v.scheduled.queued
	if (sleeps && v.idleUntilNs() == 0) || (v.scheduled.waits && v.waitsUntilNs() == 0) { // it has blocks to evict
		v.WakeSoon()
	}
}
