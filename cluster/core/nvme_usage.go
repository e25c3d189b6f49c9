package core

import (
	"clade/cluster/core/nvme"
	"clade/cluster/core/wire"
	"clade/raid"
)

const hourMs = 3600_000

// Usage implements target.Node. A host may ask any node, so the figures are those of heartbeats.
func (x *nvmeFront) Usage(id raid.VolumeID) nvme.Usage {
	v := x.vols.of(id)
	if v == nil {
		return nvme.Usage{}
	}
	io := v.IO
	for _, load := range x.book.loads() {
		if load.Node != x.out.self {
			io.Add(wire.IOCounters{}, load.Volume(id).IO)
		}
	}
	u := nvme.Usage{Reads: io.Read.Ops, ReadBytes: io.Read.Bytes, Writes: io.Write.Ops, WriteBytes: io.Write.Bytes}
	c := v.Conf
	if c.CreatedMs != 0 {
		u.Hours = uint64(max(x.book.clusterTimeMs(x.out.now)-c.CreatedMs, 0) / hourMs)
	}
	u.DataLost = c.Lost() || c.Data.LostRows > 0
	u.AllocatedBytes = c.SizeBytes()
	if owner := x.book.last(c.Data.Owner); owner != nil && c.Thin() {
		if r := owner.reports.of(id); r != nil && r.Pool != nil {
			u.AllocatedBytes = r.Pool.Bytes - min(r.Pool.FreeBytes, r.Pool.Bytes)
		}
	}
	return u
}
