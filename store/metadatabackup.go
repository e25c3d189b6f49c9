package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"clade/raid"
	"clade/store/device"
)

// Each disk carries two backups of the cluster metadata, written alternately, so that a cluster can
// be recovered from its disks alone. They are stored at the ends of the two image slots, in the
// space that is reserved for future volumes. Releases without backups never read that space, and
// write there only the lists of long resyncs. The contents of a backup are opaque here.
//
//	image A  | state | lists |  ...  | copy, padded with zeros to 4 KiB | its last page |
//
// The last page:
//
//	 0  magic "CLADECPY"       16  seq u64               44  crc u32 of the copy
//	 8  crc u32 of 12..47      24  uuid [16] of the disk
//	12  version u32            40  length u32
const (
	copyMagic     = "CLADECPY"
	copyVersion   = 1
	copyLastBytes = 48
)

// ErrNoBackupSpace says that a disk has no space for a metadata backup: the disk is small, and the
// cluster is large.
var ErrNoBackupSpace = errors.New("no space for a metadata backup")

// savedBackup is one of a disk's two metadata backups.
type savedBackup struct {
	seq   uint64
	bytes int64    // its length on the disk, with its last page; 0: there is none
	job   *FillJob // the job that writes it; nil: it is durable
}

// FillJob makes one metadata backup durable. The holder of the disk begins and ends it; any
// goroutine may run it.
type FillJob struct {
	dev   device.Device
	data  []byte
	uuid  [16]byte
	seq   uint64
	end   int64 // end of its place
	which int
	once  sync.Once // an image may need the place while the job runs, and then runs it first
	err   error
}

// Run does the job, once. Its error goes to EndCopy.
func (j *FillJob) Run() error {
	j.once.Do(func() {
		b := encodeCopy(j.data, j.seq, j.uuid)
		j.err = device.WriteDurable(j.dev, b, j.end-int64(len(b)))
	})
	return j.err
}

// backupBytes returns the length of a backup of n bytes on the disk.
func backupBytes(n int) int64 { return (int64(n)+pageBytes-1)/pageBytes*pageBytes + pageBytes }

func encodeCopy(data []byte, seq uint64, uuid [16]byte) []byte {
	n := backupBytes(len(data))
	b := device.AlignedBytes(int(n))[:n]
	copy(b, data)
	last := append(b[n-pageBytes:n-pageBytes], copyMagic...)
	le := binary.LittleEndian
	last = le.AppendUint32(last, 0)
	last = le.AppendUint32(last, copyVersion)
	last = le.AppendUint64(last, seq)
	last = append(last, uuid[:]...)
	last = le.AppendUint32(last, uint32(len(data)))
	last = le.AppendUint32(last, raid.ChecksumOf(data))
	le.PutUint32(last[8:], raid.ChecksumOf(last[12:copyLastBytes]))
	return b
}

// BeginCopy returns a job that makes data durable as the disk's newest metadata backup. The
// previous backup stays until it has ended. Only one job may exist at a time.
func (d *Disk) BeginCopy(data []byte) (*FillJob, error) {
	if d.failed != nil {
		return nil, d.failed
	}
	at, copies := 0, &d.saved.backups
	if copies[0].bytes > 0 && (copies[1].bytes == 0 || copies[0].seq > copies[1].seq) {
		at = 1
	}
	takes := backupBytes(len(data))
	free := int64(d.super.imageBytes) - int64(d.space.stateBytes(0, 0))
	if takes > free {
		return nil, fmt.Errorf("store: disk %d has %w: that takes %d KiB, and there are %d",
			d.super.Disk, ErrNoBackupSpace, takes>>10, max(free, 0)>>10)
	}
	job := &FillJob{dev: d.dev, data: data, uuid: d.super.UUID, seq: 1 + max(copies[0].seq, copies[1].seq),
		end: d.super.backupEnd(at), which: at}
	copies[at] = savedBackup{seq: job.seq, bytes: takes, job: job}
	return job, nil
}

