package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"syscall"
)

// NewestSuffix is the end of the name of the file that lies beside a log and says which transaction
// is its newest one.
//
// bbolt writes its two meta pages by turns. If the newest is damaged it continues from the other
// one, without the last transaction: a vote or an entry that others rely on. So each transaction
// leaves a record with both meta pages, and a digest of what the log then holds. It becomes durable
// before the next transaction begins. A damaged meta page is restored from the record that has the
// other one.
//
// A release that does not know this file leaves it as it is, and the log's transactions then go
// beyond it. Such a record says nothing.
const NewestSuffix = ".newest"

const (
	newestMagic = "CLADERLN"
	// recordBytes: magic, CRC-32C of what follows, digest, both meta pages.
	recordBytes = 8 + 4 + 4 + 2*metaBytes
	// recordSpace keeps the two records, which are written by turns, in different sectors.
	recordSpace = 4096
)

// record describes a log as of its newest transaction.
type record struct {
	metas  metas
	digest uint32
}

func (r *record) encode() []byte {
	b := append(make([]byte, 0, recordBytes), newestMagic...)
	b = append(b, 0, 0, 0, 0)
	b = binary.BigEndian.AppendUint32(b, r.digest)
	b = append(append(b, r.metas[0][:]...), r.metas[1][:]...)
	binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

func decodeRecord(b []byte) (r record, ok bool) {
	if len(b) != recordBytes || !bytes.HasPrefix(b, []byte(newestMagic)) ||
		binary.BigEndian.Uint32(b[8:]) != crc32.Checksum(b[12:], castagnoli) {
		return r, false
	}
	r.digest = binary.BigEndian.Uint32(b[12:])
	copy(r.metas[0][:], b[16:])
	copy(r.metas[1][:], b[16+metaBytes:])
	return r, r.metas[0].valid() && r.metas[1].valid()
}

// newest is the open file with the records.
type newest struct {
	f       *os.File
	syncing chan error // the result of the last record's sync; nil: none
}

func openNewest(path string) (*newest, error) {
	f, err := os.OpenFile(path+NewestSuffix, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	return &newest{f: f}, nil
}

// readRecord returns the newest record beside a log, nil if there is none.
func readRecord(path string) (*record, error) {
	f, err := os.Open(path + NewestSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	var found *record
	for slot := range int64(2) {
		b := make([]byte, recordBytes)
		if _, err := f.ReadAt(b, slot*recordSpace); err != nil {
			continue // it may be the one that a power cut has prevented
		}
		if r, ok := decodeRecord(b); ok &&
			(found == nil || r.metas.newest().transaction() > found.metas.newest().transaction()) {
			found = &r
		}
	}
	return found, nil
}

// write writes the record of a transaction that is durable. It returns before the record is, and
// before the log has space for the next.
func (n *newest) write(r *record, sync bool, reserve func()) error {
	_, err := n.f.WriteAt(r.encode(), int64(r.metas.newest().transaction()%2)*recordSpace)
	if errors.Is(err, syscall.ENOSPC) {
		// The log continues without a record, as those of older releases do. An older record must
		// not stay: mend would go back to it.
		err = n.f.Truncate(0)
	}
	if err != nil {
		return err
	}
	if sync {
		done := make(chan error, 1)
		n.syncing = done
		go func() {
			reserve()
			done <- n.f.Sync()
		}()
	}
	return nil
}

// wait returns when the last record is durable.
func (n *newest) wait() error {
	if n.syncing == nil {
		return nil
	}
	err := <-n.syncing
	n.syncing = nil
	return err
}

func (n *newest) close() error { return errors.Join(n.wait(), n.f.Close()) }

// mend restores a damaged meta page. Without a record that fits, the damaged page may have been the
// newest, and the log must not be used.
func mend(f *os.File, m metas, r *record) (metas, error) {
	if m[0].valid() == m[1].valid() {
		return m, nil // nothing is damaged, or nothing is left
	}
	bad := 0
	if m[0].valid() {
		bad = 1
	}
	if r == nil || r.metas[1-bad] != m[1-bad] {
		return m, fmt.Errorf("one of the two meta pages is damaged, and it may have been the newest: %w", ErrCorrupt)
	}
	m[bad] = r.metas[bad]
	page := make([]byte, m[bad].pageSize())
	copy(page, m[bad][:])
	if _, err := f.WriteAt(page, int64(bad)*m[bad].pageSize()); err != nil {
		return m, err
	}
	return m, f.Sync()
}

// digest covers what damage to keys could hide without any checksum that does not fit.
func (im *image) digest() uint32 {
	be := binary.BigEndian
	b := make([]byte, 0, 256)
	snap, last := im.snapshot.GetMetadata(), im.last()
	lastTerm, _ := im.term(last) // it exists
	for _, x := range []uint64{im.hard.GetTerm(), im.hard.GetVote(), im.hard.GetCommit(), im.base.index, im.base.term,
		last, lastTerm, snap.GetIndex(), snap.GetTerm()} {
		b = be.AppendUint64(b, x)
	}
	for _, kv := range im.meta {
		b = append(be.AppendUint32(b, uint32(len(kv.Key))), kv.Key...)
		b = append(be.AppendUint32(b, uint32(len(kv.Value))), kv.Value...)
	}
	return crc32.Checksum(b, castagnoli)
}
