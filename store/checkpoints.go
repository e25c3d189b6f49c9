package store

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
	"clade/raid/rule"
	"clade/store/device"
)

// Under load a checkpoint is done in steps, so that no group waits for it (S4): 1. With a group,
// the state of the volumes is copied. 2. When that group is durable, the pages that were dirty are
// written, a few after each further group. 3. A job syncs the device, which makes these pages and
// all data in place durable. 4. Image and superblock are written, and another sync makes them
// count. What is applied meanwhile stays in the journal until the next checkpoint.

const (
	pagesPerStepMin = 64 // pages written after one group
	checkpointSteps = 32 // all pages are written after this many groups
	// After this time the newest checkpoint is checked before the next one, as it may be corrupt.
	rotNs = 60_000_000_000
)

type checkpointPhase uint8

const (
	phaseCut   checkpointPhase = iota // the group is not durable yet
	phasePages                        // pages are being written
	phaseData                         // pages are written, not durable
	phaseImage                        // image and superblock are written, not durable
)

// checkpoint is a checkpoint in progress.
type checkpoint struct {
	phase   checkpointPhase
	lsn     uint64 // of the last group that the image covers
	blank   chunkSet
	tail    position
	image   []byte
	held    heldState
	slice   int
	stepped bool // each slice of pages gets a sync of its own
	next    *super

	peerAcks []byte // encoded
}

// checkpoints makes what is in place durable, then the state of the volumes, and then frees the
// journal (S4). It knows the newest checkpoint and the one in progress.
type checkpoints struct {
	dev        device.Device
	super      *super // of the newest
	pages      *checksums
	jrn        *journal
	vols       *volumes
	space      *space
	long       *longWriter
	lsn        uint64         // newest group that the newest checkpoint covers
	madeNs     int64          // when it was made
	made       uint64         // how many
	cp         *checkpoint    // in progress, done in pieces; nil: none
	imageBuf   []byte         // for the next image
	backups    [2]savedBackup // of the cluster metadata, one after each image
	flushing   *SyncJob       // flushes the device's cache
	asked      bool           // a checkpoint is to begin with the next group
	flushAsked bool           // a flush is wanted
	filled     int            // regions that resyncs have filled since the last checkpoint
}

// due reports whether a checkpoint should begin: recovery would have much to do, or many regions
// were resynced, or the journal is filling up and a checkpoint would free enough of it.
func (c *checkpoints) due() bool {
	used := c.jrn.used()
	if c.asked || c.long.due(c.jrn.size) || c.vols.checkpointDue() || c.filled >= resyncedRegionsMax {
		return true
	}
	return used > c.jrn.size/4 && c.jrn.frees(used)
}

// large reports whether non-blocking holders must leave cut and assign to others, because both go
// through all chunks of the disk.
func (c *checkpoints) large() bool { return c.super.regions > 16<<10 }

// awaitsGroup reports whether a checkpoint has begun with the group in flight.
func (c *checkpoints) awaitsGroup() bool { return c.cp != nil && c.cp.phase == phaseCut }

// cut begins a checkpoint as of the group that was formed last. The volumes' state was logged up to
// this group, and its Fills are in place when it is durable. It will free the journal up to tail.
func (c *checkpoints) cut(tail position) {
	lsn := c.jrn.head.lsn - 1
	c.cp = &checkpoint{lsn: lsn, tail: tail, held: c.vols.heldState(), blank: slices.Clone(c.pages.blank),
		image: encodeImage(&imageState{version: c.super.version, lsn: lsn, vols: c.vols.all, buf: c.imageBuf})}
	c.cp.peerAcks = c.vols.encodePeerAcks()
	c.imageBuf = nil
	c.asked = false
	c.vols.checkpointBegins()
	c.long.checkpointBegins(c.space)
	for _, v := range c.vols.all {
		// Fills from now on are not covered: the image still has records that they replace.
		v.coverage.running = v.coverage.owed > 0
	}
}

// ask requests a checkpoint, which begins with a group.
func (c *checkpoints) ask() {
	if c.cp == nil {
		c.jrn.seal()
	}
}

