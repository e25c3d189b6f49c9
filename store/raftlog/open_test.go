package raftlog

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// smallLog returns an open log with a snapshot at 5, the entries 6 to 9, and a vote.
func smallLog(t *testing.T) (path string, l *Log) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "raft.db")
	l = mustOpen(t, path)
	mustWrite(t, l, Batch{Snapshot: snapshot(5, 1), Entries: entries(6, 9, 1), HardState: hard(1, 1, 6)})
	return path, l
}

func editFile(t *testing.T, path string, edit func(content []byte) []byte) {
	t.Helper()
	must(t, os.WriteFile(path, edit(readFiles(t, path).log), 0o600))
}

func TestALogWithInconsistentContentsDoesNotOpen(t *testing.T) {
	set := func(bucket, key, value []byte) func(*bbolt.Tx) error {
		return func(tx *bbolt.Tx) error { return tx.Bucket(bucket).Put(key, value) }
	}
	setEntry := func(key []byte, index uint64) func(*bbolt.Tx) error {
		return func(tx *bbolt.Tx) error { return putProto(tx.Bucket(bucketLog), key, entry(index, 1)) }
	}
	setSnapshot := func(index uint64) func(*bbolt.Tx) error {
		return func(tx *bbolt.Tx) error { return putProto(tx.Bucket(bucketState), keySnapshot, snapshot(index, 1)) }
	}
	without := func(bucket []byte) func(*bbolt.Tx) error {
		return func(tx *bbolt.Tx) error { return tx.DeleteBucket(bucket) }
	}
	for name, c := range map[string]struct {
		edit    func(*bbolt.Tx) error
		corrupt bool
		says    string
	}{
		"no format":                 {without(bucketFormat), false, "bucket"},
		"no values":                 {without(bucketMeta), true, "bucket meta is missing"},
		"a later format":            {set(bucketFormat, keyVersion, []byte{2}), false, "format version"},
		"a longer format version":   {set(bucketFormat, keyVersion, []byte{1, 0}), false, "format version"},
		"a truncated vote":          {set(bucketState, keyHard, []byte{1}), true, "hard state: checksum"},
		"a malformed vote":          {set(bucketState, keyHard, seal([]byte{0xff})), true, "hard state: corrupt"},
		"a damaged snapshot":        {set(bucketState, keySnapshot, []byte("damaged")), true, "snapshot: checksum"},
		"a truncated base":          {set(bucketState, keyBase, seal(indexKey(5))), true, "base: corrupt"},
		"a damaged entry":           {set(bucketLog, indexKey(7), []byte("damaged")), true, "checksum"},
		"a key that is no index":    {setEntry(append(indexKey(10), 0), 10), true, "where 10 belongs"},
		"an entry under a bad key":  {setEntry(indexKey(11), 10), true, "where 10 belongs"},
		"a gap in the log":          {setEntry(indexKey(11), 11), true, "where 10 belongs"},
		"a gap after the snapshot":  {setSnapshot(4), true, "snapshot at 4"},
		"a snapshot beyond the log": {setSnapshot(10), true, "snapshot at 10"},
	} {
		t.Run(name, func(t *testing.T) {
			path, l := smallLog(t)
			must(t, l.db.Update(c.edit))
			mustClose(t, l)
			_, err := Open(path)
			if err == nil || errors.Is(err, ErrCorrupt) != c.corrupt || !strings.Contains(err.Error(), c.says) {
				t.Fatalf("%v, want %q", err, c.says)
			}
		})
	}
}

