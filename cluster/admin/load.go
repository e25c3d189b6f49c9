package admin

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"clade/cluster/core/wire"
	"clade/raid"
)

const (
	loadEvery = 10 * time.Second
	loadKept  = int(6 * time.Hour / loadEvery) // points, in about 100 KiB
)

// LoadHistory is the load of the cluster over time. All lists have one entry per point, the oldest first.
type LoadHistory struct {
	AtMs       []int64   `json:"at_ms"`
	ReadBytes  []float64 `json:"read_bytes"` // a second
	WriteBytes []float64 `json:"write_bytes"`
	IOPS       []float64 `json:"iops"`
	TypicalNs  []int64   `json:"typical_ns"` // latency of the median; 0: no requests
	SlowNs     []int64   `json:"slow_ns"`    // of 99 %
	SlowestNs  []int64   `json:"slowest_ns"`
}

type loadPoint struct {
	atMs                     int64
	read, write, iops        float64
	typical, slow, slowestNs int64
}

// loads holds the load of the last hours.
type loads struct {
	mu   sync.Mutex
	ring []loadPoint
	at   int
	last map[raid.NodeID]wire.Load // latest counters of each node

	volumes volumeLoads
}

// watchLoad reads all nodes' counters regularly, until ctx ends.
func (s *Server) watchLoad(ctx context.Context) {
	ticker := time.NewTicker(loadEvery)
	defer ticker.Stop()
	for {
		if now, err := s.node.Loads(ctx); err == nil {
			s.loads.add(time.Now(), now)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// add adds the present counters of all nodes. The first ones of a node are only a starting point; those of a node that is down do not change.
func (l *loads) add(at time.Time, now []wire.Load) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, requests := loadPoint{atMs: at.UnixMilli()}, wire.LoadCounts{}
	first := l.last == nil
	if first {
		l.last, l.volumes = map[raid.NodeID]wire.Load{}, volumeLoads{}
	}
	for _, n := range now {
		was, known := l.last[n.Node]
		l.last[n.Node] = n
		seconds := float64(n.AtNs-was.AtNs) / 1e9
		if !known || seconds <= 0 { // the clock restarts when a machine does
			continue
		}
		if !n.Follows(&was) {
			was = wire.Load{} // the counters restart when a process does
		}
		p.read += float64(n.ReadBytes-was.ReadBytes) / seconds
		p.write += float64(n.WriteBytes-was.WriteBytes) / seconds
		requests.Add(&was.Requests, &n.Requests)
		for i, count := range n.Requests {
			p.iops += float64(count-was.Requests[i]) / seconds
		}
		l.volumes.add(p.atMs, &was, &n, seconds)
	}
	l.volumes.expire(at)
	p.typical, p.slow, p.slowestNs = requests.Quantiles()
	switch {
	case first:
	case len(l.ring) < loadKept:
		l.ring = append(l.ring, p)
	default:
		l.ring[l.at] = p
		l.at = (l.at + 1) % loadKept
	}
}

// since returns the points that are newer than a time.
func (l *loads) since(ms int64) *LoadHistory {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := &LoadHistory{AtMs: []int64{}, ReadBytes: []float64{}, WriteBytes: []float64{}, TypicalNs: []int64{}, SlowNs: []int64{}, SlowestNs: []int64{}}
	h.IOPS = []float64{}
	for i := range l.ring {
		p := &l.ring[(l.at+i)%len(l.ring)]
		if p.atMs <= ms {
			continue
		}
		h.AtMs, h.ReadBytes, h.WriteBytes = append(h.AtMs, p.atMs), append(h.ReadBytes, p.read), append(h.WriteBytes, p.write)
		h.IOPS = append(h.IOPS, p.iops)
		h.TypicalNs, h.SlowNs, h.SlowestNs = append(h.TypicalNs, p.typical), append(h.SlowNs, p.slow), append(h.SlowestNs, p.slowestNs)
	}
	return h
}

func (s *Server) load(w http.ResponseWriter, req *http.Request) {
	since := int64(0)
	if text := req.URL.Query().Get("since_ms"); text != "" {
		var err error
		if since, err = strconv.ParseInt(text, 10, 64); err != nil {
			refuse(w, http.StatusBadRequest, fmt.Errorf("since_ms %q: write a Unix time in ms", text))
			return
		}
	}
	if text := req.URL.Query().Get("volume"); text != "" {
		id, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			refuse(w, http.StatusBadRequest, fmt.Errorf("volume %q: give the numeric id of a volume", text))
			return
		}
		answer(w, http.StatusOK, s.loads.ofVolume(raid.VolumeID(id), since))
		return
	}
	answer(w, http.StatusOK, s.loads.since(since))
}
