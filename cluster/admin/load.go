package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"clade/cluster/admin/history"
	"clade/cluster/local/clock"
	"clade/cluster/timetext"
	"clade/raid"
)

// LoadHistory is the load and the used space of the cluster over time. All lists have one entry
// per interval, the oldest first.
type LoadHistory struct {
	AtMs       []int64   `json:"at_ms"`      // the end of the interval
	AfterGap   []bool    `json:"after_gap"`  // nothing was recorded just before it
	ReadBytes  []float64 `json:"read_bytes"` // per second
	WriteBytes []float64 `json:"write_bytes"`
	IOPS       []float64 `json:"iops"`
	TypicalNs  []int64   `json:"typical_ns"` // latency of the median; 0: no requests
	SlowNs     []int64   `json:"slow_ns"`    // of 99 %
	SlowestNs  []int64   `json:"slowest_ns"`

	AllocatedBytes []uint64 `json:"allocated_bytes"`
	WrittenBytes   []uint64 `json:"written_bytes"`
	UsableBytes    []uint64 `json:"usable_bytes"` // 0: the space is not known
}

// VolumeLoadHistory is LoadHistory for one volume.
type VolumeLoadHistory struct {
	AtMs           []int64   `json:"at_ms"`
	AfterGap       []bool    `json:"after_gap"`
	ReadIOPS       []float64 `json:"read_iops"`
	WriteIOPS      []float64 `json:"write_iops"`
	ReadBytes      []float64 `json:"read_bytes"` // per second
	WriteBytes     []float64 `json:"write_bytes"`
	ReadLatencyNs  []int64   `json:"read_latency_ns"` // mean; 0: no requests
	WriteLatencyNs []int64   `json:"write_latency_ns"`

	AllocatedBytes []uint64 `json:"allocated_bytes"` // sampled once an hour; 0: not known
	WrittenBytes   []uint64 `json:"written_bytes"`
}

// DiskLoadHistory is LoadHistory for one disk. See lowlevel.TopDisk.
type DiskLoadHistory struct {
	AtMs           []int64   `json:"at_ms"`
	AfterGap       []bool    `json:"after_gap"`
	IOPS           []float64 `json:"iops"`
	Bytes          []float64 `json:"bytes"`
	ReadLatencyNs  []int64   `json:"read_latency_ns"`
	WriteLatencyNs []int64   `json:"write_latency_ns"`
}

// loadQuery has the parameters of the history's routes.
type loadQuery struct {
	history.Period
	volume, disk int64
}

// readLoadQuery parses the parameters. If it returns false it has sent an error.
func readLoadQuery(w http.ResponseWriter, req *http.Request) (q loadQuery, ok bool) {
	nowMs := clock.Wall().UnixMilli()
	q.UntilMs = nowMs
	for _, p := range []struct {
		name, meaning string
		value         *int64
		least, most   int64
	}{
		{"since_ms", "a Unix time in ms", &q.SinceMs, 0, math.MaxInt64},
		{"until_ms", "a Unix time in ms", &q.UntilMs, 0, math.MaxInt64},
		{"volume", "the numeric id of a volume", &q.volume, 1, math.MaxUint32},
		{"disk", "the number of a disk", &q.disk, 1, math.MaxUint32},
	} {
		if text := req.URL.Query().Get(p.name); text != "" {
			n, err := strconv.ParseInt(text, 10, 64)
			if err != nil || n < p.least || n > p.most {
				refuse(w, http.StatusBadRequest, fmt.Errorf("%s %.40q: give %s", p.name, text, p.meaning))
				return q, false
			}
			*p.value = n
		}
	}
	if q.volume != 0 && q.disk != 0 {
		refuse(w, http.StatusBadRequest, errors.New("give either a volume or a disk"))
		return q, false
	}
	if q.SinceMs > nowMs {
		refuse(w, http.StatusBadRequest, fmt.Errorf("the period begins in the future: this node's clock shows %s",
			timetext.UTC(time.UnixMilli(nowMs))))
		return q, false
	}
	q.UntilMs = min(q.UntilMs, nowMs)
	return q, true
}

