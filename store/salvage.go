package store

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"clade/raid"
	"clade/store/device"
)

// Remains is a disk whose superblocks are lost while the rest is intact.
type Remains struct {
	Identity          // only the UUID if there is no mirror, as on disks that were only used by older releases
	Covered  string   // what overwrote the beginning; empty: zeros
	layout   *super   // the disk's layout
	mirrors  []mirror // newest first
	uuid     [16]byte // UUID in the journal's groups
}

// FindRemains looks for a disk whose beginning was overwritten. It reads only a few pages. It
// returns nil if there is none, or if the disk has a superblock.
func FindRemains(dev device.Device) *Remains {
	if _, err := readSupers(dev); (!errors.Is(err, ErrNotFormatted) && !errors.Is(err, ErrSuperblock)) ||
		dev.Size() < blankBytes {
		return nil
	}
	layout, err := plan(dev.Size(), 0)
	if err != nil {
		return nil
	}
	r := &Remains{layout: layout, mirrors: readMirrors(dev, layout)}
	b := make([]byte, pageBytes) // each round of the journal begins with a group here
	if device.ReadFull(dev, b, layout.journalOffset()) == nil && binary.LittleEndian.Uint32(b) == groupMagic {
		r.uuid = [16]byte(b[8:24])
	}
	slices.SortFunc(r.mirrors, func(a, b mirror) int { return cmp.Compare(b.super.seq, a.super.seq) })
	switch {
	case len(r.mirrors) > 0:
		r.Identity = r.mirrors[0].super.Identity
	case r.uuid != [16]byte{}:
		r.UUID = r.uuid
	default:
		return nil
	}
	r.Covered, _ = signature(dev)
	return r
}

// Repair restores a disk's head.
type Repair struct {
	Identity
	Volumes []raid.VolumeID // that the disk has
	Copies  [][]byte        // its metadata backups, newest first
	// Whole says that the disk is restored completely. Otherwise the newest checkpoint is lost and
	// the journal does not continue from the one before: the disk's volumes are resynced from other
	// disks.
	Whole bool

	super  *super
	image  []byte // to be written to the image's place; nil: the image there is valid
	newest uint64 // the last lsn that the journal reaches

	keepsOtherSuper bool // it matches no image, so it need not be erased
}

// ErrUnknown says that nothing on a device tells which disk it is.
var ErrUnknown = errors.New("it has no record of its cluster and disk number")

// Plan finds out how to restore the disk, and writes nothing. known is its identity according to
// its node or cluster; the identity in a mirror takes precedence.
func (r *Remains) Plan(dev device.Device, known Identity) (*Repair, error) {
	id := r.Identity
	if len(r.mirrors) == 0 {
		if known.Cluster == [16]byte{} || known.UUID != r.UUID {
			return nil, ErrUnknown
		}
		id = known
	}
	var best *Repair
	for _, s := range r.mirrors {
		best = better(best, try(dev, s))
	}
	if best == nil || !best.Whole { // an older release without mirrors may have used the disk last
		for _, s := range r.rebuilt(dev, id) {
			best = better(best, try(dev, s))
		}
	}
	if best == nil {
		return nil, fmt.Errorf("%w: %w", errNoCheckpoint, ErrSuperblock)
	}
	best.Identity = best.super.Identity
	best.Copies, _ = ReadCopies(&patched{dev, best.writes()}) // older releases write no backups
	return best, nil
}

func better(a, b *Repair) *Repair {
	switch {
	case a == nil:
		return b
	case b == nil || (a.Whole && !b.Whole):
		return a
	case (b.Whole && !a.Whole) || b.newest > a.newest || (b.newest == a.newest && b.super.seq > a.super.seq):
		return b
	}
	return a
}

// try reads the disk as if its head were restored from a mirror; nil: its checkpoint is not valid.
func try(dev device.Device, s mirror) *Repair {
	restored := *s.super
	restored.appendix = appendixRef{} // it may have been overwritten too
	x := &Repair{super: &restored}
	place := make([]byte, s.super.imageLen)
	if device.ReadFull(dev, place, s.super.imageAt(s.super.image)) != nil ||
		raid.ChecksumOf(place) != s.super.imageCRC {
		x.image = s.image
	}
	d, img, err := load(&patched{dev, x.writes()}, Config{CacheBytes: 1 << 20})
	if err != nil {
		return nil
	}
	x.newest, x.Whole = d.scanJournal(img)
	x.Volumes = d.Volumes()
	return x
}

// writes returns what to write: the image first, the decisive superblock last.
func (x *Repair) writes() []patch {
	which := int64(x.super.seq % 2)
	writes := []patch{{x.super.imageAt(x.super.image), wholePages(x.image)}}
	if !x.keepsOtherSuper {
		writes = append(writes, patch{(1 - which) * pageBytes, make([]byte, pageBytes)})
	}
	return append(writes, patch{which * pageBytes, x.super.encode()})
}

