package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const (
	formatVersion   = 1
	lockTimeout     = 2 * time.Second
	initialMapBytes = 64 << 20 // room to grow before a write has to wait for readers and map anew
)

var (
	bucketFormat = []byte("format")
	bucketLog    = []byte("log")
	bucketState  = []byte("state")
	bucketMeta   = []byte("meta")
	keyVersion   = []byte("version")
	keyHard      = []byte("hard")
	keyBase      = []byte("base")
	keySnapshot  = []byte("snapshot")
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
)

// ErrCorrupt says that the file holds what no Log wrote. The node must not start: a Raft vote or log entry that is forgotten can
// cost data that a majority has acknowledged.
var ErrCorrupt = errors.New("corrupt")

// Log is the durable Raft log of a node.
type Log struct {
	reader
	db     *bbolt.DB
	file   *os.File // of db
	newest *newest
	room   int64 // allocated for file
	err    error // first failure; final
	broken bool  // db holds its locks for ever, because it has panicked
}

// Open opens the file at path, or makes it, and reads it whole. Another process that has it open is an error.
func Open(path string) (*Log, error) {
	err := settle(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = create(path)
	}
	if err != nil {
		return nil, fmt.Errorf("raftlog: open %s: %w", path, err)
	}
	return open(path)
}

// create makes the file under another name first: with a part of one, as a full file system leaves it, no node would ever start.
func create(path string) error {
	made := path + ".new"
	if err := remove(made); err != nil {
		return err
	}
	l, err := open(made)
	if err == nil {
		err = l.Close()
	}
	if err == nil {
		err = os.Remove(made + NewestSuffix)
	}
	if err == nil {
		err = os.Rename(made, path)
	}
	return err
}

// remove removes a log that is not open.
func remove(path string) error {
	for _, name := range []string{path, path + NewestSuffix} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func open(path string) (*Log, error) {
	l := &Log{}
	err := l.guard(func() error { return l.open(path) })
	if err != nil {
		l.drop() // the first error says more
		for _, damage := range []error{berrors.ErrInvalid, berrors.ErrChecksum, berrors.ErrVersionMismatch} {
			if errors.Is(err, damage) {
				err = fmt.Errorf("%w: %w", ErrCorrupt, err)
			}
		}
		return nil, fmt.Errorf("raftlog: open %s: %w", path, err)
	}
	return l, nil
}

func (l *Log) open(path string) error {
	was, err := readRecord(path)
	if err != nil {
		return err
	}
	var found metas
	look := func(name string, flag int, mode os.FileMode) (*os.File, error) {
		f, err := os.OpenFile(name, flag, mode) //nolint:gosec // bbolt's own choice
		if err != nil {
			return nil, err
		}
		l.file = f
		if err = lock(f, lockTimeout); err == nil {
			found, err = check(f, was)
		}
		if err != nil {
			return nil, err
		}
		return f, nil
	}
	options := &bbolt.Options{Timeout: lockTimeout, InitialMmapSize: initialMapBytes, OpenFile: look}
	if l.db, err = bbolt.Open(path, 0o600, options); err != nil {
		return err
	}
	if err := l.prepare(); err != nil {
		return err
	}
	if err := l.db.View(l.load); err != nil {
		return err
	}
	if was != nil && was.metas == found && was.digest != l.im.digest() {
		return fmt.Errorf("it has lost entries: %w", ErrCorrupt)
	}
	if l.newest, err = openNewest(path); err != nil {
		return err
	}
	return l.record(&l.im)
}

// check makes sure that bbolt can rely on a file: see pages.go. It returns the meta pages.
func check(f *os.File, was *record) (metas, error) {
	if info, err := f.Stat(); err != nil || info.Size() == 0 {
		return metas{}, err // bbolt makes a new one
	}
	m, err := mend(f, readMetas(f), was)
	if err == nil && m.newest().valid() { // otherwise bbolt says what is wrong
		err = checkPages(f, m.newest())
	}
	return m, err
}

// record notes that im is durable.
func (l *Log) record(im *image) error {
	m := readMetas(l.file)
	return l.newest.write(&record{m, im.digest()}, !l.db.NoSync, func() { l.makeRoom(int64(m.newest().end()) * m.newest().pageSize()) })
}

const (
	roomStep = 32 << 20
	// roomAhead is how much more than it uses the log has at least, if the file system had it.
	roomAhead = 16 << 20
)

// makeRoom allocates room for the log ahead of its use, so that a node goes on while the file system is full. Without room it tries again after the next
// write.
func (l *Log) makeRoom(used int64) {
	if l.room >= used+roomAhead {
		return
	}
	want := (used + roomAhead + roomStep - 1) / roomStep * roomStep
	if allocate(l.file, want) == nil {
		l.room = want
	}
}

// guard calls f, which uses db. What bbolt cannot read, or finds damaged, ends in a panic.
func (l *Log) guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // bbolt reads through a memory map: a bad sector is a fault
	defer func() {
		if r := recover(); r != nil {
			l.broken = true
			err = fmt.Errorf("%w: %v", ErrCorrupt, r)
		}
	}()
	return f()
}

