package store

import (
	"fmt"

	"clade/raid"
	"clade/store/device"
)

// FormatOptions says how a device is laid out; zero fields get the documented defaults.
type FormatOptions struct {
	JournalBytes int64 // default: a 32nd of the device, at most 1 GiB, and at least 256 MiB where that is no more than an eighth; never less than 8 MiB
	Force        bool  // overwrite whatever is there
}

// journalFor returns the default journal size for a device. The longer blocks stay in the journal, the more of them are overwritten before they
// have to be written in place.
func journalFor(size int64) int64 {
	least := max(min(size/8, 256<<20), min(size/4, 64<<20))
	return min(max(size/32, least), 1<<30)
}

// plan computes the layout of a device of so many bytes, with a journal of j bytes; 0: the default.
func plan(size, j int64) (*super, error) {
	if j == 0 {
		j = journalFor(size)
	}
	s := &super{seq: 1, deviceBytes: uint64(size), journalBytes: uint64(max(j, 8<<20) / pageBytes * pageBytes)}
	// Room for the volumes' shards, and for the identity of every record that the journal can hold back.
	s.imageBytes = max(1<<20, uint64(size)/(32<<20)*64+s.journalBytes/64) / pageBytes * pageBytes
	rest := size - s.pagesOffset() - raid.RegionBytes
	if rest < 2*raid.RegionBytes {
		return nil, fmt.Errorf("store: the device has %d MiB, %w: at least %d MiB are needed", size>>20, ErrTooSmall, (s.pagesOffset()>>20)+4)
	}
	s.regions = uint64(rest) / (raid.RegionBytes + 2*pageBytes)
	return s, nil
}

// Format makes a device an empty disk. Unless forced, it refuses a device that holds any data; the error says which.
func Format(dev device.Device, id Identity, opt FormatOptions) error {
	if what, err := Occupied(dev); err != nil {
		return fmt.Errorf("store: %w", err)
	} else if what != "" && !opt.Force {
		return fmt.Errorf("store: the device %w: %s; --force destroys it", ErrForeign, what)
	}
	s, err := plan(dev.Size(), opt.JournalBytes)
	if err != nil {
		return err
	}
	s.Identity = id
	if p, ok := dev.(device.Prewriter); ok {
		if err := p.Prewrite(s.journalOffset(), int64(s.journalBytes)); err != nil {
			return fmt.Errorf("store: format: journal: %w", err)
		}
	}
	if err := clearEnds(dev); err != nil {
		return fmt.Errorf("store: format: %w", err)
	}
	if err := clearMirrors(dev, s); err != nil {
		return fmt.Errorf("store: format: %w", err)
	}
	img := encodeImage(nil)
	s.imageLen, s.imageCRC, s.tail.lsn = uint32(len(img)), raid.ChecksumOf(img), 1
	zero := make([]byte, pageBytes)
	writes := []patch{{0, zero}, {pageBytes, zero}, {s.imageAt(0), wholePages(img)}, {s.journalOffset(), zero}}
	writes = append(writes, s.journalMarks()...)
	if places := s.mirrorPlaces(); places != nil {
		writes = append(writes, patch{places[s.seq%2], encodeMirror(s, img)})
	}
	for _, w := range writes {
		if err := device.WriteFull(dev, w.b, w.off); err != nil {
			return fmt.Errorf("store: format: %w", err)
		}
	}
	if err := dev.Sync(); err != nil {
		return fmt.Errorf("store: format: sync: %w", err)
	}
	if err := device.WriteFull(dev, s.encode(), int64(s.seq%2)*pageBytes); err != nil {
		return fmt.Errorf("store: format: %w", err)
	}
	if err := dev.Sync(); err != nil {
		return fmt.Errorf("store: format: sync: %w", err)
	}
	device.ForgetPartitions(dev)
	return nil
}

// ReadIdentity returns which disk a device holds.
func ReadIdentity(dev device.Device) (Identity, error) {
	all, err := readSupers(dev)
	if err != nil {
		return Identity{}, fmt.Errorf("store: %w", err)
	}
	return all[0].Identity, nil
}

