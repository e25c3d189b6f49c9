package store

import (
	"errors"
	"fmt"
	"slices"
)

// Formats of disks, for Config.Format and Disk.Convert. New disks have the first, which every
// release reads.
const (
	FormatFirst uint32 = formatVersion
	FormatBlank uint32 = formatBlank // from feature level 8 on
	FormatLong  uint32 = formatLong  // from feature level 9 on
)

// convertCheckpointsMax is the number of checkpoints after which Convert gives up on a device that
// still returns a superblock of the old format.
const convertCheckpointsMax = 4

// Convert brings the disk to a newer format, which earlier releases cannot read, and reports
// whether it has that now. It takes a few syncs. While pages of shards are being made, or if there
// is no space for what the format adds to a checkpoint, the disk stays as it is, and the caller may
// try again.
//
// Checkpoints of the new format follow each other, with no group in between, until they have
// replaced both superblocks and mirrors of the old one. If the power fails before, an older release
// opens the disk with the other superblock and finds everything that was acknowledged.
func (d *Disk) Convert(format uint32) (done bool, err error) {
	d.runDeferred()
	if d.failed != nil {
		return false, d.failed
	}
	finish := func() (bool, error) {
		if err := d.saved.beginLong(d.clockNs); err != nil {
			return true, d.fail(err)
		}
		return true, nil
	}
	format = min(format, formatNewest)
	if d.super.version >= format {
		return finish()
	}
	if len(d.space.jobs) > 0 ||
		(d.pages.blank == nil && d.space.stateBytes(0, 0)+chunkSetBytes(d.super.regions) > d.super.imageBytes) {
		return false, nil
	}
	if err := d.flush(); err != nil {
		return false, d.fail(err)
	}
	if len(d.space.jobs) > 0 { // a Wipe has waited for that
		return false, nil
	}
	if err := d.saved.stop(d.clockNs); err != nil { // its superblock may say the old format
		return false, d.fail(err)
	}
	d.super.version = format
	if d.pages.blank == nil {
		d.pages.blank = newChunkSet(d.super.regions)
	}
	for written := 1; ; written++ {
		if err := d.saved.write(d.clockNs); err != nil {
			return false, d.fail(err)
		}
		all, err := readSupers(d.dev)
		if err != nil {
			return false, d.fail(fmt.Errorf("convert: %w", err))
		}
		// Two checkpoints overwrite both superblocks, even if one of them cannot be read back.
		old := slices.ContainsFunc(all, func(s *super) bool { return s.version != format })
		if written >= 2 && !old {
			break
		}
		if written == convertCheckpointsMax {
			return false, d.fail(errors.New("convert: the device does not store the new superblocks"))
		}
	}
	return finish()
}

// beginLong lets long writes bypass the journal from now on, if the disk has format 4. Two
// checkpoints say which chunks are free for them.
func (c *checkpoints) beginLong(nowNs int64) error {
	if c.super.version < formatLong || c.long.quarantined != nil {
		return nil
	}
	c.long.reusableChunks = newReusableChunks(c.super.regions)
	for _, v := range c.vols.all {
		for _, r := range v.log {
			for i := range r.long {
				c.long.quarantined.add(r.long[i].chunk)
			}
		}
	}
	for range c.long.named {
		if err := c.write(nowNs); err != nil {
			return err
		}
	}
	return nil
}
