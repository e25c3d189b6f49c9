package membership

import (
	"slices"

	"clade/raid"
)

// PendingShards is a set of empty shards that disks make before an epoch can have them: those that a volume grows by, or the twins of a planned round.
type PendingShards struct {
	Gen      uint64
	Disks    raid.DiskSet
	Made     raid.DiskSet // those of Disks that have said so
	Index    uint64       // Raft's log up to which enough copies of the control state must go before the last disk says so; 0: they need not
	Late     bool         // the volume has these shards already, and stale disks have yet to make theirs
	ShardsOn func(*raid.Volume, raid.DiskID) []raid.ShardRef
}

// PendingShards returns what disks are to make for the volume.
func (v *Volume) PendingShards() (out []PendingShards) {
	out = v.pendingDeferred()
	if g := v.Growth; g != nil {
		out = append(out, PendingShards{Gen: g.Gen, Disks: g.Disks, Made: g.Made, Index: g.Index, ShardsOn: g.ShardsOn})
	}
	if r := v.Planned; r != nil {
		out = append(out, PendingShards{Gen: r.Gen, Disks: r.Disks(), Made: r.Made, Index: r.Index, ShardsOn: r.ShardsOn})
	}
	return out
}

// AllocatesOn reports whether a disk makes shards for the volume.
func (v *Volume) AllocatesOn(d raid.DiskID) bool {
	return v.Growth != nil && v.Growth.Disks.Has(d) || v.Planned != nil && v.Planned.Disks().Has(d)
}

// A pool cannot wait with growing until a disk is back. That disk then lacks its shards of the new part, and would be refilled from nothing. But all
// that is written there is newer than what the disk has, so empty shards are as good as its others: it makes them late, and keeps its S. Until then the
// owner asks nothing of it. If it did, the disk would take the missing shards for lost ones (B: C27), which is safe, and costs a whole refill.

// DeferredShards names the stale disks that have yet to make their shards of a part of a pool. Feature level 9.
type DeferredShards struct {
	Gen   uint64       `json:"gen"`
	Disks raid.DiskSet `json:"disks"`
}

// HasDeferredShards reports whether a disk has shards to make before the volume's owner may use it.
func (v *Volume) HasDeferredShards(d raid.DiskID) bool {
	if v.Pool == nil || len(v.Pool.Deferred) == 0 {
		return false
	}
	m := v.Data.Member(d)
	return m != nil && !m.InSync && slices.ContainsFunc(v.Pool.Deferred, func(l DeferredShards) bool { return l.Disks.Has(d) })
}

// pendingDeferred returns what late disks are to make.
func (v *Volume) pendingDeferred() (out []PendingShards) {
	if v.Pool == nil {
		return nil
	}
	for _, l := range v.Pool.Deferred {
		shards := func(data *raid.Volume, d raid.DiskID) []raid.ShardRef {
			return slices.DeleteFunc(data.ShardsOn(d), func(s raid.ShardRef) bool { return s.Gen != l.Gen })
		}
		out = append(out, PendingShards{Gen: l.Gen, Disks: l.Disks.And(v.Data.Disks()), Late: true, ShardsOn: shards})
	}
	return out
}

// deferredAllocated takes a late disk's word. It reports whether the command is one.
func (v *Volume) deferredAllocated(s *State, c *Grown) bool {
	d := s.Disk(c.Disk)
	if v == nil || v.Pool == nil || d == nil || d.UUID != c.UUID {
		return false
	}
	i := slices.IndexFunc(v.Pool.Deferred, func(l DeferredShards) bool { return l.Gen == c.Gen && l.Disks.Has(c.Disk) })
	if i < 0 {
		return false
	}
	w, p := *v, *v.Pool
	w.Pool, p.Deferred = &p, slices.Clone(p.Deferred)
	p.Deferred[i].Disks = p.Deferred[i].Disks.Without(c.Disk)
	p.Deferred = stillDeferred(p.Deferred, v.Data)
	s.putVolume(&w)
	return true
}

// stillDeferred returns a list without the parts whose late disks have all made their shards, or have left the volume.
func stillDeferred(list []DeferredShards, d *raid.Volume) (out []DeferredShards) {
	for _, l := range list {
		if l.Disks = l.Disks.And(d.Disks()); len(l.Disks) > 0 {
			out = append(out, l)
		}
	}
	return out
}
