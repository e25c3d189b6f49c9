package raftlog

import (
	"bytes"
	"errors"
	"hash/fnv"
	"io"
	"testing"
)

// The pages of smallFile.
const (
	rootPage = 2 + iota
	branchPage
	leftPage
	rightPage
	freeListPage
	freePage
	endPage
)

// boltFile is a file in bbolt's format, with the smallest page size.
type boltFile []byte

func (f boltFile) page(id int) []byte { return f[id*minPage:][:minPage] }

// element returns the element of a page's i-th key.
func element(page []byte, i int) []byte { return page[headerBytes+i*elementBytes:] }

// keyOf returns the place that putKeys gives a page's i-th key, which its value follows.
func keyOf(page []byte, i int) []byte { return page[64+64*i:] }

// putKeys gives a page one key for each letter. In a leaf, the values are empty.
func putKeys(page []byte, kind uint16, keys string) {
	order.PutUint16(page[8:], kind)
	order.PutUint16(page[10:], uint16(len(keys)))
	for i := range len(keys) {
		keyOf(page, i)[0] = keys[i]
		fields := element(page, i)
		distance := len(fields) - len(keyOf(page, i))
		if kind == flagLeaf {
			fields = fields[4:]
		}
		order.PutUint32(fields, uint32(distance))
		order.PutUint32(fields[4:], 1)
	}
}

func putMetaPage(page []byte, transaction uint64, change func()) {
	order.PutUint32(page[16:], boltMagic)
	order.PutUint32(page[20:], boltVersion)
	order.PutUint32(page[24:], minPage)
	order.PutUint64(page[32:], rootPage)
	order.PutUint64(page[48:], freeListPage)
	order.PutUint64(page[56:], endPage)
	order.PutUint64(page[64:], transaction)
	change()
	sum := fnv.New64a()
	_, _ = sum.Write(page[headerBytes : metaBytes-8])
	order.PutUint64(page[metaBytes-8:], sum.Sum64())
}

// smallFile returns a file with a bucket of two leaves, and an empty inline bucket. A stale leaf
// follows the last page.
func smallFile() boltFile {
	f := make(boltFile, (endPage+1)*minPage)
	for id := range endPage + 1 {
		order.PutUint64(f.page(id), uint64(id))
	}
	putMetaPage(f.page(0), 4, func() {})
	putMetaPage(f.page(1), 5, func() {})
	root := f.page(rootPage)
	putKeys(root, flagLeaf, "ab")
	for i := range 2 {
		order.PutUint32(element(root, i), 1)
		order.PutUint32(element(root, i)[12:], 2*headerBytes)
	}
	order.PutUint64(keyOf(root, 0)[1:], branchPage)
	putKeys(keyOf(root, 1)[1+headerBytes:], flagLeaf, "")
	putKeys(f.page(branchPage), flagBranch, "cm")
	order.PutUint64(element(f.page(branchPage), 0)[8:], leftPage)
	order.PutUint64(element(f.page(branchPage), 1)[8:], rightPage)
	putKeys(f.page(leftPage), flagLeaf, "cd")
	putKeys(f.page(rightPage), flagLeaf, "mn")
	putKeys(f.page(endPage), flagLeaf, "mn")
	order.PutUint16(f.page(freeListPage)[8:], flagFree)
	order.PutUint16(f.page(freeListPage)[10:], 1)
	order.PutUint64(f.page(freeListPage)[headerBytes:], freePage)
	return f
}

