package membership

import (
	"slices"

	"clade/raid"
)

// PendingShards is a set of empty shards that disks must allocate before an epoch can use them:
// those of a growth, or the destinations of a planned migration.
type PendingShards struct {
	Gen   uint64
	Disks raid.DiskSet
	Made  raid.DiskSet // the subset of Disks that has confirmed
	// Index is the Raft index that enough metadata backups must reach before the last disk
	// confirms; 0 means no such wait.
	Index    uint64
	Late     bool // the volume uses the shards already; only stale disks lack them
	ShardsOn func(*raid.Volume, raid.DiskID) []raid.ShardRef
}

// PendingShards returns the shards that disks must allocate for the volume.
func (v *Volume) PendingShards() (out []PendingShards) {
	out = v.pendingDeferred()
	if g := v.Growth; g != nil {
		out = append(out, PendingShards{Gen: g.Gen, Disks: g.Disks, Made: g.Made, Index: g.Index, ShardsOn: g.ShardsOn})
	}
	if r := v.Planned; r != nil {
		out = append(out,
			PendingShards{Gen: r.Gen, Disks: r.Disks(), Made: r.Made, Index: r.Index, ShardsOn: r.ShardsOn})
	}
	return out
}

// AllocatesOn reports whether a disk has shards of the volume's growth or planned migration.
func (v *Volume) AllocatesOn(d raid.DiskID) bool {
	return (v.Growth != nil && v.Growth.Disks.Has(d)) || (v.Planned != nil && v.Planned.Disks().Has(d))
}

// A pool cannot postpone growing until a disk is back. That disk then lacks its shards of the new
// part, which would force a full resync. But everything written to the part is newer than the
// disk's data, so empty shards are as good as its other shards: the disk allocates them when it
// returns, and keeps its S. Until then, the owner sends it no requests. If it did, the disk would
// treat the missing shards as lost (B: C27), which is safe but costs a full resync.

// DeferredShards names the stale disks that have yet to allocate their shards of a pool part.
// Feature level 9.
type DeferredShards struct {
	Gen   uint64       `json:"gen"`
	Disks raid.DiskSet `json:"disks"`
}

// HasDeferredShards reports whether a disk must allocate shards before the owner may use it.
func (v *Volume) HasDeferredShards(d raid.DiskID) bool {
	if v.Pool == nil || len(v.Pool.Deferred) == 0 {
		return false
	}
	m := v.Data.Member(d)
	return m != nil && !m.InSync &&
		slices.ContainsFunc(v.Pool.Deferred, func(l DeferredShards) bool { return l.Disks.Has(d) })
}

// pendingDeferred returns the deferred shards that disks must allocate.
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

// deferredAllocated records that a returning disk has allocated its deferred shards. It returns
// false if c is about other shards.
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

// stillDeferred returns list without the parts whose disks have all allocated their shards or left
// the volume.
func stillDeferred(list []DeferredShards, d *raid.Volume) (out []DeferredShards) {
	for _, l := range list {
		if l.Disks = l.Disks.And(d.Disks()); len(l.Disks) > 0 {
			out = append(out, l)
		}
	}
	return out
}
