package qcow2

import "math"

// refcounts compares the references to each cluster of the file with its stored refcount. A
// refcount may be too high: crashes leak clusters, which harms no data. In a dirty image, the
// references are compared only with each other.
type refcounts struct {
	image  *Image
	table  table
	blocks map[uint64]*refcountBlock // by index in table; only those that were needed
}

type refcountBlock struct {
	stored []byte
	found  []uint32 // the references to each cluster so far, or exclusive
}

// exclusive marks a cluster that nothing else may use, whatever its refcount allows.
const exclusive = math.MaxUint32

// readRefcounts also counts the references to the refcount structures themselves.
func (m *Image) readRefcounts() (*refcounts, error) {
	const what = "the refcount table"
	bytes := uint64(m.header.RefcountClusters) * m.clusterBytes
	r := &refcounts{image: m, table: make(table, bytes), blocks: map[uint64]*refcountBlock{}}
	if err := m.readFile(what, m.header.RefcountOffset, r.table); err != nil {
		return nil, err
	}
	for i := range r.table.words() {
		if offset := r.table.word(i); offset != 0 {
			if err := r.addMetadata("a refcount block", offset, m.clusterBytes, 1); err != nil {
				return nil, err
			}
		}
	}
	return r, r.addMetadata(what, m.header.RefcountOffset, bytes, 1)
}

// lookUp returns the stored refcount of the cluster at a file offset, and its counter.
func (r *refcounts) lookUp(what string, offset uint64) (stored uint64, found *uint32, _ error) {
	m := r.image
	width := uint64(1) << m.header.RefcountOrder
	perBlock := m.clusterBytes * 8 / width
	cluster := offset / m.clusterBytes
	index, slot := cluster/perBlock, cluster%perBlock
	switch {
	case offset >= m.fileBytes:
		return 0, nil, truncated(what)
	case !m.dirty() && (index >= r.table.words() || r.table.word(index) == 0):
		return 0, nil, damaged("%s at byte %d has no refcount", what, offset)
	}
	block := r.blocks[index]
	if block == nil {
		counters := min(perBlock, m.fileBytes/m.clusterBytes+1)
		block = &refcountBlock{found: make([]uint32, counters)}
		r.blocks[index] = block
	}
	if m.dirty() {
		return math.MaxUint64, &block.found[slot], nil
	}
	if block.stored == nil {
		block.stored = make([]byte, m.clusterBytes)
		if err := m.readFile("a refcount block", r.table.word(index), block.stored); err != nil {
			return 0, nil, err
		}
	}
	return block.refcount(slot, width), &block.found[slot], nil
}

// refcount decodes a number of width bits. Within a byte, the lowest bits come first.
func (b *refcountBlock) refcount(slot, width uint64) (count uint64) {
	bit := slot * width
	if width < 8 {
		return uint64(b.stored[bit/8]>>(bit%8)) & (1<<width - 1)
	}
	for _, next := range b.stored[bit/8:][:width/8] {
		count = count<<8 | uint64(next)
	}
	return count
}

// addMetadata counts all references to a structure, which must have its clusters to itself.
func (r *refcounts) addMetadata(what string, offset, bytes, references uint64) error {
	if offset%r.image.clusterBytes != 0 || offset > offsetMask {
		return damaged("%s has the invalid offset %d", what, offset)
	}
	return r.add(what, offset, bytes, references, true)
}

// add counts references to each cluster that a range of the file touches.
func (r *refcounts) add(what string, offset, bytes, references uint64, unshared bool) error {
	clusterBytes := r.image.clusterBytes
	for at := offset - offset%clusterBytes; at < offset+bytes; at += clusterBytes {
		stored, found, err := r.lookUp(what, at)
		switch {
		case err != nil:
			return err
		case *found == exclusive, unshared && *found != 0:
			return damaged("%s at byte %d overlaps another structure", what, offset)
		case uint64(*found)+references > min(stored, exclusive-1):
			return damaged("%s at byte %d has more references than its refcount of %d", what, offset, stored)
		case unshared:
			*found = exclusive
		default:
			*found += uint32(references)
		}
	}
	return nil
}

// checkCopied compares the flag of a table entry with the refcount of its target.
func (r *refcounts) checkCopied(what string, offset uint64, copied bool) error {
	stored, _, err := r.lookUp(what, offset)
	if err == nil && !r.image.dirty() && copied != (stored == 1) {
		return damaged("the entry for %s at byte %d contradicts its refcount of %d", what, offset, stored)
	}
	return err
}
