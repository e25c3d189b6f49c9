package history

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"os"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// fileBytesMax is a last resort. The counts of the tiers and rowsMax keep the file below it.
const fileBytesMax = 199 << 20

// tier is one resolution, and a bucket of the file. Its keys are the start times of its records,
// and its sequence is their number. Records expire by number, so a wrong clock erases nothing.
type tier struct {
	name  string
	stepS int64
	kept  uint64
}

const (
	minuteS = 60
	hourS   = 60 * minuteS
	dayS    = 24 * hourS
)

var tiers = []tier{{"minutes", minuteS, 25 * 60}, {"hours", hourS, 32 * 24}, {"days", dayS, 367}}

func (t tier) floor(unixS int64) int64 { return unixS - unixS%t.stepS }

func key(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(max(n, 0))) }

func numberOf(key []byte) int64 { return int64(binary.BigEndian.Uint64(key)) }

// namesBucket has the Name of each volume that was busy, so that a deleted one can be named.
var namesBucket = []byte("names")

const namesMax = 16384

// file is the bbolt database. It is opened on demand, so that a failure is retried.
type file struct {
	path   string
	noSync bool // for tests
	db     *bolt.DB
	handle *os.File
}

var errDamaged = errors.New("the history was damaged, and starts again")

// use runs a transaction. bbolt panics or faults on a damaged page, which must not end the node.
func (f *file) use(writes bool, work func(*bolt.Tx) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = f.discard(cause)
		}
	}()
	if err = f.open(); err == nil && writes {
		err = f.db.Update(work)
	} else if err == nil {
		err = f.db.View(work)
	}
	// Other errors of the system, such as a full disk, say nothing about the contents.
	errno, ofSystem := errors.AsType[syscall.Errno](err)
	_, ofFile := errors.AsType[*os.PathError](err)
	switch {
	case errno == syscall.EFBIG, errno == syscall.EINVAL, ofFile && !ofSystem: // a page number is garbage
	case errors.Is(err, bolterrors.ErrMaxSizeReached), errors.Is(err, bolterrors.ErrIncompatibleValue):
	case err == nil, ofSystem, f.db != nil, errors.Is(err, bolterrors.ErrTimeout):
		return err
	}
	return f.discard(err)
}

func (f *file) open() (err error) {
	if f.db != nil {
		return nil
	}
	f.db, err = bolt.Open(f.path, 0o600, &bolt.Options{Timeout: time.Second, MaxSize: fileBytesMax, NoSync: f.noSync,
		OpenFile: func(path string, flags int, mode os.FileMode) (_ *os.File, err error) {
			f.handle, err = os.OpenFile(path, flags, mode)
			return f.handle, err
		}})
	if err != nil {
		return err
	}
	f.db.AllocSize = 1 << 20
	return f.db.View(func(tx *bolt.Tx) error {
		seen := map[uint64]bool{}
		f.checkTree(tx, uint64(tx.Cursor().Bucket().Root()), seen)
		return tx.ForEach(func(_ []byte, b *bolt.Bucket) error {
			if b != nil && b.Root() != 0 { // a small bucket has no page of its own
				f.checkTree(tx, uint64(b.Root()), seen)
			}
			return nil
		})
	})
}

// checkTree panics, as bbolt does for other damage, if the pages below one form a cycle. bbolt
// would follow a cycle until the process runs out of memory.
func (f *file) checkTree(tx *bolt.Tx, page uint64, seen map[uint64]bool) {
	// A page has its flags at byte 8, and its count at 10. A branch's element has its child at 8.
	const headerBytes, elementBytes, branchFlag = 16, 16, 1
	b := make([]byte, f.db.Info().PageSize)
	if _, err := f.handle.ReadAt(b, int64(page)*int64(len(b))); err != nil || seen[page] {
		panic(fmt.Sprintf("page %d is unreadable, or is used twice", page))
	}
	if info, _ := tx.Page(int(page)); info == nil || info.Type == "free" {
		panic(fmt.Sprintf("page %d is both used and free", page))
	}
	seen[page] = true
	if binary.NativeEndian.Uint16(b[8:])&branchFlag != 0 {
		for i := range int(binary.NativeEndian.Uint16(b[10:])) {
			f.checkTree(tx, binary.NativeEndian.Uint64(b[headerBytes+i*elementBytes+8:]), seen)
		}
	}
}

// discard deletes the file. After a panic, bbolt may still hold its locks, so it is not closed.
// The truncation frees the space that its mapping would pin.
func (f *file) discard(cause any) error {
	if f.handle != nil {
		_, _ = f.handle.Truncate(0), f.handle.Close() // bbolt may have closed it
	}
	f.db, f.handle = nil, nil
	return errors.Join(fmt.Errorf("%w: %.200v", errDamaged, cause), os.Remove(f.path))
}

