package membership

import "clade/raid"

// Making is a set of empty shards that disks make before an epoch can have them: those that a volume grows by, or the twins of a planned round.
type Making struct {
	Gen      uint64
	Disks    raid.DiskSet
	Made     raid.DiskSet // those of Disks that have said so
	Index    uint64       // Raft's log up to which enough copies of the control state must go before the last disk says so; 0: they need not
	Late     bool         // the volume has these shards already, and stale disks have yet to make theirs
	ShardsOn func(*raid.Volume, raid.DiskID) []raid.ShardRef
}

// Making returns what disks are to make for the volume.
func (v *Volume) Making() (out []Making) {
	out = v.deferredShards()
	if g := v.Growth; g != nil {
		out = append(out, Making{Gen: g.Gen, Disks: g.Disks, Made: g.Made, Index: g.Index, ShardsOn: g.ShardsOn})
	}
	if r := v.Round; r != nil {
		out = append(out, Making{Gen: r.Gen, Disks: r.Disks(), Made: r.Made, Index: r.Index, ShardsOn: r.ShardsOn})
	}
	return out
}

// MakesOn reports whether a disk makes shards for the volume.
func (v *Volume) MakesOn(d raid.DiskID) bool {
	return v.Growth != nil && v.Growth.Disks.Has(d) || v.Round != nil && v.Round.Disks().Has(d)
}
