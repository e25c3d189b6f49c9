package raid

import "slices"

// A disk with a volatile cache may lose writes that it has acknowledged. The types in this file
// carry the evidence of such a loss (docs/dev/power-cuts.md).

// PeerAck tells a disk that another disk of the volume has acknowledged the committed batch Seq.
type PeerAck struct {
	Disk DiskID
	Seq  Seq
}

// MergeAcks returns the newest acknowledgement of each disk. It modifies known, and does not keep
// more. changed reports whether more had any news.
func MergeAcks(known, more []PeerAck) (merged []PeerAck, changed bool) {
	for _, ack := range more {
		i := slices.IndexFunc(known, func(k PeerAck) bool { return k.Disk == ack.Disk })
		switch {
		case i < 0:
			known = append(known, ack)
		case known[i].Seq < ack.Seq:
			known[i] = ack
		default:
			continue
		}
		changed = true
	}
	return known, changed
}

// AckOf returns the last batch of its epoch that the reporting disk knows disk d to have
// acknowledged, or 0.
func (r *Report) AckOf(d DiskID) Seq {
	for _, ack := range r.PeerAcks {
		if ack.Disk == d {
			return ack.Seq
		}
	}
	return 0
}

// BadRun names adjacent blocks of one region that a disk has found corrupt when it was opened.
type BadRun struct {
	Extent uint32
	Gen    uint64
	First  uint32 // block number in the shard
	Count  uint32
}

// Started carries its runs in Regions, which older releases ignore in that reply.
const badRunWords = 3

// AddBadRun adds a run to a Started reply.
func (r *DiskReply) AddBadRun(b BadRun) {
	r.Regions = append(r.Regions, Seq(b.Gen), Seq(b.Extent), Seq(b.First)<<32|Seq(b.Count))
}

// BadRuns returns the runs of a Started reply.
func (r *DiskReply) BadRuns() (out []BadRun) {
	for w := r.Regions; len(w) >= badRunWords; w = w[badRunWords:] {
		b := BadRun{Gen: uint64(w[0]), Extent: uint32(w[1]), First: uint32(w[2] >> 32), Count: uint32(w[2])}
		if b.Count > 0 && b.Count <= BlocksPerRegion-b.First%BlocksPerRegion {
			out = append(out, b)
		}
	}
	return out
}