func (f *file) close() (err error) {
	if f.db != nil {
		err, f.db = f.db.Close(), nil
	}
	return err
}

// records yields the intact records of a tier that start from fromS and before untilS.
func (t tier) records(tx *bolt.Tx, fromS, untilS int64) iter.Seq[*record] {
	return func(yield func(*record) bool) {
		b := tx.Bucket([]byte(t.name))
		if b == nil {
			return
		}
		c := b.Cursor()
		for k, v := c.Seek(key(fromS)); k != nil; k, v = c.Next() {
			r := decode(v, numberOf(k), t.stepS)
			if r == nil || r.startS < fromS { // a damaged key misleads the search
				continue
			}
			if r.startS >= untilS || !yield(r) {
				return
			}
		}
	}
}

func (t tier) each(tx *bolt.Tx, fromS, untilS int64, visit func(*record)) {
	for r := range t.records(tx, fromS, untilS) {
		visit(r)
	}
}

// reaches reports whether a tier has all that is known about the time since sinceS.
func (t tier) reaches(tx *bolt.Tx, sinceS int64) bool {
	b := tx.Bucket([]byte(t.name))
	if b == nil || b.Sequence() < t.kept {
		return true
	}
	oldest, _ := b.Cursor().First()
	return numberOf(oldest) <= sinceS
}

// insert stores a record, and drops one if there are too many.
func (t tier) insert(tx *bolt.Tx, startS int64, encoded []byte, nowS int64) error {
	b, err := tx.CreateBucketIfNotExists([]byte(t.name))
	if err != nil {
		return err
	}
	b.FillPercent = 1 // records are appended
	isNew := b.Get(key(startS)) == nil
	if err := b.Put(key(startS), encoded); err != nil || !isNew {
		return err
	}
	if b.Sequence() < t.kept {
		return b.SetSequence(b.Sequence() + 1)
	}
	// Records from the future, which a wrong clock has left, expire first.
	c := b.Cursor()
	if newest, _ := c.Last(); numberOf(newest) <= nowS {
		c.First()
	}
	return c.Delete()
}

// put stores a record in tiers[level]. If its predecessor belongs to an earlier interval of the
// next tier, that interval is complete, and is consolidated.
func put(tx *bolt.Tx, level int, startS int64, sum *totals, nowS int64) error {
	t := tiers[level]
	if err := t.insert(tx, startS, sum.encode(startS), nowS); err != nil || level+1 == len(tiers) {
		return err
	}
	c, next := tx.Bucket([]byte(t.name)).Cursor(), tiers[level+1]
	c.Seek(key(startS))
	previous, _ := c.Prev()
	if previous == nil || next.floor(numberOf(previous)) == next.floor(startS) {
		return nil
	}
	fromS, whole, storedSeconds := next.floor(numberOf(previous)), newTotals(), 0.0
	t.each(tx, fromS, fromS+next.stepS, whole.add)
	next.each(tx, fromS, fromS+1, func(r *record) { storedSeconds = r.Seconds })
	if whole.Seconds <= storedSeconds { // another node has supplied it
		return nil
	}
	return put(tx, level+1, fromS, whole, nowS)
}

// putNames stores the names of the busy volumes. If there are too many, those of the oldest
// deleted volumes are dropped.
func putNames(tx *bolt.Tx, busy byID, names map[uint32]Name) error {
	b, err := tx.CreateBucketIfNotExists(namesBucket)
	if err != nil {
		return err
	}
	count := b.Sequence()
	for id := range busy {
		name, known := names[id]
		if !known {
			continue
		}
		text := []byte(name.Address + " " + name.Name)
		if stored := b.Get(key(int64(id))); !bytes.Equal(stored, text) {
			if err := b.Put(key(int64(id)), text); err != nil {
				return err
			}
			if stored == nil {
				count++
			}
		}
	}
	var dropped [][]byte
	c := b.Cursor()
	for k, _ := c.First(); k != nil && count > namesMax; k, _ = c.Next() {
		if _, exists := names[uint32(numberOf(k))]; !exists {
			dropped, count = append(dropped, k), count-1
		}
	}
	for _, k := range dropped {
		err = errors.Join(err, b.Delete(k))
	}
	if count == b.Sequence() {
		return err
	}
	return errors.Join(err, b.SetSequence(count))
}

func storedName(tx *bolt.Tx, id uint32) (name Name) {
	if b := tx.Bucket(namesBucket); b != nil {
		name.Address, name.Name, _ = strings.Cut(string(b.Get(key(int64(id)))), " ")
	}
	return name
}