// drop closes everything after an error.
func (l *Log) drop() {
	if l.newest != nil {
		_ = l.newest.close()
	}
	if l.db != nil && !l.broken {
		_ = l.db.Close()
	} else if l.file != nil {
		_ = l.file.Close() // and with it the lock
	}
}

// prepare makes the buckets of a new file; an existing one is not written to.
func (l *Log) prepare() error {
	fresh := false
	err := l.db.View(func(tx *bbolt.Tx) error {
		fresh = tx.Bucket(bucketFormat) == nil
		return nil
	})
	if err != nil || !fresh {
		return err
	}
	return l.db.Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{bucketFormat, bucketLog, bucketState, bucketMeta} {
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		return tx.Bucket(bucketFormat).Put(keyVersion, []byte{formatVersion})
	})
}

// load reads the whole file into the image.
func (l *Log) load(tx *bbolt.Tx) error {
	for _, name := range [][]byte{bucketFormat, bucketLog, bucketState, bucketMeta} {
		if tx.Bucket(name) == nil {
			return fmt.Errorf("bucket %s is missing: %w", name, ErrCorrupt)
		}
	}
	if v := tx.Bucket(bucketFormat).Get(keyVersion); len(v) != 1 || v[0] != formatVersion {
		return fmt.Errorf("format version %v, this binary knows %d", v, formatVersion)
	}
	st, im := tx.Bucket(bucketState), &l.im
	if raw := st.Get(keyHard); raw != nil {
		im.hard = &raftpb.HardState{}
		if err := unsealProto(raw, im.hard); err != nil {
			return fmt.Errorf("hard state: %w", err)
		}
	}
	if raw := st.Get(keySnapshot); raw != nil {
		im.snapshot = &raftpb.Snapshot{}
		if err := unsealProto(raw, im.snapshot); err != nil {
			return fmt.Errorf("snapshot: %w", err)
		}
	}
	if raw := st.Get(keyBase); raw != nil {
		b, err := unseal(raw)
		if err != nil || len(b) != 16 {
			return fmt.Errorf("base: %w", ErrCorrupt)
		}
		im.base = entryID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
	}
	err := tx.Bucket(bucketLog).ForEach(func(k, v []byte) error {
		e := &raftpb.Entry{}
		if err := unsealProto(v, e); err != nil {
			return fmt.Errorf("entry %x: %w", k, err)
		}
		if len(k) != 8 || binary.BigEndian.Uint64(k) != e.GetIndex() || e.GetIndex() != im.last()+1 {
			return fmt.Errorf("entry %x where %d belongs: %w", k, im.last()+1, ErrCorrupt)
		}
		im.ents = append(im.ents, e)
		return nil
	})
	if err != nil {
		return err
	}
	if i := im.snapshot.GetMetadata().GetIndex(); i < im.base.index || i > im.last() {
		return fmt.Errorf("snapshot at %d, log %d..%d: %w", i, im.base.index+1, im.last(), ErrCorrupt)
	}
	return tx.Bucket(bucketMeta).ForEach(func(k, v []byte) error {
		b, err := unseal(v)
		if err != nil {
			return fmt.Errorf("meta %q: %w", k, err)
		}
		im.meta = append(im.meta, KV{string(k), append([]byte{}, b...)})
		return nil
	})
}

// Write makes the batches durable together, in one transaction, and then visible to readers. After an error the node must
// stop: every further Write fails as well. One goroutine at a time.
func (l *Log) Write(batches ...Batch) error {
	if l.err != nil {
		return l.err
	}
	l.mu.Lock()
	im := l.im
	l.mu.Unlock()
	next, changes, err := im.applyAll(batches)
	if err == nil {
		err = l.newest.wait()
	}
	if err == nil {
		err = l.guard(func() error { return l.commit(batches, changes, next.base) })
	}
	if err == nil {
		err = l.record(&next)
	}
	if err != nil {
		l.err = fmt.Errorf("raftlog: write %d batches: %w", len(batches), err)
		return l.err
	}
	l.mu.Lock()
	l.im = next
	l.mu.Unlock()
	return nil
}

