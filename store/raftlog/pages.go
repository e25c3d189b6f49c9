package raftlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
)

// bbolt checks none of its pages but the two meta pages, and relies on what they say: a damaged
// page ends the process, or hides keys, and a damaged list of free pages has pages in use written
// over. So the structure is checked before bbolt reads it. These are the offsets and flags of its
// format.
const (
	headerBytes  = 16 // id u64, flags u16, count u16, overflow u32
	elementBytes = 16
	// magic, version, page size, flags: u32; root, sequence, free list, end, transaction, checksum:
	// u64.
	metaBytes   = headerBytes + 64
	boltMagic   = 0xED0CDAED
	boltVersion = 2
	minPage     = 1 << 10
	maxPage     = 1 << 24

	flagBranch, flagLeaf, flagFree = 1, 2, 16
	noFreeList                     = ^uint64(0)
)

var order = binary.NativeEndian

// meta is the part of a meta page that counts.
type meta [metaBytes]byte

func (m *meta) valid() bool {
	sum := fnv.New64a()
	_, _ = sum.Write(m[headerBytes : metaBytes-8])
	return order.Uint32(m[16:]) == boltMagic && order.Uint32(m[20:]) == boltVersion &&
		order.Uint64(m[metaBytes-8:]) == sum.Sum64()
}

func (m *meta) pageSize() int64     { return int64(order.Uint32(m[24:])) }
func (m *meta) root() uint64        { return order.Uint64(m[32:]) }
func (m *meta) freeList() uint64    { return order.Uint64(m[48:]) }
func (m *meta) end() uint64         { return order.Uint64(m[56:]) }
func (m *meta) transaction() uint64 { return order.Uint64(m[64:]) }

// metas are both meta pages. Transactions write them by turns, so the valid one with the larger
// transaction counts.
type metas [2]meta

// readMetas reads them. One that cannot be read is all zeros.
func readMetas(f io.ReaderAt) (m metas) {
	if _, err := f.ReadAt(m[0][:], 0); err != nil {
		m[0] = meta{}
	}
	from, to := int64(minPage), int64(maxPage)
	if m[0].valid() {
		from = m[0].pageSize()
		to = from
	}
	for at := from; at <= to; at *= 2 {
		if _, err := f.ReadAt(m[1][:], at); err == nil && m[1].valid() && m[1].pageSize() == at {
			return m
		}
	}
	m[1] = meta{}
	return m
}

func (m *metas) newest() *meta {
	if !m[0].valid() || (m[1].valid() && m[1].transaction() > m[0].transaction()) {
		return &m[1]
	}
	return &m[0]
}

// tree checks the pages of one transaction.
type tree struct {
	f    io.ReaderAt
	meta *meta
	used map[uint64]bool
	todo []subtree
}

// subtree is a page whose keys must be in [from, to).
type subtree struct {
	id       uint64
	from, to []byte // nil: no limit
}

// checkPages returns an error if bbolt could not rely on the pages of m.
func checkPages(f io.ReaderAt, m *meta) error {
	t := tree{f: f, meta: m, used: map[uint64]bool{0: true, 1: true}, todo: []subtree{{id: m.root()}}}
	for len(t.todo) > 0 {
		s := t.todo[len(t.todo)-1]
		t.todo = t.todo[:len(t.todo)-1]
		p, err := t.read(s.id)
		if err == nil {
			err = t.check(p, s)
		}
		if err != nil {
			return fmt.Errorf("page %d: %w", s.id, err)
		}
	}
	if m.freeList() == noFreeList {
		return nil
	}
	p, err := t.read(m.freeList())
	if err == nil {
		err = t.checkFree(p)
	}
	if err != nil {
		return fmt.Errorf("list of free pages: %w", err)
	}
	return nil
}