// column returns one figure of each point.
func column[T any](points []history.Point, figure func(*history.Point) T) []T {
	out := make([]T, len(points))
	for i := range points {
		out[i] = figure(&points[i])
	}
	return out
}

func (s *Server) load(w http.ResponseWriter, req *http.Request) {
	q, ok := readLoadQuery(w, req)
	if !ok {
		return
	}
	points, err := s.history.Points(q.Period, uint32(q.volume), uint32(q.disk))
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	at := column(points, func(p *history.Point) int64 { return p.EndMs })
	gaps := column(points, func(p *history.Point) bool { return p.AfterGap })
	reads := column(points, func(p *history.Point) int64 { return p.Rates.ReadLatencyNs() })
	writes := column(points, func(p *history.Point) int64 { return p.Rates.WriteLatencyNs() })
	rates := func(figure int) []float64 {
		return column(points, func(p *history.Point) float64 { return p.Rates[figure] })
	}
	sizes := func(figure int) []uint64 {
		return column(points, func(p *history.Point) uint64 { return uint64(p.Size[figure] * (1 << 20)) })
	}
	switch {
	case q.volume != 0:
		answer(w, http.StatusOK, &VolumeLoadHistory{at, gaps, rates(history.ReadOps), rates(history.WriteOps),
			rates(history.ReadBytes), rates(history.WriteBytes), reads, writes,
			sizes(history.AllocatedMiB), sizes(history.WrittenMiB)})
	case q.disk != 0:
		answer(w, http.StatusOK,
			&DiskLoadHistory{at, gaps, rates(history.DiskOps), rates(history.DiskBytes), reads, writes})
	default:
		answer(w, http.StatusOK, clusterLoad(points, at, gaps))
	}
}

func clusterLoad(points []history.Point, at []int64, gaps []bool) *LoadHistory {
	n := len(points)
	h := &LoadHistory{at, gaps, make([]float64, n), make([]float64, n), make([]float64, n),
		make([]int64, n), make([]int64, n), make([]int64, n), make([]uint64, n), make([]uint64, n), make([]uint64, n)}
	for i := range points {
		p, space := &points[i], points[i].Space[""]
		h.ReadBytes[i], h.WriteBytes[i], h.IOPS[i] = p.ReadBytes/p.Seconds, p.WriteBytes/p.Seconds, p.Ops/p.Seconds
		h.TypicalNs[i], h.SlowNs[i], h.SlowestNs[i] = p.Latencies.Quantiles()
		h.AllocatedBytes[i], h.WrittenBytes[i] = space.Allocated, space.Written
		h.UsableBytes[i] = space.Allocated + space.Free
	}
	return h
}

func (s *Server) top(w http.ResponseWriter, req *http.Request) {
	q, ok := readLoadQuery(w, req)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(req.Context(), statusTimeout)
	defer cancel()
	state, stateErr := s.node.State(ctx)
	top, err := s.history.Top(q.Period)
	if err = errors.Join(stateErr, err); err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	for i := range top.Volumes {
		x := &top.Volumes[i]
		v := state.Volume(raid.VolumeID(x.ID))
		if x.Deleted = v == nil; v != nil {
			x.Name, x.Address = v.Name, state.Address(v.Slot)
		} else if x.Name == "" {
			x.Name = fmt.Sprint("id:", x.ID)
		}
	}
	for i := range top.Disks {
		if d := state.Disk(raid.DiskID(top.Disks[i].ID)); d != nil {
			top.Disks[i].Node, top.Disks[i].Path = state.NodeName(d.Node), d.Label
		}
	}
	answer(w, http.StatusOK, top)
}

func (s *Server) trends(w http.ResponseWriter, req *http.Request) {
	inventory, err := s.inventory(req.Context())
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	trends, err := s.history.Trends(clock.Wall(), inventory.Space)
	conclude(w, trends, err, http.StatusServiceUnavailable)
}
