package membership

import (
	"slices"

	"clade/raid"
)

// A pool cannot wait with growing until a disk is back. That disk then lacks its shards of the new part, and would be refilled from nothing. But all
// that is written there is newer than what the disk has, so empty shards are as good as its others: it makes them late, and keeps its S. Until then the
// owner asks nothing of it. If it did, the disk would take the missing shards for lost ones (B: C27), which is safe, and costs a whole refill.

// Late names the stale disks that have yet to make their shards of a part of a pool. Feature level 9.
type Late struct {
	Gen   uint64       `json:"gen"`
	Disks raid.DiskSet `json:"disks"`
}

// Late reports whether a disk has shards to make before the volume's owner may use it.
func (v *Volume) Late(d raid.DiskID) bool {
	if v.Pool == nil || len(v.Pool.Late) == 0 {
		return false
	}
	m := v.Data.Member(d)
	return m != nil && !m.InSync && slices.ContainsFunc(v.Pool.Late, func(l Late) bool { return l.Disks.Has(d) })
}

// deferredShards returns what late disks are to make.
func (v *Volume) deferredShards() (out []Making) {
	if v.Pool == nil {
		return nil
	}
	for _, l := range v.Pool.Late {
		shards := func(data *raid.Volume, d raid.DiskID) []raid.ShardRef {
			return slices.DeleteFunc(data.ShardsOn(d), func(s raid.ShardRef) bool { return s.Gen != l.Gen })
		}
		out = append(out, Making{Gen: l.Gen, Disks: l.Disks.And(v.Data.Disks()), Late: true, ShardsOn: shards})
	}
	return out
}

// deferredAllocated takes a late disk's word. It reports whether the command is one.
func (v *Volume) deferredAllocated(s *State, c *Grown) bool {
	d := s.Disk(c.Disk)
	if v == nil || v.Pool == nil || d == nil || d.UUID != c.UUID {
		return false
	}
	i := slices.IndexFunc(v.Pool.Late, func(l Late) bool { return l.Gen == c.Gen && l.Disks.Has(c.Disk) })
	if i < 0 {
		return false
	}
	w, p := *v, *v.Pool
	w.Pool, p.Late = &p, slices.Clone(p.Late)
	p.Late[i].Disks = p.Late[i].Disks.Without(c.Disk)
	p.Late = stillLate(p.Late, v.Data)
	s.putVolume(&w)
	return true
}

// stillLate returns a list without the parts whose late disks have all made their shards, or have left the volume.
func stillLate(list []Late, d *raid.Volume) (out []Late) {
	for _, l := range list {
		if l.Disks = l.Disks.And(d.Disks()); len(l.Disks) > 0 {
			out = append(out, l)
		}
	}
	return out
}
