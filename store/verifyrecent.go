package store

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"clade/raid"
	"clade/store/device"
)

// Before its replay, Open verifies what was written in the last seconds before the checkpoint
// (recentwrites.go). It restores lost pages, and marks lost blocks as bad. The replay clears the
// marks of the blocks that it writes. The others are reported to the owner, which rebuilds them.

const (
	// hardDiskChecksMax limits the regions whose blocks a hard disk verifies, because each costs a
	// seek. Bad blocks in further regions are found by their checksums, when they are next read.
	hardDiskChecksMax = 256
	checksAhead       = 64      // regions that are prefetched
	badRunsMax        = 1 << 16 // in one reply
)

// recentRegion is a region whose page was written shortly before the checkpoint.
type recentRegion struct {
	id      pageID
	chunk   uint64
	changes []pageChange
}

// recentRegions returns the listed regions that the checkpoint knows, in the order of their chunks.
func (c *checksums) recentRegions() (out []recentRegion) {
	changes := c.recent.byChunk()
	chunks := slices.Sorted(maps.Keys(changes))
	if len(chunks) == 0 {
		return nil
	}
	for _, v := range c.vols.all {
		for i := range v.shards {
			s := &v.shards[i]
			for region := uint32(0); region < s.Regions; {
				first, n := s.from(region)
				from, _ := slices.BinarySearch(chunks, first)
				to, _ := slices.BinarySearch(chunks, first+uint64(n))
				for _, chunk := range chunks[from:to] {
					id := pageID{v.id, s.Extent, s.Gen, region + uint32(chunk-first)}
					out = append(out, recentRegion{id, chunk, changes[chunk]})
				}
				region += n
			}
		}
	}
	out = slices.DeleteFunc(out, func(r recentRegion) bool { return c.blank.has(r.chunk) })
	slices.SortFunc(out, func(a, b recentRegion) int { return cmp.Compare(a.chunk, b.chunk) })
	return out
}

// verifyRecent verifies the pages and blocks of all listed regions.
func (c *checksums) verifyRecent() {
	regions := c.recentRegions()
	copies := make([]byte, 2*pageBytes)
	for i, r := range regions {
		if ahead := i + checksAhead; ahead < len(regions) && !c.vols.hardDisk {
			c.prefetchRecent(regions[ahead])
		}
		if device.ReadFull(c.dev, copies, c.super.pageOffset(r.chunk, 0)) != nil {
			continue
		}
		p := decodePages(copies, r.chunk, r.id, c.super.seq+1)
		var check blockBits
		if !c.vols.hardDisk || i < hardDiskChecksMax {
			check = r.blocksWhere(pageChange.dataIsRecent)
		}
		unrecorded := c.restorePage(p, r)
		if !p.bad {
			c.verifyBlocks(p, r, check, unrecorded)
			c.adopt(p, c.written) // the replay may need it
		}
	}
}

func (c *checksums) prefetchRecent(r recentRegion) {
	device.Prefetch(c.dev, c.super.pageOffset(r.chunk, 0), 2*pageBytes)
	blocks := r.blocksWhere(pageChange.dataIsRecent)
	for first, count := range blocks.spans {
		device.Prefetch(c.dev, c.super.blockOffset(r.chunk, first), int64(count)*raid.BlockBytes)
	}
}

func (c pageChange) dataIsRecent() bool { return c.flags&pageDataRecent != 0 }

// blocksWhere returns the blocks that some of a region's changes have written.
func (r *recentRegion) blocksWhere(counts func(pageChange) bool) (blocks blockBits) {
	for _, change := range r.changes {
		for i := 0; i < len(change.blocks) && counts(change); i++ {
			blocks.add(change.blocks[i].block)
		}
	}
	return blocks
}

