package store

import (
	"errors"
	"fmt"

	"clade/raid"
	"clade/store/device"
)

// errNoCheckpoint says that no superblock has a valid image.
var errNoCheckpoint = errors.New("no checkpoint is intact")

// restoreCheckpoint gives a checkpoint to a disk whose superblocks and images do not match, because
// its cache has lost different parts of the last ones. The new superblock names an appendix that
// does not exist, so the disk's volumes count as damaged, also if Open is interrupted.
func restoreCheckpoint(dev device.Device) error {
	supers, err := readSupers(dev)
	if err != nil {
		return err
	}
	newest := supers[0]
	// A lost cache leaves two different superblocks, and images. Other damage needs an operator.
	if len(supers) < 2 || supers[1].seq == newest.seq || !(newest.hasImage(dev, 0) || newest.hasImage(dev, 1)) {
		return fmt.Errorf("%w: %w", errNoCheckpoint, ErrSuperblock)
	}
	remains := Remains{Identity: newest.Identity, layout: newest, mirrors: readMirrors(dev, newest), uuid: newest.UUID}
	repair, err := remains.Plan(dev, newest.Identity)
	if err != nil {
		repair, err = planWithoutJournal(dev, supers)
	}
	if err != nil {
		return err
	}
	repair.super.Identity = newest.Identity
	repair.super.appendix = appendixRef{length: 1}
	repair.keepsOtherSuper = true // if the power fails again, the disk must still have two
	return repair.Write(dev)
}

// hasImage reports whether an image slot begins like an image.
func (s *super) hasImage(dev device.Device, which uint32) bool {
	r := view{b: make([]byte, pageBytes)}
	if device.ReadFull(dev, r.b, s.imageAt(which)) != nil {
		return false
	}
	version := r.u32()
	return version >= formatVersion && version <= formatNewest
}

// planWithoutJournal plans a checkpoint for a disk that has no intact mirror, and whose journal
// continues no image. It uses the newest intact image. If both images are torn, nothing says where
// the shards are, so the disk restarts empty and is resynced like a new one.
func planWithoutJournal(dev device.Device, supers []*super) (*Repair, error) {
	newest := supers[0]
	slots, err := newest.readSlots(dev)
	if err != nil {
		return nil, err
	}
	for _, s := range supers {
		if raid.ChecksumOf(slots[s.image][:s.imageLen]) == s.imageCRC {
			return nil, errNoCheckpoint // malformed, not torn: a lost cache does not explain that
		}
	}
	best := newest.emptySuccessor()
	for which, slot := range slots {
		s := *newest
		if img := s.adoptImage(uint32(which), slot); img != nil && img.lsn+1 >= best.super.tail.lsn {
			s.tail = position{lsn: img.lsn + 1}
			best = mirror{super: &s}
		}
	}
	// In a new life of the disk, none of the remaining groups is replayed.
	j := journal{dev: dev, base: newest.journalOffset(), size: int64(newest.journalBytes), uuid: newest.UUID}
	for _, g := range j.groups() {
		best.super.incarnation = max(best.super.incarnation, g.incarnation)
	}
	best.super.incarnation++
	if repair := try(dev, best); repair != nil {
		return repair, nil
	}
	return nil, errNoCheckpoint
}

// readSlots returns both image slots. It also fails if a mirror is unreadable, because that mirror
// may be intact when the device works again.
func (s *super) readSlots(dev device.Device) (slots [2][]byte, err error) {
	for _, at := range s.mirrorPlaces() {
		if err := device.ReadFull(dev, make([]byte, mirrorBytes), at); err != nil {
			return slots, err
		}
	}
	for which := range slots {
		slots[which] = make([]byte, s.imageBytes)
		if err := device.ReadFull(dev, slots[which], s.imageAt(uint32(which))); err != nil {
			return slots, err
		}
	}
	return slots, nil
}

// emptySuccessor returns a checkpoint that follows s and has no volumes.
func (s *super) emptySuccessor() mirror {
	img := encodeImage(&imageState{version: s.version})
	if s.version >= formatBlank {
		img = newChunkSet(s.regions).encode(img)
	}
	next := *s
	next.seq++
	next.image = 1 - s.image
	next.imageLen, next.imageCRC, next.tail = uint32(len(img)), raid.ChecksumOf(img), position{lsn: 1}
	return mirror{&next, img}
}
