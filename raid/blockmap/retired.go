package blockmap

import (
	"encoding/binary"
	"slices"

	"clade/raid"
)

// The old blocks of a move are retired: they are free, but are not reused until the new entries are
// durable (durable.go). The bitmaps do not show that, so a new owner learns it in two steps:
//
//   - The head has the range of their pages. The new owner avoids all of it (DURABLE_TAKEOVER).
//   - That range may hold all free space, and writes would have to wait. So the commits that retire
//     blocks also list them, in a chain of free blocks that starts at the head. Once the new owner
//     has read the lists, it avoids only the blocks in them (DURABLE_LISTED, DURABLE_CHAIN).
//
// Without space for a list, or after a dropped change (DURABLE_UNLISTED), only the range remains.

// A list holds the place of the previous list, the number of its own places, and these places.
const (
	listHeaderBytes = 16
	listPlacesMax   = (raid.BlockBytes - listHeaderBytes) / 8
)

// retiredHead is what the head says about retired blocks.
type retiredHead struct {
	pages    pageRange
	lists    uint32 // 0 unless they name all retired blocks
	lastList uint64
}

// retiredBlocks are the old blocks of some moves.
type retiredBlocks struct {
	places    []uint64 // nil: the previous owner has retired them, and they are not known yet
	pages     pageRange
	durableNs int64 // of the last change that has freed one

	listed       bool   // the first of the places holds the list of all
	previousList uint64 // its place
}

// pageRange is the pages from one up to, but without, another. The zero value is empty.
type pageRange struct{ from, to uint32 }

func (r pageRange) contains(page int) bool { return int(r.from) <= page && page < int(r.to) }

func (r pageRange) union(other pageRange) pageRange {
	if r.to == 0 {
		return other
	}
	return pageRange{min(r.from, other.from), max(r.to, other.to)}
}

func (x *retiredBlocks) encodeList() []byte {
	b := make([]byte, listHeaderBytes, raid.BlockBytes)
	binary.LittleEndian.PutUint64(b, x.previousList)
	binary.LittleEndian.PutUint64(b[8:], uint64(len(x.places)))
	for _, place := range x.places {
		b = binary.LittleEndian.AppendUint64(b, place)
	}
	return b[:raid.BlockBytes]
}

// decodeList reports whether a block is the list that belongs at a place.
func (x *retiredBlocks) decodeList(place uint64, b []byte) bool {
	x.previousList = binary.LittleEndian.Uint64(b)
	for i := range min(binary.LittleEndian.Uint64(b[8:]), listPlacesMax) {
		x.places = append(x.places, binary.LittleEndian.Uint64(b[listHeaderBytes+8*i:]))
	}
	x.listed = len(x.places) > 0 && x.places[0] == place
	return x.listed
}

// openList returns the newest retired blocks, if their list has space for another move.
func (s *Sweep) openList() *retiredBlocks {
	all := s.queue.retired
	if n := len(all) - 1; n >= 0 && all[n].listed && len(all[n].places) <= 2*s.m.shape.moveBlocks {
		return &all[n]
	}
	return nil
}

// findListPlace prepares a change that calls retire. Its only error is errWait.
func (s *Sweep) findListPlace() error {
	s.m.alloc.forgetFound()
	if s.m.cfg.DurableNs > 0 && s.openList() == nil {
		if ok, full := s.m.alloc.find(1); !ok && !full {
			return errWait
		}
	}
	return nil
}

// retire frees the old blocks of a move.
func (s *Sweep) retire(list []relocation) {
	m, q := s.m, &s.queue
	m.alloc.releaseSources(list)
	if m.cfg.DurableNs == 0 {
		return
	}
	places, x := sources(list), s.openList()
	if x == nil {
		q.retired = append(q.retired, retiredBlocks{listed: len(m.alloc.found) > 0, previousList: q.lastList})
		if x = &q.retired[len(q.retired)-1]; x.listed {
			m.alloc.taken, q.lastList = 1, m.alloc.found[0] // the owner treats it as a new block
			places = slices.Insert(places, 0, q.lastList)
		}
	}
	x.places, x.durableNs = append(x.places, places...), notYet
	for _, place := range places {
		page, _, _ := m.space.page(place)
		m.space.held[place], x.pages = true, x.pages.union(pageRange{uint32(page), uint32(page + 1)})
	}
	if x.listed {
		m.change.write(x.places[0]*raid.BlockBytes, x.encodeList())
	}
	s.noteRetired()
}

// distrustLists follows a dropped change, which may have written a list.
func (s *Sweep) distrustLists() {
	for i := range s.queue.retired {
		s.queue.retired[i].listed = false
	}
}

// noteRetired updates the head. The first time, it takes over what the previous owner has retired.
func (s *Sweep) noteRetired() {
	m, q := s.m, &s.queue
	h := &m.head.mend.retired
	if !q.inherited && h.pages.to > 0 && m.cfg.DurableNs > 0 {
		m.space.avoided = h.pages
		q.retired = append(q.retired, retiredBlocks{pages: h.pages, durableNs: m.now + m.cfg.DurableNs})
		if !m.salvaged() { // otherwise the lists may be from other moments than the head
			q.unread, q.nextList, q.lastList = h.lists, h.lastList, h.lastList
		}
	}
	q.inherited, *h = true, retiredHead{}
	for _, x := range q.retired {
		h.pages = h.pages.union(x.pages)
	}
	if len(q.retired) > 0 && !slices.ContainsFunc(q.retired, func(x retiredBlocks) bool { return !x.listed }) {
		h.lists, h.lastList = uint32(len(q.retired)), q.lastList
	}
}

// readLists starts to read the next list of the previous owner.
func (s *Sweep) readLists() {
	m, q := s.m, &s.queue
	if q.unread == 0 || !m.admits || !m.allocatable(q.nextList) {
		return
	}
	m.loader.load(q.nextList, 1, func(_ uint64, data []byte) { s.adoptList(data) }, func(kind raid.DoneKind) {
		if kind == raid.DoneUnreadable {
			q.unread = 0
		}
	})
	m.loader.lack = 0
}

// adoptList takes a list of the previous owner. With the last one, the range is no longer needed.
func (s *Sweep) adoptList(data []byte) {
	m, q := s.m, &s.queue
	var x retiredBlocks
	if q.unread == 0 || !x.decodeList(q.nextList, data) {
		q.unread = 0
		return
	}
	x.pages, x.durableNs = q.retired[0].pages, q.retired[0].durableNs
	x.places = slices.DeleteFunc(x.places, func(place uint64) bool { return !m.allocatable(place) })
	q.read, q.nextList = slices.Insert(q.read, 0, x), x.previousList
	if q.unread--; q.unread > 0 {
		return
	}
	for _, x := range q.read {
		for _, place := range x.places {
			m.space.held[place] = true
		}
	}
	q.retired, q.read = append(q.read, q.retired[1:]...), nil
	m.space.stopAvoiding()
	s.noteRetired()
}

// expireRetired makes old blocks available whose time has come.
func (s *Sweep) expireRetired() {
	q, r := &s.queue, &s.m.space
	for len(q.retired) > 0 && s.m.now >= q.retired[0].durableNs {
		for _, place := range q.retired[0].places {
			r.unhold(place)
		}
		if q.retired[0].places == nil {
			q.unread, q.read = 0, nil
			r.stopAvoiding()
		}
		q.retired = q.retired[1:]
		s.noteRetired()
	}
}

func (r *freeSpace) stopAvoiding() {
	r.avoided = pageRange{}
	r.reconsider()
}