func (l *Log) commit(batches []Batch, changes []change, base entryID) error {
	return l.db.Update(func(tx *bbolt.Tx) error {
		for i := range changes {
			if err := put(tx, &batches[i], &changes[i]); err != nil {
				return err
			}
		}
		if err := separateSnapshot(tx.Bucket(bucketState)); err != nil {
			return err
		}
		return putBase(tx, base)
	})
}

// separateSnapshot adds empty keys that sort between the hard state and the snapshot. bbolt
// rewrites a whole leaf for each change, and splits no leaf of fewer than five keys. So without
// them, every commit would write the snapshot, which can be several megabytes. Earlier releases
// ignore these keys, but would not find the snapshot in a bucket of its own.
func separateSnapshot(state *bbolt.Bucket) error {
	for _, key := range []string{"padding1", "padding2", "padding3"} {
		if state.Get([]byte(key)) != nil {
			continue
		}
		if err := state.Put([]byte(key), []byte{}); err != nil {
			return err
		}
	}
	return nil
}

// Failed returns the error of the write that failed, or nil.
func (l *Log) Failed() error { return l.err }

// Close closes the file.
func (l *Log) Close() error {
	if l.broken {
		l.drop()
		return nil // Write has returned the error
	}
	if err := errors.Join(l.newest.close(), l.db.Close()); err != nil {
		return fmt.Errorf("raftlog: close: %w", err)
	}
	return nil
}

// put repeats one change in the file.
func put(tx *bbolt.Tx, b *Batch, c *change) error {
	log, st := tx.Bucket(bucketLog), tx.Bucket(bucketState)
	if c.reset {
		if err := drop(log, 0, ^uint64(0)); err != nil {
			return err
		}
	}
	if c.snapshot {
		if err := putProto(st, keySnapshot, b.Snapshot); err != nil {
			return err
		}
	}
	if c.from != 0 {
		if err := drop(log, c.from, ^uint64(0)); err != nil {
			return err
		}
	}
	for _, e := range c.put {
		if err := putProto(log, indexKey(e.GetIndex()), e); err != nil {
			return err
		}
	}
	if c.hard {
		if err := putProto(st, keyHard, b.HardState); err != nil {
			return err
		}
	}
	if c.compact != 0 {
		if err := drop(log, 0, c.compact); err != nil {
			return err
		}
	}
	meta := tx.Bucket(bucketMeta)
	for _, kv := range c.meta {
		var err error
		if kv.Value == nil {
			err = meta.Delete([]byte(kv.Key))
		} else {
			err = meta.Put([]byte(kv.Key), seal(kv.Value))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func putBase(tx *bbolt.Tx, id entryID) error {
	b := binary.BigEndian.AppendUint64(nil, id.index)
	want := seal(binary.BigEndian.AppendUint64(b, id.term))
	st := tx.Bucket(bucketState)
	if string(st.Get(keyBase)) == string(want) {
		return nil
	}
	return st.Put(keyBase, want)
}

// drop deletes the entries from..to.
func drop(log *bbolt.Bucket, from, to uint64) error {
	var keys [][]byte
	c := log.Cursor()
	for k, _ := c.Seek(indexKey(from)); k != nil && binary.BigEndian.Uint64(k) <= to; k, _ = c.Next() {
		keys = append(keys, append([]byte{}, k...))
	}
	for _, k := range keys { // not through the cursor: deleting moves it
		if err := log.Delete(k); err != nil {
			return err
		}
	}
	return nil
}

func indexKey(i uint64) []byte { return binary.BigEndian.AppendUint64(nil, i) }

func seal(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(b)), crc32.Checksum(b, castagnoli)), b...)
}

func unseal(raw []byte) ([]byte, error) {
	if len(raw) < 4 || crc32.Checksum(raw[4:], castagnoli) != binary.BigEndian.Uint32(raw) {
		return nil, fmt.Errorf("checksum: %w", ErrCorrupt)
	}
	return raw[4:], nil
}

func putProto(b *bbolt.Bucket, key []byte, m proto.Message) error {
	raw, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	return b.Put(key, seal(raw))
}

func unsealProto(raw []byte, m proto.Message) error {
	b, err := unseal(raw)
	if err != nil {
		return err
	}
	if err := proto.Unmarshal(b, m); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}