// SetIdentity gives a formatted disk that is not open another identity, which the cluster has assigned.
func SetIdentity(dev device.Device, id Identity) error {
	_, err := Open(dev, Config{Identity: &id}) // a power cut may have interrupted a checkpoint: only recovery tells which one counts
	return err
}

// FinishFormat is SetIdentity for a disk that was not opened since Format. It does not search the
// whole journal for lost groups, because no group was written. Groups from before Format are found
// by the next Open, before the disk appends anything.
func FinishFormat(dev device.Device, id Identity) error {
	_, err := Open(dev, Config{Identity: &id, justFormatted: true})
	return err
}

// VolumesOn returns how many volumes have shards on a disk that is not open.
func VolumesOn(dev device.Device) (int, error) {
	has, err := HoldingsOn(dev)
	return len(has), err
}

// blankBytes is how much of a device Occupied reads.
const blankBytes = 1 << 20

// Wipe makes a device blank, so that no later search finds what it held, and erases its metadata
// backups, which contain the cluster's keys. The data of volumes stays: see device.Erase.
func Wipe(dev device.Device) error {
	for _, x := range FindNested(dev) {
		if err := Wipe(x.Dev); err != nil {
			return err
		}
	}
	var layouts []*super
	if all, err := readSupers(dev); err == nil {
		layouts = all[:1]
	} else if s, err := plan(dev.Size(), 0); err == nil {
		layouts = []*super{s}
	}
	for _, s := range layouts { // first: otherwise a power cut could leave a disk that Repair restores
		err := clearMirrors(dev, s)
		if err == nil {
			err = device.WriteFull(dev, make([]byte, pageBytes), s.journalOffset())
		}
		if err == nil { // before the superblocks, which say where the backups are
			err = clearRange(dev, s.imageAt(0), s.journalOffset())
		}
		if err != nil {
			return fmt.Errorf("store: wipe: %w", err)
		}
	}
	if err := clearEnds(dev); err != nil {
		return fmt.Errorf("store: wipe: %w", err)
	}
	if err := dev.Sync(); err != nil {
		return fmt.Errorf("store: wipe: sync: %w", err)
	}
	device.ForgetPartitions(dev)
	return nil
}

// Occupied says in words what a device holds. It returns "" if it is blank: its first MiB is all zeros, no overwritten disk is behind that, and no
// label that is known lies further back.
func Occupied(dev device.Device) (string, error) {
	if dev.Size() < blankBytes {
		return "", nil
	}
	if all, err := readSupers(dev); err == nil {
		return fmt.Sprintf("disk %d of cluster %x with its volumes", all[0].Disk, all[0].Cluster), nil
	}
	if FindRemains(dev) != nil {
		return "a Clade disk whose beginning was overwritten", nil
	}
	what, err := signature(dev)
	if err != nil || what != "" {
		return what, err
	}
	return endSignature(dev)
}

// Area is a part of a formatted device, in bytes.
type Area struct {
	Offset, Bytes int64
}

// DiskAreas says what lies where on a formatted device.
type DiskAreas struct {
	Image   Area // both copies of the state as of a checkpoint
	Journal Area
	Pages   Area // both copies of every region's checksums
	Data    Area
}

// Areas returns what lies where, for tests that damage a disk in a place of their choice.
func Areas(dev device.Device) (DiskAreas, error) {
	all, err := readSupers(dev)
	if err != nil {
		return DiskAreas{}, fmt.Errorf("store: %w", err)
	}
	s := all[0]
	return DiskAreas{
		Image:   Area{s.imageAt(0), 2 * int64(s.imageBytes)},
		Journal: Area{s.journalOffset(), int64(s.journalBytes)},
		Pages:   Area{s.pagesOffset(), 2 * pageBytes * int64(s.regions)},
		Data:    Area{s.dataOffset(0), s.dataOffset(s.regions) - s.dataOffset(0)},
	}, nil
}
