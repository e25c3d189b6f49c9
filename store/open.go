package store

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"clade/raid"
	"clade/store/device"
)

// Open recovers a disk from the newest checkpoint and the journal since. Records at or below the commit point are written in place again, whole
// blocks and checksums, without reading what is there (B: C11). Errors: ErrNotFormatted, ErrSuperblock, ErrTooSmall, ErrGeneration, ErrUnread, or the
// device's. Unreadable data count as damaged from then on, unless cfg is Patient.
func Open(dev device.Device, cfg Config) (*Disk, error) {
	if cfg.CacheBytes == 0 {
		cfg.CacheBytes = 16 << 20
	}
	if cfg.LateBytes == 0 {
		cfg.LateBytes = 32 << 20
	}
	if cfg.KeptBytes == 0 {
		cfg.KeptBytes = 1 << 30
	}
	if cfg.LongBlocks == 0 {
		cfg.LongBlocks = longBlocks
	}
	if cfg.AtOnce == 0 {
		cfg.AtOnce = freshAtOnce
	}
	// After a failed sync the kernel's cache may hold data that never reached the device. The journal is written past the cache, so drop it.
	device.Uncache(dev, 0, dev.Size())
	d, img, err := load(dev, cfg)
	if errors.Is(err, errNoCheckpoint) && errors.Is(err, ErrSuperblock) && restoreCheckpoint(dev) == nil {
		d, img, err = load(dev, cfg)
	}
	if err != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	if cfg.Identity == nil && cfg.AttachGen > d.super.AttachGen {
		return nil, fmt.Errorf("generation %d of %d: %w", d.super.AttachGen, cfg.AttachGen, ErrGeneration)
	}
	device.CacheWrites(dev, d.super.pagesOffset(), 2*pageBytes*int64(d.super.regions))
	d.pages.replaying = true
	d.pages.verifyRecent()
	damaged, err := d.replay(img)
	if err != nil {
		return nil, fmt.Errorf("store: disk %d: replay: %w", d.super.Disk, err)
	}
	damaged = damaged || d.jrn.recovery.lostCheckpoints || img.lacksAppendix
	for _, v := range d.vols.all {
		d.jrn.dropMismatched(v)
		d.pages.noteLostLongWrites(v)
		if damaged {
			v.damaged, v.held = true, held{}
		}
		v.commit, v.durable, v.based = v.logged, v.logged, v.base
		for _, r := range v.log {
			r.durable = true
		}
	}
	d.jrn.recovery.mismatched = nil
	d.jrn.incarnation++
	d.applier.wrote = cfg.Progress.writing(d.applier.applicable() / raid.BlockBytes)
	for {
		some, err := d.apply(d.applier.piece(true, false))
		if err != nil {
			return nil, fmt.Errorf("store: disk %d: replay: %w", d.super.Disk, err)
		}
		if !some {
			break
		}
	}
	if d.pages.skippedPage && cfg.Patient { // nothing has been written yet
		return nil, fmt.Errorf("store: disk %d: checksums: %w", d.super.Disk, ErrUnread)
	}
	for _, v := range d.vols.all {
		d.pages.settleBad(v)
	}
	d.pages.replaying = false
	d.applier.wrote = nil
	d.vols.releaseReplayMemory()
	if cfg.Identity != nil {
		d.super.Identity = *cfg.Identity
	}
	// Begin a new life with a checkpoint before anything is appended: it records damage, and voids what lies beyond the head.
	if err := d.saved.write(d.clockNs); err != nil {
		return nil, fmt.Errorf("store: disk %d: %w", d.super.Disk, err)
	}
	if err := clearBackupTable(dev, d.super); err != nil {
		return nil, err
	}
	if _, err := d.Convert(cfg.Format); err != nil {
		return nil, err
	}
	device.Uncache(dev, d.jrn.base, d.jrn.size) // the journal was read once and will not be read again
	return d, nil
}

// Progress is told how far Open has come, from 0 to 99 percent. The first half is for reading the
// journal, and the second for writing its records in place.
type Progress func(percent int)

func (p Progress) journalRead(bytes, total int64) {
	if p != nil {
		p(int(50 * bytes / total))
	}
}

