package store

import (
	"fmt"
	"slices"

	"clade/raid"
	"clade/store/device"
)

var zeroBlock = make([]byte, raid.BlockBytes)

// page returns the checksums of a region, or nil if r has to wait for the device.
func (a *reader) page(r *raid.ReqRead, s *shard, id pageID) *page {
	chunk, neighbours := s.from(id.region)
	a.streams.note(chunk, r.Count)
	p := a.pages.cached(chunk, id)
	if p == nil {
		p = a.pages.blankPage(chunk, id)
	}
	if p == nil {
		p = a.gotPage(s, id)
	}
	if p != nil {
		if a.have != nil && a.have.io.Off < a.super.dataOffset(0) {
			a.have = nil // it has checksums, and the device is to read the blocks next
		}
		return p
	}
	regions := 1
	if a.pages.vols.hardDisk && a.streams.current {
		regions = int(min(neighbours, pagesAhead))
	}
	switch {
	case a.leave(r, a.super.pageOffset(chunk, 0), regions*2*pageBytes):
	case a.left.hurried:
		a.left.waits = true
	default:
		p = a.pages.page(chunk, id)
	}
	return p
}

// answer completes the reply to r, whose blocks are all of the region p. It returns false if r has
// to wait for the device.
func (a *reader) answer(rep *raid.DiskReply, r *raid.ReqRead, v *volume, p *page) bool {
	a.blind.suspected = false
	rep.Extent, rep.First, rep.R = r.Extent, r.First, p.rseq
	rep.Blocks = a.sliceFor(int(r.Count))
	limit := r.S
	if a.late {
		limit = max(r.S, v.commit)
		rep.R = max(rep.R, v.changed(r, limit))
	}
	ready := a.blocks(r, v, p, rep.Blocks, limit)
	rep.Err, a.why = a.why, ""
	switch {
	case rep.Err == "" && a.have != nil:
		rep.Seq = raid.ReadFromDevice
	case rep.Err != "" && !a.blind.suspected:
		rep.Seq = raid.ReadCorrupt
	}
	if a.lent != nil {
		rep.Done = a.lent.Done
		if !ready {
			rep.Done()
		}
		a.lent = nil
	}
	return ready
}

// blocks fills out with the newest versions at or below limit of the blocks of r, all of one
// region. Blocks that cannot be trusted stay nil. It returns false if r has to wait for the device:
// the read was left to it, or a.left.waits is set because the caller must not wait.
func (a *reader) blocks(r *raid.ReqRead, v *volume, p *page, out [][]byte, limit raid.Seq) bool {
	if a.left.hurried && p.bad { // damage has to be counted and repaired: leave it to a caller that may wait
		a.left.waits = true
		return false
	}
	x := planRead(v, p, r.First, out, limit)
	for range x.damaged {
		a.blind.suspected = a.blind.suspected || p.unread
		a.distrusted("the checksums of region %d are lost", p.id.region)
	}
	switch {
	case x.n > 0:
		place, unread := a.inPlace(r, p.chunk, (r.First+uint32(x.from))%raid.BlocksPerRegion, x.n)
		if place == nil {
			return false
		}
		keep(out, place, x.from)
		if !a.finish(r, p, x, out, place, unread) {
			return false
		}
	case x.memory:
		a.lent = Lend(len(out) * raid.BlockBytes)
		keep(out, a.lent.Bytes, 0)
	}
	for i := range out {
		if x.lost && isLost(out[i]) {
			out[i] = nil
			a.distrusted("block %d is lost", r.First+uint32(i))
		}
	}
	return true
}

// readPlan says what a Read needs besides the blocks that are in memory, or were never written.
type readPlan struct {
	from, n int  // these blocks are to be read in place, except those that are in memory
	damaged int  // number of blocks without checksums
	memory  bool // some blocks are those of the journal's overlay
	lost    bool // some of these are lost
}

// planRead fills out with the blocks from first on that need no device, all of the region p, and
// says what is to be done for the others. It reads nothing.
func planRead(v *volume, p *page, first uint32, out [][]byte, limit raid.Seq) (x readPlan) {
	for i := range out {
		no := first + uint32(i)
		switch b := v.newest(blockID{p.id.gen, p.id.extent, no}, limit); {
		case b != nil:
			out[i] = b
			x.memory, x.lost = true, x.lost || isLost(b)
		case p.bad:
			x.damaged++
		case !p.has(no % raid.BlocksPerRegion):
			out[i] = zeroBlock
		case x.n == 0:
			x.from, x.n = i, 1
		default:
			x.n = i + 1 - x.from
		}
	}
	return x
}

