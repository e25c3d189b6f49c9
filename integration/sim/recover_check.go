package sim

import (
	"clade/aoe"
	"clade/aoe/initiator/load/register"
	"clade/membership"
	"clade/raid"
)

// refounded resets the checks that depend on epochs, because a recovery forgets some epochs, and
// may end them at other seqs. The records of sent batches and of the disks' promises remain, and
// the history still checks every reply.
func (c *invariants) refounded(s *membership.State) {
	clear(c.commits)
	clear(c.ended)
	clear(c.known)
	clear(c.appliedTo)
	clear(c.committed)
	clear(c.owners)
	c.latest, c.begun = nil, map[raid.VolumeID]raid.Epoch{}
	for _, v := range s.Volumes {
		c.begun[v.ID()] = v.Data.Epoch
	}
	for _, x := range c.shadows {
		x.held, x.verified = nil, 0
	}
	for _, v := range s.Volumes {
		for _, m := range v.Data.Members { // an evacuated disk may have deleted the volume, and recreates it
			if x := c.shadowOf(m.Disk, v.ID()); x != nil && v.UsedMiB(m.Disk) == 0 {
				x.comes = true
			}
		}
	}
}

// anyDiskWorks reports whether some disk could store a metadata backup. If none can, replies do not
// wait for backups.
func (w *world) anyDiskWorks() bool {
	for _, h := range w.hosts {
		if h.proc == nil {
			continue
		}
		for _, d := range h.disks {
			if x := h.proc.driver(d); x != nil && !x.failed {
				return true
			}
		}
	}
	return false
}

// settingsLostNs is the maximum age of an unacknowledged config string, mask or reservation that
// may be lost with all Raft logs. Running nodes back up the metadata within this time.
const settingsLostNs = second

// refounded records a volume's settings after a recovery. If all machines took part, the settings
// must date from the cluster's last second. They must also include every acknowledged change,
// because an acknowledgement waits for metadata backups on more disks than may fail.
func (c *controlHistory) refounded(now *aoe.Control, lastNs, atNs int64, all bool) {
	from := lastNs - settingsLostNs
	text := func(list []aoe.MAC) string {
		var b []byte
		for _, m := range list {
			b = append(b, m[:]...)
		}
		return string(b)
	}
	for _, x := range []struct {
		command byte
		ops     *[]register.Op
		value   uint64
	}{{cmdConfig, &c.config, c.strings.id(string(now.Config))}, {cmdReserve, &c.reserve, c.lists.id(text(now.Reserved))}, {cmdMask, &c.mask, c.masks.id(text(now.Mask))}} {
		if all {
			// This read ends before the write below, or the checker could reorder the two.
			start := max(from, c.lastKept(x.command))
			*x.ops = append(*x.ops, register.Op{Start: start, End: max(start, atNs-1), Value: x.value,
				Label: "found when the cluster was recovered"})
		}
		*x.ops = append(*x.ops, register.Op{Start: atNs, End: atNs, Write: true, Value: x.value,
			Label: "cluster recovered"})
	}
	for _, r := range c.requests {
		if r.changes && !r.answered { // it may take effect now, be forgotten, and take effect again when it is repeated
			const label = "before the cluster was recovered"
			switch r.command {
			case cmdConfig:
				c.config = append(c.config, c.earlier(r, c.strings.id(r.text), atNs, label))
			case cmdReserve:
				c.reserve = append(c.reserve, c.earlier(r, c.lists.id(r.text), atNs, label))
			case cmdMask:
				c.mayHaveEdited(r, atNs, label)
			}
		}
		if r.answered && ((r.uncopied && r.firstNs > from) || !all) {
			r.answered, r.lapsed = false, true
		}
	}
	c.foundedNs = atNs
}

// lastKept returns the time just after the newest reply that guarantees a setting to be durable.
func (c *controlHistory) lastKept(command byte) (at int64) {
	for _, r := range c.requests {
		if r.command == command && r.changes && r.answered && !r.uncopied {
			at = max(at, r.firstNs+1)
		}
	}
	return at
}