// writing returns a function that counts written blocks, out of total.
func (p Progress) writing(total int64) func(blocks int) {
	if p == nil {
		return nil
	}
	done := int64(0)
	return func(blocks int) {
		done += int64(blocks)
		p(int(50 + 49*done/max(total, done)))
	}
}

// load reads the superblocks and the newest valid image.
func load(dev device.Device, cfg Config) (*Disk, *imageState, error) {
	if cfg.Patient { // otherwise one of the two suffices
		if err := device.ReadFull(dev, make([]byte, 2*pageBytes), 0); err != nil {
			return nil, nil, fmt.Errorf("superblocks: %w: %w", ErrUnread, err)
		}
	}
	supers, err := readSupers(dev)
	if err != nil {
		return nil, nil, err
	}
	unread := ErrSuperblock
	// A checkpoint without its appendix is torn, and serves only if there is no other.
	for i, s := range slices.Concat(supers, supers) {
		if int64(s.deviceBytes) > dev.Size() {
			return nil, nil, fmt.Errorf("the device has shrunk from %d to %d bytes: %w", s.deviceBytes, dev.Size(), ErrTooSmall)
		}
		b := make([]byte, s.imageLen)
		if err := device.ReadFull(dev, b, s.imageAt(s.image)); err != nil {
			if cfg.Patient {
				return nil, nil, fmt.Errorf("checkpoint: %w: %w", ErrUnread, err)
			}
			unread = err
			continue
		}
		if raid.ChecksumOf(b) != s.imageCRC {
			continue // torn together with its superblock: use the one before
		}
		img, err := decodeImage(b)
		if err != nil || img.version != s.version {
			continue
		}
		appendix, intact, err := s.readAppendix(dev)
		if err != nil && cfg.Patient {
			return nil, nil, fmt.Errorf("checkpoint: %w: %w", ErrUnread, err)
		}
		if !intact && i < len(supers) {
			continue
		}
		img.lacksAppendix = !intact
		d := &Disk{dev: dev, cfg: cfg, super: s}
		d.vols.adopt(img.vols)
		d.pages = checksums{dev: dev, super: s, vols: &d.vols}
		if s.version >= formatBlank {
			var ok bool
			if d.pages.blank, ok = decodeChunkSet(img.blank, s.regions); !ok {
				continue
			}
		}
		d.pages.init(cfg.CacheBytes)
		d.jrn = journal{building: &group{}, dev: dev, vols: &d.vols, base: s.journalOffset(), size: int64(s.journalBytes), uuid: s.UUID,
			incarnation: s.incarnation, current: img.lsn + 1, tail: s.tail, head: s.tail}
		d.jrn.super, d.jrn.long, d.jrn.recovery.patient = s, &d.long, cfg.Patient
		d.long = longWriter{super: s, minBlocks: cfg.LongBlocks}
		d.saved = checkpoints{dev: dev, super: s, pages: &d.pages, jrn: &d.jrn, vols: &d.vols, space: &d.space, long: &d.long}
		d.space = space{super: s, vols: &d.vols, long: &d.long}
		d.reads = reader{dev: dev, super: s, pages: &d.pages, left: &d.left, cache: cfg.KeptBytes}
		d.applier = applier{dev: dev, super: s, vols: &d.vols, space: &d.space, long: &d.long, late: int64(cfg.LateBytes), journal: d.jrn.size}
		d.applier.pages = &d.pages
		d.vols.hardDisk = cfg.HardDisk
		d.vols.pacing.allowed = cfg.Pacing
		d.vols.budget.limitNs = cmp.Or(cfg.ReplayNs, defaultReplayNs)
		d.jrn.recovery.progress = cfg.Progress
		d.jrn.recovery.clock = cfg.Clock
		d.jrn.memory = cfg.Reserve
		d.streamless = d.vols.keepHeld(readHeld(dev, s))
		d.adoptAppendix(appendix)
		d.saved.findBackups()
		return d, img, nil
	}
	return nil, nil, fmt.Errorf("%w: %w", errNoCheckpoint, unread)
}

