package report

import (
	"math"
	"slices"

	"clade/raid"
)

// Filling is a disk that is being resynced, for all volumes together.
type Filling struct {
	Disk     raid.DiskID `json:"disk"`
	DoneMiB  int         `json:"done_mib"`
	TotalMiB int         `json:"total_mib"`
	LeftNs   int64       `json:"left_ns,omitempty"` // at the rate of the last minute; 0: not known yet
}

// fillRateNs is the least time over which a rate is measured; the longest is twice that.
const fillRateNs = 30e9

// FillRates measures how fast disks are filled, also while no operator looks.
type FillRates struct {
	done    map[fill]int // MiB at the last step
	streams map[fillStream]*fillRate
}

// fillStream is what one node copies to one disk. Nodes copy in parallel, each at its own speed,
// and the volumes of one node share that speed.
type fillStream struct {
	owner raid.NodeID
	disk  raid.DiskID
}

type fill struct {
	volume raid.VolumeID
	disk   raid.DiskID
}

type fillRate struct {
	copied    int // MiB since this node has watched
	from, mid fillRateMark
}

type fillRateMark struct {
	atNs   int64
	copied int
}

// Step takes the present resyncs, about once a second.
func (p *FillRates) Step(nowNs int64, volumes []VolumeStatus) {
	done, streams := map[fill]int{}, map[fillStream]*fillRate{}
	for i := range volumes {
		v := &volumes[i]
		for _, r := range v.Resync {
			stream := fillStream{v.Owner, r.Disk}
			m := streams[stream]
			if m == nil {
				m = p.streams[stream]
				if m == nil {
					m = &fillRate{from: fillRateMark{atNs: nowNs}, mid: fillRateMark{atNs: nowNs}}
				}
				streams[stream] = m
			}
			key := fill{v.ID, r.Disk}
			if was, ok := p.done[key]; ok {
				m.copied += max(r.Done-was, 0)
			}
			done[key] = r.Done
			if m.copied == 0 { // planning, or waiting for more urgent volumes, says nothing about the speed
				m.from.atNs, m.mid.atNs = nowNs, nowNs
			}
		}
	}
	for _, m := range streams {
		if nowNs-m.mid.atNs >= fillRateNs {
			m.from, m.mid = m.mid, fillRateMark{nowNs, m.copied}
		}
	}
	p.done, p.streams = done, streams
}

// Fillings returns the disks that are being filled, sorted, each with the time that is left.
func (p *FillRates) Fillings(nowNs int64, volumes []VolumeStatus) []Filling {
	out, leftMiB := []Filling{}, map[fillStream]int{}
	for i := range volumes {
		for _, r := range volumes[i].Resync {
			k, there := slices.BinarySearchFunc(out, r.Disk,
				func(f Filling, d raid.DiskID) int { return int(f.Disk) - int(d) })
			if !there {
				out = slices.Insert(out, k, Filling{Disk: r.Disk})
			}
			out[k].DoneMiB += r.Done
			out[k].TotalMiB += r.Total
			leftMiB[fillStream{volumes[i].Owner, r.Disk}] += r.Total - r.Done
		}
	}
	for i := range out {
		out[i].LeftNs = p.leftNs(nowNs, &out[i], leftMiB)
	}
	return out
}

// leftNs estimates when the slowest stream to a disk will end. Streams that end earlier may or may
// not leave their speed to the others, depending on whether the disk or the nodes are the limit.
// The estimate is the geometric mean of both cases.
func (p *FillRates) leftNs(nowNs int64, f *Filling, leftMiB map[fillStream]int) int64 {
	var speeds []float64 // MiB per ns
	slowestNs := 0.0
	for stream, mib := range leftMiB {
		m := p.streams[stream]
		if stream.disk != f.Disk || m == nil || m.copied <= m.from.copied || nowNs <= m.from.atNs {
			continue
		}
		speed := float64(m.copied-m.from.copied) / float64(nowNs-m.from.atNs)
		speeds, slowestNs = append(speeds, speed), max(slowestNs, float64(mib)/speed)
	}
	if len(speeds) == 0 {
		return 0
	}
	slices.Sort(speeds) // so that rounding does not depend on the order of the map
	total := 0.0
	for _, speed := range speeds {
		total += speed
	}
	sharedNs := float64(f.TotalMiB-f.DoneMiB) / total
	return int64(math.Sqrt(sharedNs * max(sharedNs, slowestNs)))
}