// Verify needs the file's lock, so it also shows that the failed Open has released that lock.
func TestOpenAndVerifyAgreeOnDamage(t *testing.T) {
	page := os.Getpagesize()
	for name, c := range map[string]struct {
		damage func(content []byte) []byte
		want   error
	}{
		"the key of the vote": {func(b []byte) []byte {
			return bytes.ReplaceAll(b, keyHard, []byte("herd"))
		}, ErrCorrupt},
		"both meta pages": {func(b []byte) []byte {
			clear(b[:2*page])
			return b
		}, berrors.ErrInvalid},
		"the free list": {func(b []byte) []byte {
			m := readMetas(bytes.NewReader(b))
			order.PutUint64(b[int(m.newest().freeList())*page+headerBytes:], m.newest().root())
			return b
		}, ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			path, l := smallLog(t)
			mustClose(t, l)
			editFile(t, path, c.damage)
			_, opening := Open(path)
			for _, err := range []error{opening, Verify(path)} {
				if !errors.Is(err, ErrCorrupt) || !errors.Is(err, c.want) {
					t.Errorf("%v, want %v", err, c.want)
				}
			}
		})
	}
}

func TestVerifyChangesNothing(t *testing.T) {
	path, l := smallLog(t)
	if err := Verify(path); !errors.Is(err, berrors.ErrTimeout) {
		t.Errorf("a log that is in use: %v", err)
	}
	mustClose(t, l)
	companion := path + NewestSuffix
	must(t, os.Rename(companion, companion+".away"))
	if err := Verify(path); err != nil {
		t.Errorf("a log of an older release: %v", err)
	}
	must(t, os.Mkdir(companion, 0o700))
	if err := Verify(path); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("an unreadable companion file: %v", err)
	}
	must(t, os.Remove(companion))
	must(t, os.Rename(companion+".away", companion))
	editFile(t, path, func(b []byte) []byte { return append(make([]byte, metaBytes), b[metaBytes:]...) })
	before := readFiles(t, path)
	if err := Verify(path); err != nil || !bytes.Equal(readFiles(t, path).log, before.log) {
		t.Errorf("a meta page that Open can restore: %v, or the log has changed", err)
	}
	if err := Verify(path + ".absent"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no log: %v", err)
	}
	t.Chdir(t.TempDir()) // a copy must not end up in the source tree
	t.Setenv("TMPDIR", path+".absent")
	if err := Verify(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no directory for the copy: %v", err)
	}
}

// An operator would discard a log that is called corrupt.
func TestAnInaccessibleFileIsNotCalledCorrupt(t *testing.T) {
	for name, c := range map[string]struct {
		obstruct func(path string) error
		want     error
	}{
		"the companion file cannot be written": {func(path string) error {
			return os.Mkdir(path+NewestSuffix, 0o700)
		}, syscall.EISDIR},
		"the companion file is needed and cannot be read": {func(path string) error {
			content, err := os.ReadFile(path)
			clear(content[:metaBytes])
			loop := os.Symlink(path+NewestSuffix, path+NewestSuffix)
			return errors.Join(err, loop, os.WriteFile(path, content, 0o600))
		}, syscall.ELOOP},
		"the name for a new log is taken": {func(path string) error {
			return errors.Join(os.Remove(path), os.MkdirAll(filepath.Join(path+".new", "file"), 0o700))
		}, syscall.ENOTEMPTY},
		"there is no directory": {func(path string) error { return os.RemoveAll(filepath.Dir(path)) }, fs.ErrNotExist},
	} {
		t.Run(name, func(t *testing.T) {
			path, l := smallLog(t)
			mustClose(t, l)
			must(t, os.Remove(path+NewestSuffix))
			must(t, c.obstruct(path))
			if _, err := Open(path); !errors.Is(err, c.want) || errors.Is(err, ErrCorrupt) {
				t.Errorf("%v, want %v", err, c.want)
			}
		})
	}
}

func TestAnInterruptedCreationLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "raft.db")
	must(t, os.WriteFile(path+".new", []byte("a part of a log"), 0o600))
	l := mustOpen(t, path)
	mustClose(t, l)
	if names, err := os.ReadDir(dir); err != nil || len(names) != 2 {
		t.Errorf("the directory has %v: %v", names, err)
	}
	if l.room < roomAhead {
		t.Errorf("only %d bytes are preallocated", l.room)
	}
}

