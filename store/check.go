package store

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"clade/raid"
	"clade/store/device"
)

// Damage is one inconsistency.
type Damage struct {
	Place  string        `json:"place"` // superblock, image, journal, page or block
	Volume raid.VolumeID `json:"volume,omitempty"`
	Extent uint32        `json:"extent,omitempty"`
	Region uint32        `json:"region,omitempty"`
	Block  uint32        `json:"block,omitempty"` // in the shard
	Offset int64         `json:"offset"`          // on the device
	Lost   bool          `json:"lost,omitempty"`  // the disk has marked the block as lost, and never returns it
	Text   string        `json:"text"`
}

// CheckReport is the result of a check.
type CheckReport struct {
	Identity    Identity `json:"identity"`
	Volumes     int      `json:"volumes"`
	Shards      int      `json:"shards"`
	Regions     uint64   `json:"regions"`
	Blocks      uint64   `json:"blocks"`  // written ones, read and compared
	Records     int      `json:"records"` // in the journal
	JournalUsed int64    `json:"journal_used"`
	Damage      []Damage `json:"damage"`
	More        uint64   `json:"more"` // damages beyond those listed
}

// damageMax bounds the list of a report.
const damageMax = 1000

func (r *CheckReport) add(d Damage) {
	if len(r.Damage) < damageMax {
		r.Damage = append(r.Damage, d)
	} else {
		r.More++
	}
}

// Check reads a disk that is not open and compares every structure and every block with its checksum. It writes nothing. An error means that it could
// not continue; inconsistencies are in the report. Blocks that the next Open will write again from the journal are not judged in place. progress is
// called with the number of regions done and in all.
func Check(dev device.Device, progress func(done, total uint64)) (CheckReport, error) {
	var rep CheckReport
	checkSupers(dev, &rep)
	d, img, err := load(dev, Config{CacheBytes: 1 << 20})
	if err != nil {
		return rep, fmt.Errorf("store: check: %w", err)
	}
	rep.Identity, rep.Volumes = d.super.Identity, len(d.vols.all)
	alive := len(img.alive)
	pending := d.scan(img, &rep)
	if rep.Records < alive {
		rep.add(Damage{Place: "journal", Offset: d.jrn.base + d.jrn.tail.off,
			Text: fmt.Sprintf("%d records that the checkpoint depends on are missing", alive-rep.Records)})
	}
	d.space.checkOwners(&rep)
	total := uint64(0)
	for _, v := range d.vols.all {
		for _, s := range v.shards {
			total += uint64(s.Regions)
		}
	}
	for _, v := range d.vols.all {
		for _, s := range v.shards {
			rep.Shards++
			for i := range s.Regions {
				d.pages.checkRegion(&rep, v, s, i, pending)
				rep.Regions++
				if progress != nil {
					progress(rep.Regions, total)
				}
			}
		}
	}
	return rep, nil
}

// checkSupers reports invalid superblocks and images. A power cut may tear one of two; if both are invalid that is damage.
func checkSupers(dev device.Device, rep *CheckReport) {
	valid := 0
	for i := range int64(2) {
		b := make([]byte, pageBytes)
		if err := device.ReadFull(dev, b, i*pageBytes); err != nil {
			rep.add(Damage{Place: "superblock", Offset: i * pageBytes, Text: err.Error()})
		} else if _, err := decodeSuper(b); err == nil {
			valid++
		} else if !errors.Is(err, ErrNotFormatted) {
			rep.add(Damage{Place: "superblock", Offset: i * pageBytes, Text: err.Error()})
		}
	}
	if valid == 0 {
		rep.add(Damage{Place: "superblock", Text: "neither copy is intact"})
	}
}

// scan reads the journal without executing it, and returns the blocks of which it holds newer versions.
func (d *Disk) scan(img *imageState, rep *CheckReport) map[blockKey]bool {
	pending, beside := map[blockKey]bool{}, besideDamage{}
	p, lost := d.jrn.each(func(e *entry, lsn uint64) {
		if e.rec != nil {
			rep.Records++
		}
		if len(e.long) > 0 && lsn <= img.lsn && img.wants(e, lsn) { // those of later groups have been read
			_, _ = d.jrn.readBeside([]entry{*e}) // only a patient reader gets an error
		}
		beside.note(d.super, e)
		if e.kind == entryShards && lsn > img.lsn {
			d.vols.add(e.vol) // the next Open makes its shards again: nothing to judge
		}
		if v := d.vols.find(e.vol); e.kind == entryWipe && lsn > img.lsn && v != nil {
			v.shards = nil // likewise
		} else if e.kind == entryRemove && lsn > img.lsn && v != nil {
			d.redoRemove(v, e) // others may have their room
		}
		for _, b := range e.data() {
			pending[blockKey{e.vol, idOf(&b)}] = true
		}
	})
	beside.report(rep)
	d.jrn.head = p
	rep.JournalUsed = d.jrn.used()
	later, unread := d.jrn.laterThan(p.lsn)
	if unread > 0 {
		rep.add(Damage{Place: "journal", Offset: d.jrn.base,
			Text: fmt.Sprintf("%d pages cannot be read: they are unused, and the next write repairs them", unread)})
	}
	if lost != nil || later || p.lsn <= img.lsn {
		rep.add(Damage{Place: "journal", Offset: d.jrn.base + p.off, Text: fmt.Sprintf("group %d is damaged: all volumes of the disk will resync", p.lsn)})
	}
	return pending
}