// late reports whether records must be written in place now: otherwise the next checkpoint could
// free too little of the journal, or the current one takes long and the next has to free all it
// can.
func (c *checkpoints) late() bool {
	used := c.jrn.used()
	return used > c.jrn.size*3/8 || (used > c.jrn.size/4 && c.cp == nil && !c.jrn.frees(used))
}

// writing reports whether the checkpoint in progress has pages to write, which needs no group and
// no sync.
func (c *checkpoints) writing() bool { return c.cp != nil && c.cp.phase == phasePages }

// flushWanted reports whether a checkpoint waits for a sync of the device that no job is doing.
func (c *checkpoints) flushWanted() bool {
	phaseNeedsFlush := c.cp != nil && (c.cp.phase == phaseData || c.cp.phase == phaseImage)
	return c.flushing == nil && (c.flushAsked || phaseNeedsFlush)
}

// flush returns the job that flushes the device's cache.
func (c *checkpoints) flush() *SyncJob {
	c.flushing, c.flushAsked, c.pages.unsynced = &SyncJob{dev: c.dev, cp: c.cp}, false, 0
	c.flushing.pages, c.pages.cachedWrites = c.pages.cachedWrites, 0
	if c.cp != nil {
		c.flushing.covers = c.cp.phase
	}
	return c.flushing
}

// durable notes that the group g is durable. If the checkpoint began with it, everything that it
// covers is in place now.
func (c *checkpoints) durable(g *group) {
	if cp := c.cp; cp != nil && cp.phase == phaseCut && g.lsn >= cp.lsn {
		cp.phase = phasePages
		c.assign()
		c.filled = 0
		cp.slice = max(pagesPerStepMin, len(c.pages.writing)/checkpointSteps)
	}
}

// assign assigns all dirty pages to the checkpoint in progress. So the regions that have been
// written by now, for instance by Fills of its group, are no longer blank in it. But what was wiped
// since its cut is not blank there: that may not be durable yet, and the journal says it again.
func (c *checkpoints) assign() {
	c.pages.begin()
	c.cp.stepped = c.inSteps()
	if c.cp.stepped {
		slices.SortFunc(c.pages.writing, func(a, b *page) int { return cmp.Compare(a.chunk, b.chunk) })
	}
	c.cp.blank.keep(c.pages.blank)
}

// next continues the checkpoint in progress after a job, and reports whether that has completed it.
// covered is the phase in which the checkpoint was when a sync job began, and phaseCut after a
// group.
func (c *checkpoints) next(covered checkpointPhase, nowNs int64) (done bool, err error) {
	switch cp := c.cp; {
	case cp == nil:
	case cp.phase == phasePages:
		cp.stepped = cp.stepped || c.inSteps()
		if cp.stepped {
			if c.flushAsked || c.flushing != nil {
				break
			}
			cp.slice = c.pagesPerSync()
			c.flushAsked = true
		}
		if err := c.pages.write(cp.slice); err != nil {
			return false, err
		}
		if len(c.pages.writing) == 0 {
			cp.phase = phaseData
		}
	case cp.phase == phaseData && covered == phaseData:
		return false, c.writeImage(nowNs)
	case cp.phase == phaseImage && covered == phaseImage:
		c.end(nowNs)
		return true, nil
	}
	return false, nil
}

// end completes the checkpoint in progress, whose superblock is durable.
func (c *checkpoints) end(nowNs int64) {
	cp := c.cp
	c.cp = nil
	for _, v := range c.vols.all {
		if v.coverage.running {
			v.coverage.running = false
			v.coverage.owed--
		}
	}
	c.long.end(cp.next.image)
	c.vols.budget.checkpointEnded()
	if cp.next.image != c.super.image { // otherwise it replaces a corrupt checkpoint
		c.jrn.olderCheckpoint = c.super.seq
	}
	*c.super = *cp.next
	c.jrn.trim(cp.tail)
	c.lsn, c.madeNs = cp.lsn, nowNs
	c.jrn.vouched = max(c.jrn.vouched, cp.lsn)
	c.made++
}