// restorePage brings a page up to date if the drive has lost its newest versions. An outdated page
// would vouch for outdated blocks, or call written blocks zeros. restorePage returns the blocks
// whose checksums the page still lacks.
func (c *checksums) restorePage(p *page, r recentRegion) (unrecorded blockBits) {
	oldest, newest := r.changes[0], r.changes[len(r.changes)-1]
	switch {
	case !p.bad && p.version >= newest.version:
		return unrecorded
	case oldest.flags&pageFromScratch != 0 && p.version < oldest.version:
		*p = page{id: r.id, chunk: r.chunk, remade: true, fromScratch: true}
	case p.version == 0:
		return unrecorded // no copy is valid
	}
	unrecorded = r.blocksWhere(func(change pageChange) bool { return change.version > p.version })
	if !p.fromScratch && p.version+1 < oldest.version { // the list does not reach back to this copy
		c.distrust(p)
	}
	p.bad, p.version, p.rseq = false, max(p.version, newest.version+1), max(p.rseq, newest.rseq)
	c.put(p)
	c.touch(p)
	return unrecorded
}

// verifyBlocks compares the blocks in check and unrecorded with their fingerprints, and gives the
// page the checksums that it lacks.
func (c *checksums) verifyBlocks(p *page, r recentRegion, check, unrecorded blockBits) {
	var want [raid.BlocksPerRegion]uint32
	for _, change := range r.changes {
		for _, b := range change.blocks {
			want[b.block] = b.fingerprint
		}
	}
	for i := range check {
		check[i] |= unrecorded[i]
	}
	for first, count := range check.spans {
		b := make([]byte, count*raid.BlockBytes)
		var unread []bool
		if device.ReadFull(c.dev, b, c.super.blockOffset(r.chunk, first)) != nil {
			b, unread = c.super.readBlocks(c.dev, r.chunk, first, int(count))
		}
		for i := range count {
			block, data := first+i, b[i*raid.BlockBytes:][:raid.BlockBytes]
			wasRead := unread == nil || !unread[i] // a read error is no lost write
			if unrecorded.has(block) || (wasRead && check.has(block)) {
				c.verifyBlock(p, blockPrint{block, want[block]}, data, unrecorded.has(block))
			}
		}
	}
}

func (c *checksums) verifyBlock(p *page, want blockPrint, data []byte, unrecorded bool) {
	sum := raid.ChecksumOf(data)
	switch want.fingerprint {
	case fingerprint(data, sum):
		c.clearBad(p.id, want.block)
	case fingerprint(data, ^sum): // its loss was known when it was written
		sum = ^sum
	default:
		c.markBad(p.id, want.block)
		unrecorded = unrecorded || p.crc[want.block] == sum
		sum = ^sum
	}
	if !unrecorded {
		return
	}
	p.set(want.block, sum)
	p.changed = append(p.changed, want)
	if !p.dirty {
		c.put(p)
		c.touch(p)
	}
}

// resyncing reports whether a resync may have been writing the volume's blocks on disk d. Any power
// cut may tear those, so they prove nothing about the drive.
func (v *volume) resyncing(d raid.DiskID) bool {
	return v.held.unfinished() || (v.inSyncList != nil && !v.inSyncList.In.Has(d))
}

func (j *journal) noteMismatch(run []raid.Block) {
	if j.recovery.mismatched == nil {
		j.recovery.mismatched = map[*raid.Block]bool{}
	}
	j.recovery.mismatched[&run[0]] = true
}

// dropMismatched marks a long write as lost if its hash does not match, and nothing explains that.
// The drive has then kept older blocks with the same checksums.
func (j *journal) dropMismatched(v *volume) {
	if len(j.recovery.mismatched) == 0 || v.resyncing(j.super.Disk) {
		return
	}
	for _, r := range v.log {
		for _, run := range r.long {
			explained := !j.recovery.mismatched[&r.Blocks[run.from]]
			for i := run.from; i < run.from+run.n && !explained; i++ {
				explained = v.mayDiffer(image{r, int(i)})
			}
			for i := run.from; i < run.from+run.n && !explained; i++ {
				r.Blocks[i].No |= raid.LostBlock
			}
		}
	}
}

