package history

import (
	"cmp"
	"slices"

	bolt "go.etcd.io/bbolt"

	"clade/cluster/admin/lowlevel"
)

// Period is a span of Unix time in ms. It includes each interval that overlaps it.
type Period struct{ SinceMs, UntilMs int64 }

// each visits the records of a period in order, from the finest tier that reaches back far enough.
// The end of the period, which that tier does not have yet, comes from the finer ones.
func (h *History) each(tx *bolt.Tx, p Period, visit func(*record)) {
	sinceS, untilS := p.SinceMs/1000, (p.UntilMs+999)/1000
	level, doneS := 0, int64(0)
	for level+1 < len(tiers) && !tiers[level].reaches(tx, sinceS) {
		level++
	}
	for _, t := range slices.Backward(tiers[:level+1]) {
		t.each(tx, max(doneS, t.floor(sinceS)), untilS, func(r *record) {
			if doneS = r.endS; r.startS == h.minuteS && t.stepS == minuteS { // the node has restarted in it
				r.endS = h.sampledAt.Unix()
			}
			visit(r)
		})
	}
	if h.minute.Seconds > 0 && h.minuteS < untilS && h.minuteS+minuteS > sinceS {
		r := decode(h.minute.encode(h.minuteS), h.minuteS, 0)
		r.endS = h.sampledAt.Unix() + 1
		visit(r)
	}
}

func (h *History) view(read func(*bolt.Tx)) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.file.use(false, func(tx *bolt.Tx) error {
		read(tx)
		return nil
	})
}

// Point is one interval of a graph.
type Point struct {
	Summary
	EndMs    int64
	AfterGap bool    // nothing was recorded between the previous point and this one
	Rates    Figures // of the selected volume or disk
	Size     Figures // of the selected volume, as last recorded
}

// Points returns the intervals of a period, with the rates of one volume or one disk; 0 is none.
func (h *History) Points(p Period, volume, disk uint32) (points []Point, _ error) {
	err := h.view(func(tx *bolt.Tx) {
		endS, size := int64(0), Figures{}
		noteSize := func(r *record) {
			if volume != 0 && len(r.sizes.encoded) > 0 {
				size = r.sizes.find(volume)
			}
		}
		tiers[0].each(tx, p.SinceMs/1000-hourS, p.SinceMs/1000, noteSize)
		h.each(tx, p, func(r *record) {
			noteSize(r)
			x := Point{Summary: r.Summary, EndMs: r.endS * 1000, AfterGap: endS != 0 && r.startS > endS, Size: size}
			if volume != 0 {
				x.Rates = r.volumes.find(volume)
			} else if disk != 0 {
				x.Rates = r.disks.find(disk)
			}
			points, endS = append(points, x), r.endS
		})
	})
	return points, err
}

// ranking sums up the volumes or the disks of a period.
type ranking map[uint32]*ranked

type ranked struct {
	sum    Figures
	peak   float64 // the highest score of an interval
	peakMs int64   // the start of that interval
}

func (m ranking) add(r *record, of rows, score func(Figures) float64) {
	for id, rates := range of.all() {
		x := m[id]
		if x == nil {
			x = &ranked{}
			m[id] = x
		}
		x.sum.add(rates, r.Seconds)
		if s := score(rates); s > x.peak {
			x.peak, x.peakMs = s, r.startS*1000
		}
	}
}

func diskLatencyNs(f Figures) float64 { return float64(max(f.ReadLatencyNs(), f.WriteLatencyNs())) }

// Top returns the volumes and disks that had I/O in a period. The volumes have the names that they
// had last, and the disks have only their ids.
func (h *History) Top(p Period) (*lowlevel.Top, error) {
	top := &lowlevel.Top{SinceMs: p.SinceMs, UntilMs: p.UntilMs, Gaps: []lowlevel.Gap{},
		Volumes: []lowlevel.TopVolume{}, Disks: []lowlevel.TopDisk{}}
	err := h.view(func(tx *bolt.Tx) {
		volumes, disks, endMs := ranking{}, ranking{}, p.SinceMs
		continueAt := func(ms int64) {
			if ms-endMs >= minuteS*1000 {
				top.Gaps = append(top.Gaps, lowlevel.Gap{SinceMs: endMs, UntilMs: ms})
			}
		}
		h.each(tx, p, func(r *record) {
			continueAt(r.startS * 1000)
			endMs, top.RecordedSeconds = r.endS*1000, top.RecordedSeconds+r.Seconds
			volumes.add(r, r.volumes, func(f Figures) float64 { return f[ReadOps] + f[WriteOps] })
			disks.add(r, r.disks, diskLatencyNs)
		})
		continueAt(p.UntilMs)
		seconds := top.RecordedSeconds
		for id, x := range volumes {
			name, f := cmp.Or(h.names[id], storedName(tx, id)), x.sum
			top.Volumes = append(top.Volumes, lowlevel.TopVolume{ID: id, Name: name.Name, Address: name.Address,
				PeakIOPS: x.peak, PeakMs: x.peakMs,
				ReadIOPS: f[ReadOps] / seconds, ReadBytesPerSecond: f[ReadBytes] / seconds,
				WriteIOPS: f[WriteOps] / seconds, WriteBytesPerSecond: f[WriteBytes] / seconds,
				ReadLatencyNs: f.ReadLatencyNs(), WriteLatencyNs: f.WriteLatencyNs()})
		}
		for id, x := range disks {
			top.Disks = append(top.Disks, lowlevel.TopDisk{ID: id, PeakLatencyNs: int64(x.peak), PeakMs: x.peakMs,
				IOPS: x.sum[DiskOps] / seconds, BytesPerSecond: x.sum[DiskBytes] / seconds,
				ReadLatencyNs: x.sum.ReadLatencyNs(), WriteLatencyNs: x.sum.WriteLatencyNs()})
		}
	})
	slices.SortFunc(top.Volumes, func(a, b lowlevel.TopVolume) int {
		return cmp.Or(cmp.Compare(b.ReadIOPS+b.WriteIOPS, a.ReadIOPS+a.WriteIOPS), cmp.Compare(a.ID, b.ID))
	})
	slices.SortFunc(top.Disks, func(a, b lowlevel.TopDisk) int {
		return cmp.Or(cmp.Compare(max(b.ReadLatencyNs, b.WriteLatencyNs), max(a.ReadLatencyNs, a.WriteLatencyNs)),
			cmp.Compare(a.ID, b.ID))
	})
	return top, err
}