// stop ends the checkpoint in progress before another one begins. Pages that it has written are
// made durable before they are overwritten (S5), and a superblock that it has written takes effect.
func (c *checkpoints) stop(nowNs int64) error {
	if c.cp == nil {
		return nil
	}
	if err := c.dev.Sync(); err != nil {
		return fmt.Errorf("checkpoint: sync: %w", err)
	}
	if c.cp.phase == phaseImage {
		c.end(nowNs)
	}
	c.cp = nil
	c.long.drop()
	return nil
}

// make does a whole checkpoint. Everything that was logged must be durable. Records that are not
// applied and would hold back the tail are copied forward under the same identity (B: L12).
func (c *checkpoints) make(nowNs int64) error {
	if err := rule.Check(c.jrn.idle(), "a whole checkpoint covers only durable entries"); err != nil {
		return err
	}
	if err := c.jrn.copyForward(); err != nil {
		return err
	}
	return c.write(nowNs)
}

// write does a whole checkpoint that appends nothing to the journal.
func (c *checkpoints) write(nowNs int64) error {
	tail := c.jrn.oldestStart()
	if err := c.stop(nowNs); err != nil {
		return err
	}
	c.cut(tail)
	c.assign()
	if err := c.pages.write(len(c.pages.writing)); err != nil {
		return err
	}
	if err := c.dev.Sync(); err != nil {
		return fmt.Errorf("checkpoint: sync: %w", err)
	}
	c.pages.unsynced, c.pages.cachedWrites = 0, 0
	if err := c.writeImage(nowNs); err != nil {
		return err
	}
	if err := c.dev.Sync(); err != nil {
		return fmt.Errorf("checkpoint: sync: %w", err)
	}
	c.end(nowNs)
	c.filled = 0
	return nil
}

// writeImage writes the volumes' state, the lists on unfinished resyncs, and the superblock that
// names the state and the tail. The checkpoint counts when that is durable.
func (c *checkpoints) writeImage(nowNs int64) error {
	keepsRecords := c.jrn.tail.lsn <= c.cp.tail.lsn && c.cp.tail.lsn <= c.jrn.oldestStart().lsn
	if err := cmp.Or(
		rule.Check(len(c.pages.writing) == 0, "a checkpoint's pages are written before its image (S4)"),
		rule.Check(keepsRecords, "the journal keeps every record that is not in place (S4)"),
	); err != nil {
		return err
	}
	img, next := c.cp.image, *c.super
	if c.cp.blank != nil {
		img = c.cp.blank.encode(img)
	}
	if uint64(len(img)) > c.super.imageBytes {
		return fmt.Errorf("checkpoint: the state of %d volumes takes %d bytes, but only %d are available",
			len(c.vols.all), len(img), c.super.imageBytes)
	}
	next.seq++
	next.image = 1 - c.super.image
	if nowNs-c.madeNs >= rotNs && !c.super.isWhole(c.dev) {
		// The newest checkpoint is corrupt: overwrite it, and keep the one before, which may be the
		// only valid one.
		next.seq++
		next.image = c.super.image
		for _, v := range c.vols.all {
			if v.coverage.owed > 0 { // the one before does not cover these
				v.coverage.owed++
			}
		}
	}
	next.imageLen, next.imageCRC, next.tail = uint32(len(img)), raid.ChecksumOf(img), c.cp.tail
	next.incarnation = c.jrn.incarnation
	space := c.spaceAfterImage(next.image, len(img))
	behind := encodeHeld(c.cp.held, &next, space)
	img = append(img, behind...)
	mirrored := len(img)
	appendix := c.appendix(len(img), space-len(behind))
	next.appendix = appendixRef{}
	if appendix != nil {
		next.appendix = appendixRef{uint32(len(img)), uint32(len(appendix)), raid.ChecksumOf(appendix)}
		img = append(img, appendix...)
	}
	if err := device.WriteFull(c.dev, wholePages(img), next.imageAt(next.image)); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	c.imageBuf = img
	if err := next.writeMirror(c.dev, img[:mirrored]); err != nil {
		return err
	}
	if err := device.WriteFull(c.dev, next.encode(), int64(next.seq%2)*pageBytes); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	c.cp.next, c.cp.phase = &next, phaseImage
	return nil
}