// finish takes the planned blocks that are still missing from place, if their checksums fit. It
// returns false if r has to wait for the device.
func (a *reader) finish(r *raid.ReqRead, p *page, x readPlan, out [][]byte, place []byte, unread []bool) bool {
	for i := range x.n {
		if out[x.from+i] != nil {
			continue
		}
		no := r.First + uint32(x.from+i)
		at := no % raid.BlocksPerRegion
		b := place[i*raid.BlockBytes : (i+1)*raid.BlockBytes] // with its capacity, for raid.Join
		if want := p.crc[at]; raid.ChecksumOf(b) != want {
			if a.left.hurried {
				a.left.waits = true
				return false
			}
			failed := unread != nil && unread[i]
			if !failed { // otherwise it would take as long again
				b = a.super.readBlockPast(a.dev, p.chunk, at)
			}
			if sum := raid.ChecksumOf(b); sum != want {
				if failed {
					a.blind.suspected = true
					a.distrusted("block %d cannot be read", no)
				} else {
					a.distrusted("block %d has checksum %08x, not %08x as in version %d of its region's", no, sum, want,
						p.version)
				}
				continue
			}
		}
		out[x.from+i] = b
	}
	return true
}

// slicesTogether is the number of slice headers that are allocated together for the replies to
// short Reads.
const slicesTogether = 64

// sliceFor returns memory for the slices of a reply.
func (a *reader) sliceFor(n int) [][]byte {
	if n > slicesTogether/4 {
		return make([][]byte, n)
	}
	if len(a.slices) < n {
		a.slices = make([][]byte, slicesTogether)
	}
	out := a.slices[:n:n]
	a.slices = a.slices[n:]
	return out
}

// distrusted counts a block that is missing in a reply. The reply says why the first one is.
func (a *reader) distrusted(why string, args ...any) {
	a.bad++
	if a.why == "" {
		a.why = fmt.Sprintf(why, args...)
	}
}

// keep copies blocks of the overlay, since their memory is reused when they are in place: into the
// buffer that was read, which begins with the block at from, or into new memory.
func keep(out [][]byte, place []byte, from int) {
	for i, b := range out {
		if b == nil || &b[0] == &zeroBlock[0] || isLost(b) {
			continue
		}
		if at := (i - from) * raid.BlockBytes; at >= 0 && at < len(place) {
			out[i] = place[at : at+raid.BlockBytes : at+raid.BlockBytes]
			copy(out[i], b)
		} else {
			out[i] = slices.Clone(b)
		}
	}
}

// inPlace reads n blocks of a chunk from block at on, and says which of them the device cannot
// read. nil: r has to wait for the device.
func (a *reader) inPlace(r *raid.ReqRead, chunk uint64, at uint32, n int) (place []byte, unread []bool) {
	off := a.super.blockOffset(chunk, at)
	// It is being copied: read once, so do not let it displace data that are read often.
	whole := r.Count == raid.BlocksPerRegion
	place = a.got(off, n*raid.BlockBytes)
	if place != nil {
		a.lent, a.have.loan = a.have.loan, nil
		return place, nil
	}
	if !whole {
		a.lent = a.kept(off, n*raid.BlockBytes)
		if a.lent != nil {
			return a.lent.Bytes, nil
		}
	}
	if a.leave(r, off, n*raid.BlockBytes) {
		return nil, nil
	}
	if a.left.hurried && whole {
		a.left.waits = true
		return nil, nil
	}
	a.lent = Lend(n * raid.BlockBytes)
	place = a.lent.Bytes
	if !a.left.hurried {
		a.pages.vols.load.count(1, int64(len(place)))
	}
	switch {
	case a.left.hurried:
		if !device.ReadCached(a.dev, place, off) {
			a.left.waits = true
			return nil, nil
		}
	case whole && device.ReadPast(a.dev, place, off) != nil, !whole && device.ReadFull(a.dev, place, off) != nil:
		return a.super.readBlocks(a.dev, chunk, at, n)
	}
	return place, nil
}

// readBlockPast reads a block with a wrong checksum from the device itself, as only the kernel's
// cached copy may be wrong. That is dropped for later reads. But the drop fails if the page is in
// use, so it is no evidence.
func (s *super) readBlockPast(dev device.Device, chunk uint64, at uint32) []byte {
	off := s.blockOffset(chunk, at)
	device.Uncache(dev, off, raid.BlockBytes)
	b := device.AlignedBytes(raid.BlockBytes)[:raid.BlockBytes]
	if device.ReadPast(dev, b, off) != nil {
		b, _ = s.readBlocks(dev, chunk, at, 1)
	}
	return b
}

// readBlocks reads blocks individually after reading all of them has failed: a bad sector costs one
// block, not the disk. It says which cannot be read; these are filled with 0xA5, whose checksum
// will hardly fit.
func (s *super) readBlocks(dev device.Device, chunk uint64, at uint32, n int) (out []byte, unread []bool) {
	out, unread = make([]byte, n*raid.BlockBytes), make([]bool, n)
	for i := range n {
		b := out[i*raid.BlockBytes : (i+1)*raid.BlockBytes]
		if err := device.ReadFull(dev, b, s.blockOffset(chunk, at+uint32(i))); err != nil {
			unread[i] = true
			for k := range b {
				b[k] = 0xA5
			}
		}
	}
	return out, unread
}