// besideDamage has the blocks whose newest version lies beside the journal, and is damaged there.
type besideDamage map[blockKey]Damage

// note takes the journal's next entry. A block that does not fit is no damage if a later entry replaces it: that may have overwritten it.
func (all besideDamage) note(s *super, e *entry) {
	if e.kind == entryWipe || e.kind == entryRemove {
		maps.DeleteFunc(all, func(k blockKey, _ Damage) bool {
			in := func(x shard) bool { return x.Extent == k.id.extent && x.Gen == k.id.gen }
			return k.vol == e.vol && (len(e.shards) == 0 || slices.ContainsFunc(e.shards, in))
		})
	}
	blocks := e.data()
	for i := range blocks {
		k := blockKey{e.vol, idOf(&blocks[i])}
		delete(all, k)
		if chunk, long := longIn(e.long, i); long && blocks[i].Lost() {
			all[k] = Damage{Place: "block", Volume: e.vol, Extent: k.id.extent, Region: k.id.no / raid.BlocksPerRegion, Block: k.id.no,
				Offset: s.blockOffset(chunk, k.id.no%raid.BlocksPerRegion), Text: "checksum: the block is rebuilt when it is read"}
		}
	}
}

func (all besideDamage) report(rep *CheckReport) {
	for _, x := range slices.SortedFunc(maps.Values(all), func(a, b Damage) int { return cmp.Compare(a.Offset, b.Offset) }) {
		rep.add(x)
	}
}

// checkOwners reports chunks that belong to two shards, or to none that the disk can have.
func (s *space) checkOwners(rep *CheckReport) {
	end := uint64(0)
	for _, r := range s.allocated() {
		if r.at < end || r.at+r.n > s.super.regions {
			rep.add(Damage{Place: "image", Offset: s.super.dataOffset(r.at),
				Text: "two shards overlap, or one extends beyond the end of the disk"})
		}
		end = max(end, r.at+r.n)
	}
}

type blockKey struct {
	vol raid.VolumeID
	id  blockID
}

func (c *checksums) checkRegion(rep *CheckReport, v *volume, s shard, region uint32, pending map[blockKey]bool) {
	chunk := s.at(region)
	if c.blank.has(chunk) {
		return
	}
	torn := false // the next Open writes it again
	for at := range uint32(raid.BlocksPerRegion) {
		torn = torn || pending[blockKey{v.id, blockID{s.Gen, s.Extent, region*raid.BlocksPerRegion + at}}]
	}
	p := readPage(c.dev, c.super, chunk, pageID{v.id, s.Extent, s.Gen, region}, torn)
	if p.bad {
		rep.add(Damage{Place: "page", Volume: v.id, Extent: s.Extent, Region: region, Offset: c.super.pageOffset(chunk, 0),
			Text: "no intact page of checksums: the region's blocks are read from other disks"})
		return
	}
	b := c.super.readRegion(c.dev, chunk)
	for at := range uint32(raid.BlocksPerRegion) {
		no := region*raid.BlocksPerRegion + at
		if !p.has(at) || pending[blockKey{v.id, blockID{s.Gen, s.Extent, no}}] {
			continue
		}
		rep.Blocks++
		if sum := raid.ChecksumOf(b[at*raid.BlockBytes : (at+1)*raid.BlockBytes]); sum != p.crc[at] {
			x := Damage{Place: "block", Volume: v.id, Extent: s.Extent, Region: region, Block: no, Offset: c.super.blockOffset(chunk, at),
				Lost: p.crc[at] == ^sum, Text: "checksum: the block is rebuilt when it is read"}
			if x.Lost {
				x.Text = "marked as lost: the block is rebuilt when it is read, or fails until it is written if the volume was forced"
			}
			rep.add(x)
		}
	}
}

// readRegion reads a region, block by block if reading all of it fails.
func (s *super) readRegion(dev device.Device, chunk uint64) []byte {
	b := make([]byte, raid.RegionBytes)
	if err := device.ReadFull(dev, b, s.dataOffset(chunk)); err != nil {
		b, _ = s.readBlocks(dev, chunk, 0, raid.BlocksPerRegion)
	}
	return b
}
