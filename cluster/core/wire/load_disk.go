package wire

import "clade/raid"

// DiskLoad counts the I/O of a disk, including background work.
type DiskLoad struct {
	Disk  raid.DiskID `json:"d"`
	All   OpCounters  `json:"a,omitzero"` // requests to the device, without their latency
	Reads OpCounters  `json:"r,omitzero"` // reads that waited for the device, without their bytes
	Syncs OpCounters  `json:"s,omitzero"` // durable writes, without their bytes
}

// Since returns what the disk has done since an earlier load of its node.
func (d DiskLoad) Since(earlier *Load) DiskLoad {
	var was DiskLoad
	for _, x := range earlier.Disks {
		if x.Disk == d.Disk {
			was = x
		}
	}
	out := DiskLoad{Disk: d.Disk}
	out.All.add(was.All, d.All)
	out.Reads.add(was.Reads, d.Reads)
	out.Syncs.add(was.Syncs, d.Syncs)
	return out
}