// mayDiffer reports whether a block of a long write is known to be bad, or was overwritten since.
func (v *volume) mayDiffer(im image) bool {
	b := &im.rec.Blocks[im.at]
	differs := b.Lost() || !im.alive()
	v.overlay.each(idOf(b), func(later image) {
		differs = differs || (later.rec.Seq > im.rec.Seq && bytes.Equal(later.rec.Blocks[later.at].Data, b.Data))
	})
	return differs
}

// noteLostLongWrites finds the blocks that the replay could not read from their place outside the
// journal, and that no later record replaces.
func (c *checksums) noteLostLongWrites(v *volume) {
	for _, r := range v.log {
		for _, run := range r.long {
			for i := int(run.from); i < int(run.from+run.n); i++ {
				id := idOf(&r.Blocks[i])
				if r.Blocks[i].Lost() && (image{r, i}).alive() && isLost(v.newest(id, noSeq)) {
					c.markBad(id.page(v.id), id.no%raid.BlocksPerRegion)
				}
			}
		}
	}
}

// settleBad completes a volume's bad blocks after the replay.
func (c *checksums) settleBad(v *volume) {
	c.noteLostLongWrites(v) // again: an older version of such a block may have been written
	if len(c.badBlocks) > 0 && v.resyncing(c.super.Disk) {
		c.forgetBad(v.id, v.shards)
	}
	for _, r := range v.log { // a hard disk may have begun to write these
		for i := 0; i < len(r.Blocks) && r.Seq <= v.commit && len(c.badBlocks) > 0; i++ {
			if id := idOf(&r.Blocks[i]); !isLost(v.newest(id, noSeq)) {
				c.clearBad(id.page(v.id), id.no%raid.BlocksPerRegion)
			}
		}
	}
}

func (c *checksums) isBad(id pageID, block uint32) bool {
	blocks := c.badBlocks[id]
	return blocks != nil && blocks.has(block)
}

// badChunks returns the chunks of existing shards that have bad blocks.
func (c *checksums) badChunks() map[uint64]bool {
	chunks := map[uint64]bool{}
	for id := range c.badBlocks {
		v := c.vols.find(id.vol)
		if v == nil {
			continue
		}
		if chunk, _, ok := v.chunkOf(blockID{id.gen, id.extent, id.region * raid.BlocksPerRegion}); ok {
			chunks[chunk] = true
		}
	}
	return chunks
}

func (c *checksums) markBad(id pageID, block uint32) {
	if c.badBlocks == nil {
		c.badBlocks = map[pageID]*blockBits{}
	}
	if c.badBlocks[id] == nil {
		c.badBlocks[id] = &blockBits{}
	}
	c.badBlocks[id].add(block)
}

func (c *checksums) clearBad(id pageID, block uint32) {
	blocks := c.badBlocks[id]
	if blocks == nil {
		return
	}
	blocks.remove(block)
	if *blocks == (blockBits{}) {
		delete(c.badBlocks, id)
	}
}

// badRuns returns the bad blocks of a volume that Open has found, and that were not written since.
func (c *checksums) badRuns(v *volume) (out []raid.BadRun) {
	for id, blocks := range c.badBlocks {
		if id.vol != v.id || v.shard(id.extent, id.gen) == nil {
			continue
		}
		for first, count := range blocks.runs {
			first += id.region * raid.BlocksPerRegion
			out = append(out, raid.BadRun{Extent: id.extent, Gen: id.gen, First: first, Count: count})
		}
	}
	slices.SortFunc(out, func(a, b raid.BadRun) int {
		return cmp.Or(cmp.Compare(a.Extent, b.Extent), cmp.Compare(a.Gen, b.Gen), cmp.Compare(a.First, b.First))
	})
	return out[:min(len(out), badRunsMax)]
}

// forgetBad forgets the bad blocks of shards that are emptied.
func (c *checksums) forgetBad(vol raid.VolumeID, shards []shard) {
	maps.DeleteFunc(c.badBlocks, func(id pageID, _ *blockBits) bool {
		holds := func(s shard) bool { return s.Extent == id.extent && s.Gen == id.gen }
		return id.vol == vol && slices.ContainsFunc(shards, holds)
	})
}