// replay reads the journal from the tail. Up to the image's lsn only the records that the image lists count; after it every entry is executed again.
// It reports whether the journal is damaged (S1).
func (d *Disk) replay(img *imageState) (damaged bool, err error) {
	defer d.jrn.startReadAhead()()
	p := d.jrn.tail
	var last []entry
	for {
		entries, at, next, ok, err := d.jrn.read(p)
		if errors.Is(err, ErrAborted) {
			return false, err // unlike a read error, this says nothing about the disk
		}
		if err != nil {
			if d.cfg.Patient {
				return false, fmt.Errorf("journal: %w: %w", ErrUnread, err)
			}
			// An unreadable journal is damage, not the end of the disk: the other disks refill it, and writing the sectors again usually repairs
			// them. The next life gets a higher number than all that were found.
			d.jrn.head = p
			_, _ = d.jrn.laterThan(p.lsn)
			return true, nil
		}
		if !ok {
			break
		}
		d.jrn.starts = append(d.jrn.starts, at)
		for i := range entries {
			if p.lsn <= img.lsn {
				if len(entries[i].long) > 0 && img.wants(&entries[i], p.lsn) {
					if _, err := d.jrn.readBeside(entries[i : i+1]); err != nil {
						return false, fmt.Errorf("journal: %w: %w", ErrUnread, err)
					}
				}
				img.revive(&d.vols, &entries[i], p.lsn)
			} else if err := d.redo(&entries[i], p.lsn); err != nil {
				return false, err
			}
		}
		p = next
		last = entries
		d.jrn.recovery.progress.journalRead((p.off-d.jrn.tail.off+d.jrn.size)%d.jrn.size, d.jrn.size)
	}
	d.jrn.head = p
	if d.cfg.justFormatted {
		return false, nil
	}
	if p.lsn <= img.lsn || len(img.alive) > 0 { // records that the checkpoint relies on are missing
		_, _ = d.jrn.laterThan(p.lsn)
		return true, nil
	}
	if !d.jrn.tornAt(p.lsn) {
		return true, nil
	}
	d.vols.parkAgain(last)
	return false, nil
}

// wants reports whether a record was not applied at the checkpoint.
func (img *imageState) wants(e *entry, lsn uint64) bool {
	_, ok := img.alive[aliveID{e.vol, e.rec.Epoch, e.rec.Seq, e.rec.BID, lsn}]
	return ok
}

// revive restores a record that was not applied at the checkpoint.
func (img *imageState) revive(vols *volumes, e *entry, lsn uint64) {
	if e.rec == nil {
		return
	}
	a, ok := img.alive[aliveID{e.vol, e.rec.Epoch, e.rec.Seq, e.rec.BID, lsn}]
	if !ok {
		return
	}
	r := &record{Record: e.rec, lsn: lsn, long: e.long}
	for _, at := range a.dead {
		if int(at) < len(e.rec.Blocks) {
			if r.dead == nil {
				r.dead = make([]bool, len(e.rec.Blocks))
			}
			r.dead[at] = true
		}
	}
	vols.add(e.vol).push(r)
	delete(img.alive, a.aliveID)
}

// redo executes an entry of the journal again.
func (d *Disk) redo(e *entry, lsn uint64) error {
	if e.kind == entryShards {
		return d.redoShards(e)
	}
	if d.vols.redoInSyncList(e) || d.vols.redoPeerAcks(e) {
		return nil
	}
	v := d.vols.find(e.vol)
	if v == nil {
		return nil // deleted later
	}
	if d.streamless {
		v.held.from = noSeq
	}
	switch e.kind {
	case entryRecord:
		if r := v.find(e.rec.Epoch, e.rec.Seq, e.rec.BID); r != nil {
			r.lsn = lsn // copied forward
			r.repairFrom(e.rec)
			return nil
		}
		if e.rec.Seq > max(v.applied, v.base) {
			v.push(&record{Record: e.rec, lsn: lsn, long: e.long})
		}
	case entryFence:
		v.redoFence(e)
	case entryStart:
		resync := e.epoch == v.start
		if v.redoStart(e); resync {
			v.held.begin()
		}
	case entryCommit:
		v.raiseCommit(e.seq)
	case entryQuota:
		d.vols.shares.reserve(v, uint64(e.seq))
	case entryFill:
		v.kill(e.blocks, e.seq)
		if e.last {
			v.filled(e.seq)
			v.held = held{}
		}
		return d.fillInPlace(v, e)
	case entryWipe:
		v.redoWipe()
		return d.pages.freshPages(v, v.shards)
	case entryRemove:
		d.redoRemove(v, e)
	}
	return nil
}