// bbolt refuses to write or delete a key under which it has a bucket.
func TestAWriteFailsIfAnyOfItsPartsDoes(t *testing.T) {
	for name, c := range map[string]struct {
		bucket, key []byte
		batch       Batch
	}{
		"the snapshot":          {bucketState, keySnapshot, Batch{Snapshot: snapshot(7, 1)}},
		"the vote":              {bucketState, keyHard, Batch{HardState: hard(2, 2, 6)}},
		"the padding":           {bucketState, []byte("padding2"), Batch{HardState: hard(2, 2, 6)}},
		"a value":               {bucketMeta, []byte("k"), Batch{Meta: []KV{{"k", []byte{1}}}}},
		"an entry":              {bucketLog, indexKey(10), Batch{Entries: entries(10, 10, 1)}},
		"dropping the log":      {bucketLog, indexKey(8), Batch{Snapshot: snapshot(20, 2)}},
		"dropping its tail":     {bucketLog, indexKey(8), Batch{Entries: entries(7, 7, 2)}},
		"dropping its old part": {bucketLog, indexKey(6), Batch{Snapshot: snapshot(7, 1), Compact: 7}},
	} {
		t.Run(name, func(t *testing.T) {
			_, l := smallLog(t)
			defer mustClose(t, l)
			must(t, l.db.Update(func(tx *bbolt.Tx) error {
				deleted := tx.Bucket(c.bucket).Delete(c.key)
				_, err := tx.Bucket(c.bucket).CreateBucket(c.key)
				return errors.Join(deleted, err)
			}))
			before := dump(t, l)
			if err := l.Write(c.batch); !errors.Is(err, berrors.ErrIncompatibleValue) || dump(t, l) != before {
				t.Errorf("%v; the log holds\n%s", err, dump(t, l))
			}
		})
	}
}

func TestAFailureOfTheCompanionFileEndsTheLog(t *testing.T) {
	t.Run("its sync", func(t *testing.T) {
		_, l := smallLog(t)
		defer mustClose(t, l)
		must(t, l.newest.wait())
		l.newest.syncing = make(chan error, 1)
		l.newest.syncing <- io.ErrShortWrite
		if err := l.Write(Batch{HardState: hard(2, 2, 6)}); !errors.Is(err, io.ErrShortWrite) {
			t.Errorf("the next write returns %v", err)
		}
	})
	t.Run("its write", func(t *testing.T) {
		_, l := smallLog(t)
		must(t, l.newest.close())
		for _, err := range []error{l.Write(Batch{HardState: hard(2, 2, 6)}), l.Close()} {
			if !errors.Is(err, fs.ErrClosed) {
				t.Errorf("the log returns %v", err)
			}
		}
	})
}

func TestADamagedMetaPageWithoutARecordIsExplained(t *testing.T) {
	path, l := smallLog(t)
	mustClose(t, l)
	damaged := files{log: readFiles(t, path).log}
	damaged.log[40]++
	if _, err := damaged.opened(t); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "meta pages") {
		t.Error(err)
	}
}

// The companion file has a record for each of the last two transactions.
func TestADamagedMetaPageIsRestoredFromTheNewestRecord(t *testing.T) {
	path, l := smallLog(t)
	for term := uint64(2); term < 4; term++ {
		mustWrite(t, l, Batch{HardState: hard(term, 2, 6)})
		must(t, l.newest.wait())
		damaged, m := readFiles(t, path), readMetas(l.file)
		damaged.log[int(m.newest().transaction()%2)*os.Getpagesize()+40]++
		if got, err := damaged.opened(t); err != nil || got != dump(t, l) {
			t.Errorf("after the vote in term %d: %v\n%s", term, err, got)
		}
	}
	mustClose(t, l)
}
