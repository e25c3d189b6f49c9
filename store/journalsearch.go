package store

import (
	"bytes"
	"encoding/binary"

	"clade/store/device"
)

// An invalid group is the journal's torn end, unless a later group exists (S1). Damage may have any
// length, so recovery searches the free space for such a group. That takes a hard disk 7 s, and a
// capped disk up to a minute. A slow disk may therefore stop at a page that is older than the
// invalid group (S26): groups are written without gaps, so none lies beyond it.
//
// A drive that ignores flushes can keep an old page before a later group. If the search misses that
// group, nothing ever reads it. The drive might as well have lost it too, and the rules for lost
// batches cover that case (docs/dev/power-cuts.md).

const (
	// A disk is slow if it takes longer to read a MiB. Others search 1 GiB within 2.6 s.
	slowMiBNs = 2_500_000
	// Every disk searches this far. Format puts a mark at each multiple, because a new journal has
	// no old groups.
	searchBytesMin = 8 << 20
	markMagic      = 0x4D4A_4C43 // "CLJM"
)

// journalMark returns the page that shows that no group has been written at its place.
func journalMark(uuid [16]byte) []byte {
	page := make([]byte, pageBytes)
	binary.LittleEndian.PutUint32(page, markMagic)
	copy(page[8:], uuid[:])
	return page
}

// gaplessBytes returns how much of the journal each round overwrites. In the rest, a group that
// does not fit leaves old pages behind.
func (j *journal) gaplessBytes() int64 { return j.size - j.groupBytesLimit() }

// journalMarks returns the writes that mark a new journal.
func (s *super) journalMarks() (writes []patch) {
	j := journal{size: int64(s.journalBytes)}
	for off := int64(searchBytesMin); off < j.gaplessBytes(); off += searchBytesMin {
		writes = append(writes, patch{s.journalOffset() + off, journalMark(s.UUID)})
	}
	return writes
}

// laterThan reports whether the journal holds a valid group which proves that groups after lsn had
// been synced. That is a later group of the same life, as at most one group is not synced (S1). Or
// it is any group of a later life, which begins with a durable checkpoint (S10), so the newest
// superblock must be lost. Unreadable pages prove nothing, since most of the journal is free space;
// their number is returned. The next life gets a higher number than all that were found, so that it
// does not take their groups for its own.
//
// It searches all space but that from tail to head, which the caller has read.
func (j *journal) laterThan(lsn uint64) (later bool, unread int) {
	return j.search(lsn, func(int64) bool { return false })
}

// tornAt reports whether the journal has no group later than lsn. A slow disk searches only as far
// as it must.
func (j *journal) tornAt(lsn uint64) bool {
	clock := j.recovery.clock
	if clock == nil {
		clock = func() int64 { return 0 }
	}
	beganNs := clock()
	later, _ := j.search(lsn, func(searched int64) bool {
		return searched >= searchBytesMin && clock()-beganNs > (searched>>20)*slowMiBNs
	})
	return !later
}

// search is laterThan. If hurried returns true, it may end early.
func (j *journal) search(lsn uint64, hurried func(searched int64) bool) (later bool, unread int) {
	const chunk = 1 << 20
	b, release := device.Scratch(chunk)
	defer release()
	mine, used, mark := j.incarnation, j.used(), journalMark(j.uuid)
	for done := used; done < j.size; {
		off := (j.tail.off + done) % j.size
		part := b[:min(chunk, j.size-off, j.size-done)]
		mayEnd := hurried(done-used) && off+chunk < j.gaplessBytes()
		done += int64(len(part))
		j.recovery.progress.journalRead(done, j.size)
		// Bypass the page cache: the journal holds up to 1 GiB, and is read only once.
		each := device.ReadPast(j.dev, part, j.base+off) != nil
		for at := 0; at < len(part); at += pageBytes {
			page := part[at : at+pageBytes]
			if each && device.ReadFull(j.dev, page, j.base+off+int64(at)) != nil {
				unread++
				continue
			}
			incarnation := binary.LittleEndian.Uint64(page[24:])
			old := incarnation < mine || (incarnation == mine && binary.LittleEndian.Uint64(page[32:]) <= lsn)
			if old && (later || !mayEnd) {
				continue // reading the rest of each old group's meta part would cost a seek
			}
			h, whole, err := j.parseHeader(page, off+int64(at))
			switch {
			case err != nil: // its other pages are counted where they lie
			case old && (whole || bytes.Equal(page, mark)):
				j.recovery.progress.journalRead(j.size, j.size)
				return false, unread
			case whole:
				later, j.incarnation = true, max(j.incarnation, h.incarnation)
			}
		}
	}
	return later, unread
}