// aliveRecord is a record that was not applied at the checkpoint: the image relies on the journal for it.
type aliveRecord struct {
	aliveID
	dead []uint32
}

// aliveID names a record in the journal.
type aliveID struct {
	vol   raid.VolumeID
	epoch raid.Epoch
	seq   raid.Seq
	bid   uint64
	lsn   uint64
}

// imageState is the contents of an image: the state of all volumes after the group lsn.
type imageState struct {
	version uint32 // of the format; 0: formatVersion
	blank   []byte // the encoded set of chunks that were never written; nil: the format has none, or it is appended later

	lsn   uint64
	vols  []*volume
	alive map[aliveID]aliveRecord // a busy disk has tens of thousands
	buf   []byte                  // for its encoding, may be nil

	lacksAppendix bool // so the writes before the checkpoint cannot be verified
}

const imageHeaderBytes = 16

func encodeImage(s *imageState) []byte {
	if s == nil {
		s = &imageState{}
	}
	w := buf{s.buf[:0]}
	w.u32(max(s.version, formatVersion))
	w.u64(s.lsn)
	w.u32(uint32(len(s.vols)))
	for _, v := range s.vols {
		w.u64(uint64(v.id))
		for _, x := range []uint64{uint64(v.fence), uint64(v.start), uint64(v.logged), uint64(v.applied), uint64(v.base)} {
			w.u64(x)
		}
		w.u64(v.quota.extra)
		w.flag(v.damaged)
		w.flag(v.wiping)
		w.b = append(w.b, v.bootStart[:]...)
		w.shards(v.shards)
		w.u32(uint32(len(v.log)))
		for _, r := range v.log {
			for _, x := range []uint64{uint64(r.Epoch), uint64(r.Seq), r.BID, r.lsn} {
				w.u64(x)
			}
			var dead []uint32
			for i, x := range r.dead {
				if x {
					dead = append(dead, uint32(i))
				}
			}
			w.u32(uint32(len(dead)))
			for _, x := range dead {
				w.u32(x)
			}
		}
	}
	if s.blank != nil {
		w.u32(uint32(len(s.blank)))
		w.b = append(w.b, s.blank...)
	}
	return w.b
}

var errImage = errors.New("malformed image")

func decodeImage(b []byte) (*imageState, error) {
	s, n, err := findImage(b)
	if err == nil && n != len(b) {
		return nil, errImage
	}
	return s, err
}

// findImage decodes the image at the beginning of b, and returns its length.
func findImage(b []byte) (*imageState, int, error) {
	r := view{b: b}
	s := &imageState{version: r.u32(), lsn: r.u64(), alive: map[aliveID]aliveRecord{}}
	if r.bad || s.version < formatVersion || s.version > formatNewest {
		return nil, 0, errImage
	}
	for range r.count(79) {
		v := newVolume(raid.VolumeID(r.u64()))
		v.fence, v.start, v.durable = raid.Epoch(r.u64()), raid.Epoch(r.u64()), raid.Seq(r.u64())
		v.applied, v.base, v.quota.extra = raid.Seq(r.u64()), raid.Seq(r.u64()), r.u64()
		v.damaged, v.wiping = r.flag(), r.flag()
		v.commit, v.logged = v.durable, v.durable
		copy(v.bootStart[:], r.take(16))
		v.shards = r.shards()
		for range r.count(36) {
			a := aliveRecord{aliveID: aliveID{v.id, raid.Epoch(r.u64()), raid.Seq(r.u64()), r.u64(), r.u64()}}
			for range r.count(4) {
				a.dead = append(a.dead, r.u32())
			}
			s.alive[a.aliveID] = a
		}
		if n := len(s.vols); n > 0 && s.vols[n-1].id >= v.id {
			return nil, 0, errImage
		}
		s.vols = append(s.vols, v)
	}
	if s.version >= formatBlank {
		s.blank = r.take(int(r.u32()))
	}
	if r.bad {
		return nil, 0, errImage
	}
	return s, len(b) - len(r.b), nil
}