// read returns a page with those that continue it, and marks them as used.
func (t *tree) read(id uint64) ([]byte, error) {
	size := t.meta.pageSize()
	var head [headerBytes]byte
	if id >= t.meta.end() {
		return nil, fmt.Errorf("it is beyond the end of the file: %w", ErrCorrupt)
	}
	if _, err := t.f.ReadAt(head[:], int64(id)*size); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	more := uint64(order.Uint32(head[12:]))
	if order.Uint64(head[:]) != id || id+more >= t.meta.end() {
		return nil, fmt.Errorf("another page is in its place: %w", ErrCorrupt)
	}
	for i := id; i <= id+more; i++ {
		if t.used[i] {
			return nil, fmt.Errorf("page %d has two uses: %w", i, ErrCorrupt)
		}
		t.used[i] = true
	}
	p := make([]byte, int64(more+1)*size)
	if _, err := t.f.ReadAt(p, int64(id)*size); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return p, nil
}

// check checks a page of keys, and notes the pages below it.
func (t *tree) check(p []byte, s subtree) error {
	kind := order.Uint16(p[8:])
	count := int(order.Uint16(p[10:]))
	validKind := kind == flagLeaf || (kind == flagBranch && count != 0)
	if !validKind || headerBytes+count*elementBytes > len(p) {
		return fmt.Errorf("kind %d with %d keys: %w", kind, count, ErrCorrupt)
	}
	last := s.from
	for i := range count {
		at := headerBytes + i*elementBytes
		e := p[at : at+elementBytes]
		flags, pos, keyBytes, valueBytes := order.Uint32(e), order.Uint32(e[4:]), order.Uint32(e[8:]),
			order.Uint32(e[12:])
		if kind == flagBranch {
			pos, keyBytes, valueBytes = order.Uint32(e), order.Uint32(e[4:]), 0
		}
		key, value, ok := cut(p[at:], pos, keyBytes, valueBytes)
		comparison := bytes.Compare(key, last)
		unsorted := comparison < 0 || (i > 0 && comparison == 0)
		pastEnd := s.to != nil && bytes.Compare(key, s.to) >= 0
		if !ok || unsorted || pastEnd {
			return fmt.Errorf("key %d: %w", i, ErrCorrupt)
		}
		last = key
		switch {
		case kind == flagBranch:
			if i > 0 {
				t.todo[len(t.todo)-1].to = key
			}
			t.todo = append(t.todo, subtree{id: order.Uint64(e[8:]), from: key, to: s.to})
		case flags == 0:
		case flags != 1 || len(value) < headerBytes:
			return fmt.Errorf("bucket %d: %w", i, ErrCorrupt)
		case order.Uint64(value) != 0:
			t.todo = append(t.todo, subtree{id: order.Uint64(value)})
		default: // a small bucket is in its value, as a page behind root and sequence
			inner := value[headerBytes:]
			if len(inner) < headerBytes || order.Uint16(inner[8:]) != flagLeaf {
				return fmt.Errorf("bucket %d: %w", i, ErrCorrupt)
			}
			if err := t.check(inner, subtree{}); err != nil {
				return fmt.Errorf("bucket %d: %w", i, err)
			}
		}
	}
	return nil
}

// cut returns a key and its value.
func cut(b []byte, pos, keyBytes, valueBytes uint32) (key, value []byte, ok bool) {
	from, mid, to := uint64(pos), uint64(pos)+uint64(keyBytes), uint64(pos)+uint64(keyBytes)+uint64(valueBytes)
	if to > uint64(len(b)) {
		return nil, nil, false
	}
	return b[from:mid], b[mid:to], true
}

// checkFree checks that no free page is in use.
func (t *tree) checkFree(p []byte) error {
	count := uint64(order.Uint16(p[10:]))
	ids := p[headerBytes:]
	if count == 0xffff { // too many for the header
		count, ids = order.Uint64(ids), ids[8:]
	}
	if order.Uint16(p[8:]) != flagFree || count > uint64(len(ids)/8) {
		return ErrCorrupt
	}
	for i := range count {
		if id := order.Uint64(ids[8*i:]); id >= t.meta.end() || t.used[id] {
			return fmt.Errorf("page %d is in use: %w", id, ErrCorrupt)
		}
	}
	return nil
}
