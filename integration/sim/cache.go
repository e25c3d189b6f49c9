package sim

import (
	"bytes"
	"slices"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
	"clade/store/raftlog"
)

// This file models drives that acknowledge a flush while the data is still in their cache.
// powercut.go decides which drives do so, and for how long.

// cacheMaxNs is the longest time whose writes a disk may lose, according to the manual.
const cacheMaxNs = 5 * second

// driveCache records a data disk's writes from some moment on. A power cut may lose any of them.
type driveCache struct {
	device   *disktest.Device
	identity store.Identity
	medium   *disktest.Device // the contents before the first of the writes
	writes   []cachedWrite
}

type cachedWrite struct {
	offset int64
	data   []byte
}

// record notes a write. c is nil while the drive honours flushes.
func (c *driveCache) record(p []byte, offset int64) {
	if c != nil {
		c.writes = append(c.writes, cachedWrite{offset, bytes.Clone(p)})
	}
}

// ignoreFlushes makes a disk keep all further writes in its cache.
func (d *hostDisk) ignoreFlushes() {
	d.gate.cache = &driveCache{device: d.dev, identity: d.identity(), medium: d.dev.Clone(d.h.w.rnd.Uint64())}
}

// lossPattern says which of the cached writes a power cut loses.
type lossPattern string

const (
	loseAll    lossPattern = "all writes"
	loseOlder  lossPattern = "the older writes"
	loseOne    lossPattern = "one write"
	loseWrites lossPattern = "random writes"
	losePages  lossPattern = "random pages"
	loseAreas  lossPattern = "the writes to some areas"
)

// loseCache drops cached writes of a disk whose power is off, and reports whether there were any.
func (d *hostDisk) loseCache(pattern lossPattern, r random) bool {
	w, c := d.h.w, d.gate.cache
	d.gate.cache = nil
	if c == nil || c.device != d.dev || c.identity != d.identity() { // formatting bypasses the cache
		return false
	}
	kept, total := c.survivors(pattern, r)
	if len(kept) == total {
		return false
	}
	for _, x := range kept {
		if _, err := c.medium.WriteAt(x.data, x.offset); err != nil {
			panic(err)
		}
	}
	if err := c.medium.Sync(); err != nil {
		panic(err)
	}
	w.note("disk %d loses %s of its cache: %d of %d", d.number, pattern, total-len(kept), total)
	w.count.hit("data disk loses " + string(pattern))
	d.unjournaled = c.keepsUnjournaledBlocks(kept)
	d.replace(c.medium)
	d.restored, d.lostWrites = true, true
	w.checks.forgetDisk(d)
	return true
}

// keepsUnjournaledBlocks reports whether the disk loses the end of its journal, but keeps a block
// that it has written in place. If no disk remembers that batch, nothing points to the block.
func (c *driveCache) keepsUnjournaledBlocks(kept []cachedWrite) bool {
	a, err := store.Areas(c.medium)
	if err != nil {
		return false
	}
	journalEnd := func(writes []cachedWrite) int64 {
		for _, x := range slices.Backward(writes) {
			if x.within(a.Journal) {
				return x.offset + int64(len(x.data))
			}
		}
		return 0
	}
	inPlace := func(x cachedWrite) bool { return x.within(a.Data) }
	return journalEnd(kept) != journalEnd(c.writes) && slices.ContainsFunc(kept, inPlace)
}

// survivors returns the writes that reach the medium, in their order, and how many there were.
func (c *driveCache) survivors(pattern lossPattern, r random) (kept []cachedWrite, total int) {
	writes := c.writes
	if pattern == losePages {
		writes = splitIntoPages(writes)
	}
	chosen, share := r.IntN(max(len(writes), 1)), pick(r, 0.05, 0.5, 0.9)
	lostAreas := c.chooseAreas(r)
	for i, x := range writes {
		lost := true
		switch pattern {
		case loseOlder:
			lost = i <= chosen
		case loseOne:
			lost = i == chosen
		case loseWrites, losePages:
			lost = r.chance(share)
		case loseAreas:
			lost = slices.ContainsFunc(lostAreas, x.within)
		}
		if !lost {
			kept = append(kept, x)
		}
	}
	return kept, len(writes)
}

// chooseAreas returns parts of the disk. Without data and checksum pages, a checkpoint survives
// blocks that are old, but look valid.
func (c *driveCache) chooseAreas(r random) []store.Area {
	a, err := store.Areas(c.medium)
	if err != nil {
		return nil
	}
	checkpoints := store.Area{Bytes: a.Journal.Offset}
	return pick(r, []store.Area{a.Data, a.Pages}, []store.Area{a.Data}, []store.Area{a.Pages},
		[]store.Area{a.Journal}, []store.Area{checkpoints})
}

func (x cachedWrite) within(a store.Area) bool {
	return x.offset >= a.Offset && x.offset < a.Offset+a.Bytes
}

func splitIntoPages(writes []cachedWrite) (pages []cachedWrite) {
	for _, x := range writes {
		for page := range slices.Chunk(x.data, raid.BlockBytes) {
			pages = append(pages, cachedWrite{x.offset, page})
			x.offset += raid.BlockBytes
		}
	}
	return pages
}

// systemCache holds earlier versions of a host's data directory, oldest first. A file system
// orders its writes, so a system disk goes back as a whole.
type systemCache struct {
	host     *host
	keepsNs  int64 // it loses no older writes
	versions []directoryVersion
	closed   bool
}

type directoryVersion struct {
	atNs  int64
	log   *raftlog.Memory
	state stateFile
}

// record adds a version every 50 ms, until the cache is closed.
func (c *systemCache) record() {
	if h := c.host; !c.closed {
		c.versions = append(c.versions, directoryVersion{h.w.sched.nowNs, h.log.Clone(), h.state})
		h.w.sched.after(50*ms, c.record)
	}
}

// lose returns a host without power to the oldest version that is acceptable, if there is one.
func (c *systemCache) lose(acceptable func(*raftlog.Memory) bool) {
	h := c.host
	i := slices.IndexFunc(c.versions, func(v directoryVersion) bool {
		return h.w.sched.nowNs-v.atNs <= c.keepsNs && acceptable(v.log)
	})
	if i < 0 {
		return
	}
	v := c.versions[i]
	lost := lastIndex(h.log) - min(lastIndex(v.log), lastIndex(h.log))
	h.w.note("node %d: system disk goes back to %.3f s, by %d entries", h.index+1, float64(v.atNs)/1e9, lost)
	if lost > 0 {
		h.w.count.hit(entriesLost)
	}
	h.log, h.state = v.log, v.state
}

const entriesLost = "system disk loses entries"

func lastIndex(log *raftlog.Memory) uint64 {
	index, _ := log.LastIndex() // it never fails in memory
	return index
}
