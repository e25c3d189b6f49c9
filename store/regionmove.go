package store

import (
	"slices"

	"clade/raid"
)

// A region moves to the chunk where long writes have put it, when the journal has a version of
// every block of it: those that are not there yet are written with the move. Nothing else is needed
// of the old chunk, which stays as it is until no checkpoint names it.

// move is a region that a job moves.
type move struct {
	v  *volume
	id regionID
	to uint64
}

// A long write gains nothing by waiting in memory once its region is complete, and memory that is
// used again soon is still in the CPU's cache. So only this many bytes of long writes wait, and
// some more for each region that is being filled: each stream needs time to complete its own.
const (
	streamedBytes     = 8 << 20
	streamedBytesEach = 2 << 20
)

// streamed reports whether more long writes can be applied than have to wait. fullest is the index
// of the active volume that holds the most bytes of them.
func (p *applier) streamed() (fullest int, due bool) {
	total, most, keep := 0, 0, streamedBytes
	for i, v := range p.vols.active {
		if len(v.long.targets) == 0 {
			continue
		}
		for _, h := range v.long.targets {
			if h.has[len(h.has)-1] != 0xFF {
				keep += streamedBytesEach
			}
		}
		longBytes := 0
		for _, r := range v.log {
			if !p.mayApply(v, r) {
				break
			}
			for _, l := range r.long {
				longBytes += int(l.n) * raid.BlockBytes
			}
		}
		total += longBytes
		if longBytes > most {
			fullest, most = i, longBytes
		}
	}
	return fullest, total > keep
}

// selectStream makes the next job begin with the longest stream, and reports whether that job is
// due. If volumes took turns, a slower stream would be applied before its region is complete, and
// so be written twice.
func (p *applier) selectStream() bool {
	fullest, due := p.streamed()
	if due {
		p.turn = fullest - 1
	}
	return due
}

// moves reports whether a job moves the region of a block, and plans that if it is possible. The
// move then covers all blocks of the region.
func (p *applier) moves(a *applying, v *volume, id blockID) bool {
	if len(v.long.targets) == 0 && len(a.moves) == 0 {
		return false
	}
	at := regionID{shardID{id.extent, id.gen}, id.no / raid.BlocksPerRegion}
	if slices.ContainsFunc(a.moves, func(m move) bool { return m.v == v && m.id == at }) {
		return true
	}
	h := v.long.targets[at]
	if h == nil || a.stays == h {
		return false
	}
	s := v.shard(id.extent, id.gen)
	if s == nil || !v.allowsLongWrites() {
		a.stays = h
		return false
	}
	m := move{v, at, h.chunk}
	more := a.addedPieces(s, m)
	if (more > 0 && (more > p.long.pieces || len(s.pieces)+more > piecesMax)) || !p.targetPuts(a, v, at, h) {
		a.stays = h
		return false
	}
	p.long.pieces -= max(more, 0)
	a.moves = append(a.moves, m)
	for _, r := range v.log { // the move may write blocks of any of these
		r.touched = r.touched || r.parking == released
	}
	delete(v.long.targets, at) // from now on blocks are overwritten there
	return true
}

// addedPieces returns how many more pieces a shard has after a move, which follows the job's other
// moves. A move that adds none is always possible, so a stream defragments a shard that has too
// many pieces.
func (a *applying) addedPieces(s *shard, m move) (more int) {
	from := s.at(m.id.region)
	for _, step := range [...]int64{-1, 1} {
		region := int64(m.id.region) + step
		if region < 0 || region >= int64(s.Regions) {
			continue
		}
		next := s.at(uint32(region))
		for _, o := range a.moves {
			if o.v == m.v && o.id == (regionID{m.id.shardID, uint32(region)}) {
				next = o.to
			}
		}
		switch int64(next) - step {
		case int64(from):
			more++
		case int64(m.to):
			more--
		}
	}
	return more
}

// targetPuts adds all blocks of a region as they are to be in its new chunk. It returns false if
// the region cannot move: one of them is not in the journal, or has a version that may yet be
// undone. Nor does it move if none of them is there already. That would save nothing, and no record
// would name the chunk: checkpoints that begin while the job runs would free it.
func (p *applier) targetPuts(a *applying, v *volume, at regionID, h *targetChunk) bool {
	puts, inPlace := len(a.puts), len(a.inPlace)
	ok := true
	for block := uint32(0); block < raid.BlocksPerRegion && ok; block++ {
		var last image
		v.overlay.each(blockID{at.gen, at.extent, at.region*raid.BlocksPerRegion + block}, func(im image) {
			switch {
			case !im.alive():
			case !p.mayApply(v, im.rec):
				ok = false
			case last.rec == nil || im.rec.Seq > last.rec.Seq:
				last = im
			}
		})
		if ok = ok && last.rec != nil && !last.rec.Blocks[last.at].Lost(); !ok {
			break
		}
		q := p.putOf(v, h.chunk, block, &last.rec.Blocks[last.at], last.rec.Seq)
		if in, long := longIn(last.rec.long, last.at); long && in == h.chunk {
			a.inPlace = append(a.inPlace, q)
		} else {
			a.puts = append(a.puts, q)
		}
	}
	if ok = ok && len(a.inPlace) > inPlace; !ok {
		a.puts, a.inPlace = a.puts[:puts], a.inPlace[:inPlace]
	}
	return ok
}

// move gives a region another chunk, and returns the one that it had.
func (s *shard) move(region uint32, to uint64) (from uint64) {
	old := s.pieces
	if old == nil {
		old = []piece{{0, s.chunk}}
	}
	from = s.at(region)
	pieces := make([]piece, 0, len(old)+2) // entries of the journal may refer to the old ones
	add := func(region uint32, chunk uint64) {
		if n := len(pieces); n == 0 || pieces[n-1].chunk+uint64(region-pieces[n-1].region) != chunk {
			pieces = append(pieces, piece{region, chunk})
		}
	}
	for i, p := range old {
		end := s.Regions
		if i+1 < len(old) {
			end = old[i+1].region
		}
		if region < p.region || region >= end {
			add(p.region, p.chunk)
			continue
		}
		if p.region < region {
			add(p.region, p.chunk)
		}
		add(region, to)
		if region+1 < end {
			add(region+1, p.chunk+uint64(region+1-p.region))
		}
	}
	s.chunk, s.pieces = pieces[0].chunk, pieces
	if len(pieces) == 1 {
		s.pieces = nil
	}
	return from
}
