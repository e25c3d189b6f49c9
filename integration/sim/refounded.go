package sim

import (
	"clade/aoe"
	"clade/aoe/initiator/load/register"
	"clade/membership"
	"clade/raid"
)

// refounded begins anew with what speaks of epochs: Raft has forgotten some, and their ends may be others now. What was sent keeps its name, what
// disks have promised stays promised, and the history judges every answer that was ever given.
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
		for _, m := range v.Data.Members { // a disk that has given all its shards away may have deleted the volume, and makes it again
			if x := c.shadowOf(m.Disk, v.ID()); x != nil && v.UsedMiB(m.Disk) == 0 {
				x.comes = true
			}
		}
	}
}

// anyDiskWorks reports whether a disk could take a copy of the control state. Without one, answers do not wait for copies.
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

// settingsLostNs is how old a config string, mask or reservation may be that is lost with all logs, if nobody was told that it is set: disks have a
// copy of the control state that is a second old at most, while nodes live.
const settingsLostNs = second

// refounded takes the settings with which a volume goes on. If all that was left has been found they are those of a moment in the cluster's last
// second, and not older than any change that was answered: that waits until more disks have a copy of the control state than may fail.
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
			start := max(from, c.lastKept(x.command)) // and before the write that follows: operations that touch may be in any order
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

// lastKept returns the time after the newest answer that promises that a setting is kept.
func (c *controlHistory) lastKept(command byte) (at int64) {
	for _, r := range c.requests {
		if r.command == command && r.changes && r.answered && !r.uncopied {
			at = max(at, r.firstNs+1)
		}
	}
	return at
}