// EndCopy ends a job. After an error the previous backup is still there, and the disk stays in use:
// only errors of the journal count against it.
func (d *Disk) EndCopy(job *FillJob, err error) {
	c := &d.saved.backups[job.which]
	switch {
	case c.job != job: // an image needed the place
	case err != nil:
		*c = savedBackup{}
	default:
		c.job = nil
	}
}

// spaceAfterImage returns how much may be written behind an image of n bytes. If the image, or the
// lists that must be complete, need the space of the backup, they get it: the state of the disk's
// own volumes comes first.
func (c *checkpoints) spaceAfterImage(which uint32, n int) int {
	x := &c.backups[which]
	free := int64(c.super.imageBytes) - int64(n)
	if x.bytes == 0 {
		return int(free)
	}
	lists := heldState{streams: c.vols.heldStreams(), names: c.vols.listEntries()}
	if left := free - x.bytes; left >= int64(lists.bytes()) {
		return int(left)
	}
	if x.job != nil {
		_ = x.job.Run() // it must not write after the image; EndCopy gets its error
	}
	*x = savedBackup{seq: x.seq}
	return int(free)
}

// backupEnd returns the offset at which a backup ends.
func (s *super) backupEnd(which int) int64 {
	return s.imageAt(uint32(which)) + int64(s.imageBytes)
}

// readBackup returns a backup and its seq; nil: there is no intact one.
func (s *super) readBackup(dev device.Device, which int) ([]byte, uint64) {
	end := s.backupEnd(which) - pageBytes
	last := make([]byte, pageBytes)
	if end < s.imageAt(uint32(which)) || device.ReadFull(dev, last, end) != nil ||
		!bytes.HasPrefix(last, []byte(copyMagic)) {
		return nil, 0
	}
	le := binary.LittleEndian
	n := int64(le.Uint32(last[40:]))
	from := end + pageBytes - backupBytes(int(n))
	if le.Uint32(last[8:]) != raid.ChecksumOf(last[12:copyLastBytes]) || le.Uint32(last[12:]) != copyVersion ||
		[16]byte(last[24:]) != s.UUID ||
		from < s.imageAt(uint32(which)) {
		return nil, 0
	}
	b := make([]byte, n)
	if device.ReadFull(dev, b, from) != nil || raid.ChecksumOf(b) != le.Uint32(last[44:]) {
		return nil, 0
	}
	return b, le.Uint64(last[16:])
}

// findBackups notes which backups exist, so that checkpoints leave them alone.
func (c *checkpoints) findBackups() {
	for i := range c.backups {
		if b, seq := c.super.readBackup(c.dev, i); b != nil {
			c.backups[i] = savedBackup{seq: seq, bytes: backupBytes(len(b))}
		}
	}
}

// ReadCopies returns the metadata backups that a formatted device carries, the newest first.
func ReadCopies(dev device.Device) ([][]byte, error) {
	all, err := readSupers(dev)
	if err != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	type found struct {
		data []byte
		seq  uint64
	}
	var list []found
	for i := range 2 {
		if b, seq := all[0].readBackup(dev, i); b != nil {
			list = append(list, found{b, seq})
		}
	}
	slices.SortFunc(list, func(a, b found) int { return cmp.Compare(b.seq, a.seq) })
	var out [][]byte
	for _, f := range list {
		out = append(out, f.data)
	}
	return out, nil
}

// EraseCopies erases the metadata backups of a disk that is not open, and what is left of earlier
// ones. Everything else on the disk stays readable.
func EraseCopies(dev device.Device) error {
	all, err := readSupers(dev)
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	var used [2]int64 // by the checkpoint in each image slot
	for _, s := range all {
		used[s.image] = max(used[s.image], int64(s.imageLen), int64(s.appendix.off)+int64(s.appendix.length))
	}
	for i, n := range used {
		from := all[0].imageAt(uint32(i)) + (n+pageBytes-1)/pageBytes*pageBytes
		if err := clearRange(dev, from, all[0].backupEnd(i)); err != nil {
			return fmt.Errorf("store: %w", err)
		}
	}
	return dev.Sync()
}
