package qcow2

import (
	"encoding/binary"
	"maps"
	"slices"
)

// checker finds every reference to a cluster. Snapshots and bitmaps are not imported, but they are
// checked too: a damaged entry of the disk may point to one of their clusters.
type checker struct {
	*Image
	refs *refcounts
	// Snapshots share L2 tables, so these are collected first, and each is read only once.
	l2Uses map[uint64]l2Use // by file offset
}

type l2Use struct {
	references uint64
	active     bool // the disk itself uses the table, so its flags must be up to date
	unshared   bool // the disk's L1 entry says that nothing else uses the table
}

// checkMetadata also loads the L1 table.
func (m *Image) checkMetadata() (err error) {
	c := &checker{Image: m, l2Uses: map[uint64]l2Use{}}
	if c.refs, err = m.readRefcounts(); err != nil {
		return err
	}
	if err := c.refs.addMetadata("the header", 0, m.clusterBytes, 1); err != nil {
		return err
	}
	if m.l1, err = c.checkL1(m.header.L1Offset, m.header.L1Entries, true); err != nil {
		return err
	}
	if err := c.checkSnapshots(); err != nil {
		return err
	}
	for _, offset := range slices.Sorted(maps.Keys(c.l2Uses)) {
		if err := c.checkL2(offset, c.l2Uses[offset]); err != nil {
			return err
		}
	}
	return c.checkBitmaps()
}

func (c *checker) readTable(what string, offset uint64, words uint32) (table, error) {
	bytes := 8 * uint64(words)
	if bytes > tableBytesMax {
		return nil, damaged("%s is too large", what)
	}
	if err := c.refs.addMetadata(what, offset, bytes, 1); err != nil {
		return nil, err
	}
	t := make(table, bytes)
	return t, c.readFile(what, offset, t)
}

func (c *checker) checkL1(offset uint64, entries uint32, active bool) (table, error) {
	l1, err := c.readTable("an L1 table", offset, entries)
	if err != nil {
		return nil, err
	}
	for i := range l1.words() {
		word := l1.word(i)
		l2Offset := word & offsetMask
		switch {
		case word == 0:
			continue
		case word&^flagCopied != l2Offset, l2Offset%c.clusterBytes != 0:
			return nil, damaged("entry %d of the L1 table at byte %d is invalid", i, offset)
		case l2Offset >= c.fileBytes:
			return nil, truncated("an L2 table")
		case active:
			if err := c.refs.checkCopied("an L2 table", l2Offset, word&flagCopied != 0); err != nil {
				return nil, err
			}
		}
		use := c.l2Uses[l2Offset]
		use = l2Use{use.references + 1, use.active || active, use.unshared || (active && word&flagCopied != 0)}
		if use.unshared && use.references > 1 {
			return nil, damaged("an L2 table at byte %d is used twice", l2Offset)
		}
		c.l2Uses[l2Offset] = use
	}
	return l1, nil
}

func (c *checker) checkL2(offset uint64, use l2Use) error {
	if err := c.refs.addMetadata("an L2 table", offset, c.clusterBytes, use.references); err != nil {
		return err
	}
	for i := range c.l2Entries() {
		x, err := c.entry(offset, i)
		if err != nil {
			return err
		}
		if x.bytes == 0 {
			continue
		}
		unshared := use.active && x.copied
		if err := c.refs.add("a data cluster", x.offset, x.bytes, use.references, unshared); err != nil {
			return err
		}
		if use.active && !x.compressed {
			if err := c.refs.checkCopied("a data cluster", x.offset, x.copied); err != nil {
				return err
			}
		}
	}
	return nil
}

// snapshotEntry is followed by extra data, an id and a name.
type snapshotEntry struct {
	L1Offset           uint64
	L1Entries          uint32
	IDBytes, NameBytes uint16
	_                  [20]byte // times, and the size of the machine's state
	ExtraBytes         uint32
}

func (c *checker) checkSnapshots() error {
	const what = "the snapshot table"
	const extraBytesV3, extraBytesMax = 16, 1024
	var bytes uint64
	for range c.header.Snapshots {
		var s snapshotEntry
		if err := c.decode(what, c.header.SnapshotsOffset+bytes, &s); err != nil {
			return err
		}
		bytes += align8(uint64(binary.Size(s)) + uint64(s.ExtraBytes) + uint64(s.IDBytes) + uint64(s.NameBytes))
		incomplete := c.header.Version > 2 && s.ExtraBytes < extraBytesV3
		if incomplete || s.ExtraBytes > extraBytesMax || bytes > directoryBytesMax {
			return damaged("%s is invalid", what)
		}
		if _, err := c.checkL1(s.L1Offset, s.L1Entries, false); err != nil {
			return err
		}
	}
	return c.refs.addMetadata(what, c.header.SnapshotsOffset, bytes, 1)
}

// bitmapEntry is followed by a name.
type bitmapEntry struct {
	TableOffset           uint64
	TableEntries, Flags   uint32
	Type, GranularityBits uint8
	NameBytes             uint16
	ExtraBytes            uint32
}

func (c *checker) checkBitmaps() error {
	const what = "the bitmap directory"
	directory, err := c.readExtensions()
	if err != nil || directory == nil {
		return err
	}
	var bytes uint64
	for range directory.Count {
		var b bitmapEntry
		if err := c.decode(what, directory.Offset+bytes, &b); err != nil {
			return err
		}
		bytes += align8(uint64(binary.Size(b)) + uint64(b.NameBytes))
		if !c.validBitmap(b) || bytes > directoryBytesMax {
			return damaged("%s is invalid", what)
		}
		if err := c.checkBitmapTable(b); err != nil {
			return err
		}
	}
	if directory.Count == 0 || directory.Reserved != 0 || directory.Bytes != bytes {
		return damaged("%s is invalid", what)
	}
	return c.refs.addMetadata(what, directory.Offset, bytes, 1)
}

func (c *checker) validBitmap(b bitmapEntry) bool {
	const (
		flagInUse, flagAuto                    = 1, 2
		typeDirty                              = 1
		granularityBitsMin, granularityBitsMax = 9, 31
	)
	switch {
	case b.Type != typeDirty, b.Flags&^(flagInUse|flagAuto) != 0, b.ExtraBytes != 0, b.NameBytes > nameBytesMax,
		b.GranularityBits < granularityBitsMin, b.GranularityBits > granularityBitsMax, b.TableEntries == 0:
		return false
	case b.Flags&flagInUse != 0: // it was not saved, so the disk may have been resized since
		return true
	}
	entrySpan := 8 * c.clusterBytes << b.GranularityBits
	return uint64(b.TableEntries) == (uint64(c.Size())+entrySpan-1)/entrySpan
}

func (c *checker) checkBitmapTable(b bitmapEntry) error {
	const allOnes = 1 // like 0, this entry has no cluster
	t, err := c.readTable("a bitmap table", b.TableOffset, b.TableEntries)
	if err != nil {
		return err
	}
	for i := range t.words() {
		if offset := t.word(i); offset > allOnes {
			if err := c.refs.addMetadata("a bitmap", offset, c.clusterBytes, 1); err != nil {
				return err
			}
		}
	}
	return nil
}
