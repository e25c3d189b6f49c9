package store

import (
	"errors"
	"fmt"

	"clade/raid"
	"clade/store/device"
)

// Survey is what a disk tells about itself when its cluster is lost.
type Survey struct {
	Identity    Identity
	CapacityMiB uint64
	Damaged     bool     // the journal is not whole: the disk may lack what it has acknowledged
	Copies      [][]byte // its metadata backups, newest first
	Volumes     []VolumeFound
}

// VolumeFound describes a volume on a disk.
type VolumeFound struct {
	ID         raid.VolumeID
	Fence      raid.Epoch
	Damaged    bool
	Shards     []raid.ShardRef
	InSyncList *raid.InSyncList // the disk's newest in-sync list; nil: it was only used below feature level 7
	LastSeq    raid.Seq         // the newest batch that the disk holds, or knows to be committed
}

// ReadSurvey describes a disk that is not open, from the newest checkpoint and the journal since.
// It writes nothing, so that a recovery can be previewed without changing its evidence.
func ReadSurvey(dev device.Device) (*Survey, error) {
	d, img, err := load(dev, Config{CacheBytes: 1 << 20})
	if err != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	out := &Survey{Identity: d.super.Identity, CapacityMiB: d.super.regions}
	if out.Copies, err = ReadCopies(dev); err != nil {
		return nil, err
	}
	_, whole := d.scanJournal(img)
	out.Damaged = !whole
	for _, v := range d.vols.all {
		f := VolumeFound{ID: v.id, Fence: v.fence, Damaged: v.damaged || v.wiping || out.Damaged,
			InSyncList: v.inSyncList, LastSeq: max(v.endseq(), v.logged, v.durable)}
		for _, s := range v.shards {
			f.Shards = append(f.Shards, s.ShardRef)
		}
		out.Volumes = append(out.Volumes, f)
	}
	return out, nil
}

// IsDisk reports whether a device that begins with these 8 KiB is a Clade disk.
func IsDisk(head []byte) bool {
	for at := 0; at+pageBytes <= len(head); at += pageBytes {
		if _, err := decodeSuper(head[at:]); err == nil {
			return true
		}
	}
	return false
}

// scanJournal is a replay in memory: it updates the volumes' state from the journal, and writes
// nothing. It returns the newest group, and whether the journal is undamaged.
func (d *Disk) scanJournal(img *imageState) (newest uint64, whole bool) {
	end, err := d.jrn.each(func(e *entry, lsn uint64) {
		if lsn > img.lsn {
			d.scanEntry(e)
		} else if e.rec != nil {
			e.rec.Blocks = nil // only its existence counts
			img.revive(&d.vols, e, lsn)
		}
	})
	later, _ := d.jrn.laterThan(end.lsn)
	damaged := err != nil || later || d.jrn.recovery.lostCheckpoints
	return end.lsn - 1, !damaged && end.lsn > img.lsn && len(img.alive) == 0
}

// scanEntry updates the volumes' state from one entry of the journal, and ignores its blocks.
func (d *Disk) scanEntry(e *entry) {
	if e.kind == entryShards {
		d.vols.addShards(e)
		return
	}
	if d.vols.redoInSyncList(e) {
		return
	}
	v := d.vols.find(e.vol)
	if v == nil {
		return
	}
	switch e.kind {
	case entryRecord: // a survey only needs the newest seq
		v.logged = max(v.logged, e.rec.Seq)
	case entryCommit:
		v.logged = max(v.logged, e.seq)
	case entryFence:
		v.redoFence(e)
	case entryStart:
		v.redoStart(e)
	case entryWipe:
		v.redoWipe()
	case entryRemove:
		d.redoRemove(v, e)
	}
}

// Holdings describes the volumes of which the disk holds anything.
func (d *Disk) Holdings() []raid.Holding {
	var out []raid.Holding
	for _, v := range d.vols.all {
		h := raid.Holding{Vol: v.id, Start: v.start}
		for _, s := range v.shards {
			h.Gen, h.MiB = max(h.Gen, s.Gen), h.MiB+uint64(s.Regions)
		}
		out = append(out, h)
	}
	return out
}

// ErrJournal says that a part of a disk's journal is damaged: its contents are unknown.
var ErrJournal = errors.New("its journal is damaged")

// HoldingsOn describes the volumes on a disk that is not open, from the newest checkpoint and the
// journal since. If it returns ErrJournal, the list may be incomplete.
func HoldingsOn(dev device.Device) ([]raid.Holding, error) {
	d, img, err := load(dev, Config{CacheBytes: 1 << 20})
	if err != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	if _, whole := d.scanJournal(img); !whole {
		return d.Holdings(), fmt.Errorf("store: disk %d: %w", d.super.Disk, ErrJournal)
	}
	return d.Holdings(), nil
}

// Holdings describes the volumes on a disk whose beginning was overwritten. It changes nothing.
func (r *Remains) Holdings(dev device.Device) ([]raid.Holding, error) {
	plan, err := r.Plan(dev, r.Identity)
	if err != nil {
		return nil, err
	}
	if !plan.Whole {
		return nil, fmt.Errorf("store: disk %d: %w", plan.Disk, ErrJournal)
	}
	return HoldingsOn(&patched{dev, plan.writes()})
}