// Write restores the head. If power fails at any moment, the disk is either intact or can be
// repaired again: mirrors, journal and the other image stay unchanged.
func (x *Repair) Write(dev device.Device) error {
	for _, w := range x.writes() {
		if len(w.b) == 0 {
			continue
		}
		err := device.WriteFull(dev, w.b, w.off)
		if err == nil {
			err = dev.Sync()
		}
		if err != nil {
			return fmt.Errorf("store: repair: %w", err)
		}
	}
	return clearBackupTable(dev, x.super)
}

type patch struct {
	off int64
	b   []byte
}

// patched is a device that reads as if the patches had been written.
type patched struct {
	device.Device
	patches []patch
}

func (p *patched) ReadAt(b []byte, off int64) (int, error) {
	n, err := p.Device.ReadAt(b, off)
	for _, w := range p.patches {
		from, to := max(off, w.off), min(off+int64(n), w.off+int64(len(w.b)))
		if from < to {
			copy(b[from-off:to-off], w.b[from-w.off:])
		}
	}
	return n, err
}

// rebuilt reconstructs superblocks if there is no mirror: from the images, which say which state
// they hold, and the journal, which continues from there.
func (r *Remains) rebuilt(dev device.Device, id Identity) (out []mirror) {
	s := *r.layout
	s.Identity = id
	j := journal{dev: dev, base: s.journalOffset(), size: int64(s.journalBytes), uuid: r.uuid}
	var groups []foundGroup
	for which := range uint32(2) {
		place := make([]byte, s.imageBytes)
		if device.ReadFull(dev, place, s.imageAt(which)) != nil {
			continue
		}
		img := s.adoptImage(which, place)
		if img == nil {
			continue
		}
		if groups == nil {
			groups = j.groups()
		}
		for _, tail := range tails(img, groups) {
			x := s
			x.tail, x.incarnation = tail.position, tail.incarnation
			out = append(out, mirror{&x, nil})
		}
	}
	return out
}

// adoptImage makes s describe the image in a slot, and returns that image; nil: it is not intact.
func (s *super) adoptImage(which uint32, slot []byte) *imageState {
	img, n, err := findImage(slot)
	if err != nil {
		return nil
	}
	s.version, s.image, s.imageLen, s.imageCRC, s.seq = img.version, which, uint32(n), raid.ChecksumOf(slot[:n]), 2
	if behind := (view{b: slot[n:]}); len(behind.b) >= heldHeaderBytes {
		// A list behind the image names its checkpoint.
		_, seq, crc := behind.u32(), behind.u64(), behind.u32()
		if crc != s.imageCRC {
			return nil // a later image has overwritten a part of this one
		}
		s.seq = seq
	}
	return img
}

// foundGroup is a place where the journal may continue.
type foundGroup struct {
	position
	incarnation uint64
	crc         uint32
	end         int64
}

// groups returns all groups with a valid meta part.
func (j *journal) groups() (out []foundGroup) {
	const chunk = 1 << 20
	b := make([]byte, chunk)
	for off := int64(0); off < j.size; off += chunk {
		part := b[:min(chunk, j.size-off)]
		if device.ReadFull(j.dev, part, j.base+off) != nil {
			continue
		}
		for at := 0; at < len(part); at += pageBytes {
			h, whole, err := j.parseHeader(part[at:at+pageBytes], off+int64(at))
			if err != nil || !whole {
				continue
			}
			padded := int64(h.meta+pageBytes-1) / pageBytes * pageBytes
			begins := off + int64(at)
			out = append(out, foundGroup{position{begins, h.lsn, h.chain}, h.incarnation, h.crc,
				(begins + padded + int64(h.blocks)*pageBytes) % j.size})
		}
	}
	return out
}

// tails returns where the journal may begin for an image: at the oldest record that the image
// relies on, or after the last group that it covers.
func tails(img *imageState, groups []foundGroup) (out []foundGroup) {
	first := img.lsn + 1
	for _, a := range img.alive {
		first = min(first, a.lsn)
	}
	newest := uint64(1)
	for _, g := range groups {
		newest = max(newest, g.incarnation)
	}
	for _, g := range groups {
		switch {
		case g.lsn == first && first <= img.lsn: // the groups after the image may belong to a later life
			for _, n := range groups {
				if n.lsn == img.lsn+1 && n.incarnation >= g.incarnation {
					g := g
					g.incarnation = n.incarnation
					out = append(out, g)
				}
			}
			g.incarnation = newest
			out = append(out, g)
		case g.lsn == first:
			out = append(out, g)
		case g.lsn == img.lsn && first > img.lsn: // nothing follows
			out = append(out, foundGroup{position: position{g.end, g.lsn + 1, g.crc}, incarnation: newest})
		}
	}
	if img.lsn == 0 {
		out = append(out, foundGroup{position: position{lsn: 1}, incarnation: newest})
	}
	return out
}

// Damage says what has happened to the beginning of the disk.
func (r *Remains) Damage() string {
	if r.Covered == "" {
		return "overwritten"
	}
	return "overwritten by " + r.Covered
}