func TestWhichPagesBboltMayRelyOn(t *testing.T) {
	f := smallFile()
	root, branch, left, right := f.page(rootPage), f.page(branchPage), f.page(leftPage), f.page(rightPage)
	free, inline := f.page(freeListPage), keyOf(root, 1)[1+headerBytes:]
	check := func() error { return checkPages(bytes.NewReader(f), (*meta)(f.page(1))) }
	for name, change := range map[string]func(){
		"intact":            func() {},
		"no free list":      func() { order.PutUint64(f.page(1)[48:], noFreeList) },
		"an overflown page": func() { order.PutUint32(free[12:], 1); order.PutUint16(free[10:], 0) },
		"a long free list": func() {
			order.PutUint16(free[10:], 0xffff)
			order.PutUint64(free[headerBytes:], 1)
			order.PutUint64(free[headerBytes+8:], freePage)
		},
	} {
		copy(f, smallFile())
		change()
		if err := check(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, damage := range map[string]func(){
		"a reference beyond the end":    func() { order.PutUint64(element(branch, 1)[8:], endPage) },
		"a misdirected write":           func() { order.PutUint64(left, rightPage) },
		"an overflow beyond the end":    func() { order.PutUint32(free[12:], 2); order.PutUint16(free[10:], 0) },
		"an overflow into another page": func() { order.PutUint32(left[12:], 1) },
		"a page of an unknown kind":     func() { order.PutUint16(left[8:], 4) },
		"a branch without children":     func() { order.PutUint16(branch[10:], 0) },
		"a value beyond its page":       func() { order.PutUint32(element(root, 0)[12:], minPage) },
		"a key beyond its page":         func() { order.PutUint32(element(branch, 0), minPage) },
		"keys out of order":             func() { putKeys(left, flagLeaf, "dc") },
		"a duplicate key":               func() { putKeys(left, flagLeaf, "cc") },
		"a key of the next leaf":        func() { putKeys(left, flagLeaf, "cm") },
		"a key of the previous leaf":    func() { putKeys(right, flagLeaf, "en") },
		"unknown flags":                 func() { order.PutUint32(element(root, 0), 3) },
		"a bucket without a header":     func() { order.PutUint32(element(root, 0)[12:], 8) },
		"a truncated inline bucket":     func() { order.PutUint32(element(root, 1)[12:], headerBytes+4) },
		"too many inline keys":          func() { order.PutUint16(inline[10:], 100) },
		"an inline branch": func() {
			order.PutUint32(element(root, 1)[12:], 200)
			putKeys(inline, flagBranch, "m")
			order.PutUint64(element(inline, 0)[8:], freePage)
			putKeys(f.page(freePage), flagLeaf, "m")
			order.PutUint16(free[10:], 0)
		},
		"a free list of another kind": func() { order.PutUint16(free[8:], flagLeaf) },
		"a free list beyond its page": func() {
			order.PutUint16(free[10:], minPage)
			for at := headerBytes; at < minPage; at += 8 {
				order.PutUint64(free[at:], freePage)
			}
		},
		"a free page beyond the end": func() { order.PutUint64(free[headerBytes:], endPage) },
		"a free page that is in use": func() { order.PutUint64(free[headerBytes:], leftPage) },
	} {
		copy(f, smallFile())
		damage()
		if err := check(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestATruncatedFileIsCorrupt(t *testing.T) {
	f := smallFile()
	for name, length := range map[string]int{"before a page": 0, "within a page": minPage / 2} {
		err := checkPages(bytes.NewReader(f[:freeListPage*minPage+length]), (*meta)(f.page(1)))
		if !errors.Is(err, ErrCorrupt) || !errors.Is(err, io.EOF) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWhichMetaPageCounts(t *testing.T) {
	f := smallFile()
	first, second := f.page(0), f.page(1)
	for name, c := range map[string]struct {
		change      func()
		transaction uint64
	}{
		"the second is newer":   {func() {}, 5},
		"the first is newer":    {func() { putMetaPage(first, 6, func() {}) }, 6},
		"the first is damaged":  {func() { order.PutUint64(first[64:], 99) }, 5},
		"the second is damaged": {func() { order.PutUint64(second[64:], 99) }, 4},
		"another magic number":  {func() { putMetaPage(second, 5, func() { second[16]++ }) }, 4},
		"another version":       {func() { putMetaPage(second, 5, func() { second[20]++ }) }, 4},
		"another page size":     {func() { putMetaPage(second, 5, func() { second[25]++ }) }, 4},
		"a value looks like a meta page": {func() {
			clear(second)
			value := f.page(2)
			putMetaPage(value, 9, func() { order.PutUint32(value[24:], 2*minPage) })
		}, 4},
	} {
		copy(f, smallFile())
		c.change()
		if m := readMetas(bytes.NewReader(f)); m.newest().transaction() != c.transaction {
			t.Errorf("%s: transaction %d counts, want %d", name, m.newest().transaction(), c.transaction)
		}
	}
}

// failingReader fills the buffer, but reports an error at one offset.
type failingReader struct {
	io.ReaderAt
	at int64
}

func (r failingReader) ReadAt(p []byte, off int64) (int, error) {
	n, err := r.ReaderAt.ReadAt(p, off)
	if off == r.at {
		return 0, io.ErrNoProgress
	}
	return n, err
}

func TestAMetaPageThatCannotBeReadDoesNotCount(t *testing.T) {
	for bad := range 2 {
		m := readMetas(failingReader{bytes.NewReader(smallFile()), int64(bad) * minPage})
		if m[bad].valid() || !m[1-bad].valid() {
			t.Errorf("meta page %d cannot be read; valid: %t and %t", bad, m[0].valid(), m[1].valid())
		}
	}
}

func TestOnlyAnIntactRecordCanRestoreAMetaPage(t *testing.T) {
	intact := record{metas: readMetas(bytes.NewReader(smallFile())), digest: 7}
	flipped := func(at int) []byte {
		b := intact.encode()
		b[at] ^= 1
		return b
	}
	if got, ok := decodeRecord(intact.encode()); !ok || got != intact {
		t.Error("an intact record is rejected")
	}
	for name, b := range map[string][]byte{
		"truncated":            intact.encode()[:10],
		"of another file type": flipped(0),
		"with a wrong digest":  flipped(13),
		"without meta page 0":  (&record{metas: metas{1: intact.metas[1]}}).encode(),
		"without meta page 1":  (&record{metas: metas{0: intact.metas[0]}}).encode(),
	} {
		if _, ok := decodeRecord(b); ok {
			t.Errorf("a record is accepted that is %s", name)
		}
	}
}
