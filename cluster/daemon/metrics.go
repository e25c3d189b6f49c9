package daemon

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"clade/aoe/link"
	"clade/cluster/core"
	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks/runner"
)

// latencyBuckets are in seconds, from a sync in the page cache to a failing disk.
var latencyBuckets = []float64{20e-6, 50e-6, 100e-6, 200e-6, 500e-6, 1e-3, 2e-3, 5e-3, 10e-3, 20e-3, 50e-3, 100e-3, 200e-3, 500e-3, 1, 2, 5}

// metrics holds the counters of the runtime itself. All others are read from the node at each scrape.
type metrics struct {
	registry   *prometheus.Registry
	owned      *prometheus.Registry // for /metrics?volumes=owned
	turnSecs   prometheus.Histogram
	lateSecs   prometheus.Histogram
	commitSecs prometheus.Histogram
	beatSecs   *prometheus.HistogramVec // by peer
	stepSecs   *prometheus.HistogramVec // by disk
	syncSecs   *prometheus.HistogramVec
	requests   *prometheus.CounterVec
	events     *prometheus.CounterVec
	sanErrors  prometheus.Counter
}

// eventNames are the values of the label "kind" of clade_events_total.
var eventNames = map[core.EventKind]string{
	core.EventBooted: "booted", core.EventTermEnded: "term_ended", core.EventLease: "lease", core.EventLeader: "leader",
	core.EventTakeover: "takeover", core.EventVolume: "volume", core.EventRaft: "raft", core.EventDecision: "decision",
	core.EventDropped: "dropped", core.EventDisk: "disk", core.EventRefused: "refused", core.EventRival: "rival",
	core.EventOperator: "operator", core.EventHost: "host", core.EventYielded: "yielded",
}

func newMetrics(r *Runtime) metrics {
	hist := func(name, help string) prometheus.HistogramOpts {
		return prometheus.HistogramOpts{Name: name, Help: help, Buckets: latencyBuckets}
	}
	m := metrics{
		registry: prometheus.NewRegistry(),
		owned:    prometheus.NewRegistry(),
		turnSecs: prometheus.NewHistogram(hist("clade_core_turn_seconds", "Duration of one turn of the core loop.")),
		lateSecs: prometheus.NewHistogram(hist("clade_core_late_seconds", "Wake-up delay of the core loop. High values mean a busy host.")),
		beatSecs: prometheus.NewHistogramVec(hist("clade_peer_heartbeat_gap_seconds",
			"Time between two heartbeats of a node: a busy host, here or there, or lost frames."), []string{"peer"}),
		commitSecs: prometheus.NewHistogram(hist("clade_raft_commit_seconds", "Duration of one durable write of the Raft log.")),
		stepSecs:   prometheus.NewHistogramVec(hist("clade_disk_step_seconds", "Duration of one batch of requests to a disk, without its sync."), []string{"disk"}),
		syncSecs:   prometheus.NewHistogramVec(hist("clade_disk_sync_seconds", "Duration of one sync of a disk."), []string{"disk"}),
		requests:   prometheus.NewCounterVec(prometheus.CounterOpts{Name: "clade_disk_requests_total", Help: "Requests to a disk."}, []string{"disk"}),
		events:     prometheus.NewCounterVec(prometheus.CounterOpts{Name: "clade_events_total", Help: "Events, by kind."}, []string{"kind"}),
		sanErrors:  prometheus.NewCounter(prometheus.CounterOpts{Name: "clade_san_errors_total", Help: "Errors of SAN interfaces besides link loss."}),
	}
	violated := prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "clade_invariant_violations_total",
		Help: "Internal errors (failed assertions) since the node started."}, func() float64 {
		_, total := violations.read()
		return float64(total)
	})
	for _, registry := range []*prometheus.Registry{m.registry, m.owned} {
		registry.MustRegister(m.turnSecs, m.lateSecs, m.beatSecs, m.commitSecs, m.stepSecs, m.syncSecs, m.requests,
			m.events, m.sanErrors, violated, collectors.NewGoCollector(),
			collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), newBuildInfo(),
			&nodeCollector{r: r, ownedOnly: registry == m.owned})
	}
	return m
}

func (m *metrics) turn(ns int64)   { m.turnSecs.Observe(float64(ns) / 1e9) }
func (m *metrics) late(ns int64)   { m.lateSecs.Observe(float64(ns) / 1e9) }
func (m *metrics) commit(ns int64) { m.commitSecs.Observe(float64(ns) / 1e9) }
func (m *metrics) event(e *core.Event) {
	m.events.WithLabelValues(eventNames[e.Kind]).Inc()
}

// disk returns the counters of one disk.
func (m *metrics) disk(id string) runner.Stats {
	return runner.Stats{Step: m.stepSecs.WithLabelValues(id), Sync: m.syncSecs.WithLabelValues(id), Requests: m.requests.WithLabelValues(id)}
}

// handler serves /metrics.
func (m *metrics) handler() http.Handler {
	opt := promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}
	all, owned := promhttp.HandlerFor(m.registry, opt), promhttp.HandlerFor(m.owned, opt)
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Query().Get("volumes") {
		case "", "all":
			all.ServeHTTP(w, req)
		case "owned":
			owned.ServeHTTP(w, req)
		default:
			http.Error(w, "the parameter volumes must be all or owned", http.StatusBadRequest)
		}
	})
}

// nodeCollector reads the node's counters at each scrape.
type nodeCollector struct {
	r         *Runtime
	ownedOnly bool // leave out what other nodes report about their volumes
}

// Describe is empty: which metrics there are depends on the node.
func (c *nodeCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *nodeCollector) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var ms []prometheus.Metric
	p, err := c.r.look(ctx, func() { ms = c.collect() })
	if err != nil {
		return // stopping: nothing to tell
	}
	s := p.status
	ms = slices.Concat(ms, collectVolumes(s), collectMoves(s), collectVolumeIO(s), collectAlerts(c.r.Notifier()))
	if c.ownedOnly {
		s = withOwnedVolumes(*s)
	}
	for _, m := range slices.Concat(ms, collectCluster(s), collectCapacity(s), collectBottlenecks(s)) {
		out <- m
	}
}

// withOwnedVolumes returns a status with only the volumes that its node owns. The leader also keeps
// those that no node serves, so that their alerts still fire.
func withOwnedVolumes(s report.Status) *report.Status {
	s.Volumes = slices.DeleteFunc(slices.Clone(s.Volumes), func(v report.VolumeStatus) bool {
		unserved := v.Owner == 0 || v.Health == "down" || v.Health == "lost"
		return v.Owner != s.Self && (!unserved || s.Leader != s.Self)
	})
	return &s
}

func counter(name, help string, v float64, labels ...string) prometheus.Metric {
	return constant(prometheus.CounterValue, name, help, v, labels)
}

func gauge(name, help string, v float64, labels ...string) prometheus.Metric {
	return constant(prometheus.GaugeValue, name, help, v, labels)
}

// constant makes a metric. labels are names and values by turns.
func constant(t prometheus.ValueType, name, help string, v float64, labels []string) prometheus.Metric {
	var names, values []string
	for i := 0; i+1 < len(labels); i += 2 {
		names, values = append(names, labels[i]), append(values, labels[i+1])
	}
	return prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, names, nil), t, v, values...)
}

func b2f(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// collect reads the node's counters. Call it in the core's goroutine.
func (c *nodeCollector) collect() []prometheus.Metric {
	r := c.r
	s := r.node.Stats()
	drop := func(why string, v uint64) prometheus.Metric {
		return counter("clade_frames_dropped_total", "SAN frames dropped or answers withheld, by reason.", float64(v), "reason", why)
	}
	op := func(kind string, v uint64) prometheus.Metric {
		return counter("clade_io_total", "Requests of initiators, by kind.", float64(v), "kind", kind)
	}
	out := []prometheus.Metric{
		counter("clade_frames_total", "SAN frames.", float64(s.FramesIn), "direction", "in"),
		counter("clade_frames_total", "SAN frames.", float64(s.FramesOut), "direction", "out"),
		drop("old", s.DropOld), drop("other", s.DropOther), drop("closed", s.DropClosed), drop("initiator", s.DropInitiator), drop("lease", s.DropLease),
		op("read", s.Reads), op("write", s.Writes), op("flush", s.Flushes), op("control", s.Controls),
		counter("clade_io_bytes_total", "Bytes read and written by initiators.", float64(s.ReadBytes), "kind", "read"),
		counter("clade_io_bytes_total", "Bytes read and written by initiators.", float64(s.WriteBytes), "kind", "write"),
		counter("clade_takeovers_total", "Volumes taken over by this node.", float64(s.Takeovers)),
		counter("clade_repeats_total", "Requests that initiators repeated while the first copy still waited here.", float64(s.Repeats)),
		counter("clade_rolled_forward_total",
			"Writes of a previous owner answered by this node.", float64(s.RolledForward)),
		counter("clade_moved_blocks_total", "Blocks of 4 KiB moved to return unused space or to defragment volumes.",
			float64(s.MovedBlocks)),
		counter("clade_peer_bad_total", "Invalid messages from other nodes.", float64(s.BadPeer)),
		gauge("clade_core_offloading", "1 while a busy core loop leaves peer and disk I/O to other threads.",
			b2f(r.loop.offload.Active())),
		counter("clade_core_offload_switches_total", "Times that the core loop started or stopped offloading.",
			float64(r.loop.offload.Switches())),
		gauge("clade_raft_leader", "1 on the Raft leader.", b2f(r.node.Group().IsLeader())),
		gauge("clade_raft_applied", "Index of the last applied entry.", float64(r.node.Group().Applied())),
		gauge("clade_raft_last_change", "Index of the last applied entry that needs a metadata backup.",
			float64(r.node.LastChange())),
	}
	out = append(out, collectLatencies(r.node.Latencies())...)
	r.san.Stats(func(path int, x link.Stats, clockJump uint64) {
		out = append(out, collectPort(strconv.Itoa(path), x, clockJump)...)
	})
	for id, c := range r.peers.conns {
		peer := strconv.FormatUint(uint64(id), 10)
		in, sent := c.Traffic()
		out = append(out,
			gauge("clade_peer_queue_bytes", "Bytes that wait to be sent to a node.", float64(c.Queued()), "peer", peer),
			counter("clade_peer_bytes_total", "Bytes exchanged with a node on this connection.",
				float64(in), "peer", peer, "direction", "in"),
			counter("clade_peer_bytes_total", "Bytes exchanged with a node on this connection.",
				float64(sent), "peer", peer, "direction", "out"))
	}
	return append(out, r.disks.Metrics()...)
}

func collectPort(path string, s link.Stats, jump uint64) []prometheus.Metric {
	frames := func(dir, what string, v uint64) prometheus.Metric {
		return counter("clade_san_frames_total", "Frames of a SAN path, by direction and outcome.",
			float64(v), "path", path, "direction", dir, "fate", what)
	}
	return []prometheus.Metric{
		frames("in", "ok", s.RxFrames), frames("in", "queue_full", s.RxDropped), frames("in", "bad", s.RxBad), frames("in", "clock_jump", jump),
		frames("out", "ok", s.TxFrames), frames("out", "queue_full", s.TxDropped), frames("out", "bad", s.TxBad),
		gauge("clade_san_queue_frames", "Frames of full size that the receive queue holds.", float64(s.RxQueueFrames), "path", path),
	}
}

// collectVolumes returns the metrics of the volumes that this node serves.
func collectVolumes(s *report.Status) []prometheus.Metric {
	out := []prometheus.Metric{gauge("clade_lease_valid", "1 while this node may serve.", b2f(s.LeaseValid))}
	states := map[string]int{"healthy": 0, "degraded": 0, "receiving": 0, "suspended": 0, "down": 0, "lost": 0}
	for _, v := range s.Volumes {
		states[v.Health]++
		if v.Owner != s.Self {
			continue
		}
		out = append(out, gauge("clade_volume_epoch", "Epoch of a volume served here.", float64(v.Epoch), "volume", v.Address),
			gauge("clade_volume_commit", "Commit point of a volume served here.", float64(v.Commit), "volume", v.Address),
			gauge("clade_volume_stale_disks", "Disks of a volume that are not in sync.", float64(len(v.Stale)), "volume", v.Address))
		out = append(out, gauge("clade_scrub_bad_blocks", "Corrupt blocks that scrubbing has repaired since a pass was last requested.",
			float64(v.Scrub.Bad+v.Scrub.Odd), "volume", v.Address),
			gauge("clade_scrub_lost_rows", "Rows of blocks that scrubbing could not repair: too few good blocks are left.", float64(v.Scrub.Lost), "volume", v.Address))
		out = append(out, collectProgress(&v)...)
		out = append(out, collectLimit(&v)...)
		for _, x := range v.Resync {
			disk := strconv.FormatUint(uint64(x.Disk), 10)
			out = append(out, gauge("clade_resync_done_mib", "Data that a resync has copied.", float64(x.Done), "volume", v.Address, "disk", disk),
				gauge("clade_resync_total_mib", "Total data that a resync has to copy; a MiB counts even if only "+
					"some of its blocks are copied.", float64(x.Total), "volume", v.Address, "disk", disk))
		}
	}
	for _, health := range healths {
		out = append(out, gauge("clade_volumes", "Volumes of the cluster, by health as this node sees it.", float64(states[health]), "health", health))
	}
	return out
}

const regionBytes = 1 << 20

// healths are the values of the label "health".
var healths = []string{"healthy", "degraded", "receiving", "suspended", "down", "lost"}

// collectCluster returns the metrics of the whole cluster: of each node, disk and volume, whichever node is asked.
func collectCluster(s *report.Status) []prometheus.Metric {
	out := []prometheus.Metric{
		gauge("clade_cluster_feature_level", "Feature level that the cluster runs at.", float64(s.FeatureLevel)),
		gauge("clade_problems", "Root causes that clade status lists; 0 means HEALTHY.",
			float64(len(report.Findings(s.Problems)))),
		gauge("clade_quorum", "1 while the cluster has a leader, as this node knows.", b2f(s.Leader != 0)),
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		out = append(out, gauge("clade_node_up", "1 while this node hears a node of the cluster.", b2f(n.State == "up"), "node", n.Name),
			gauge("clade_node_draining", "1 while a node is being drained, or was drained.", b2f(n.Draining), "node", n.Name),
			gauge("clade_node_volumes", "Volumes that a node serves.", float64(n.Owns), "node", n.Name))
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		labels := []string{"disk", strconv.FormatUint(uint64(d.ID), 10), "node", d.NodeName}
		out = append(out, gauge("clade_disk_usable", "1 while a disk of the cluster can be used.", b2f(d.State == "ok"), labels...),
			gauge("clade_disk_capacity_bytes", "Capacity of a disk for volumes.", float64(d.CapacityMiB)*(1<<20), labels...),
			gauge("clade_disk_used_bytes", "Capacity of a disk that volumes use.", float64(d.UsedMiB)*(1<<20), labels...))
	}
	explained := s.Explained()
	for i := range s.Volumes {
		v := &s.Volumes[i]
		for _, h := range healths {
			out = append(out, gauge("clade_volume_health", "1 for the health that a volume has, 0 for all others.", b2f(v.Health == h), "volume", v.Address, "health", h))
		}
		out = append(out, gauge("clade_volume_explained",
			"1 while a volume is unhealthy for a cause that has its own alert.",
			b2f(explained(v)), "volume", v.Address))
		out = append(out, gauge("clade_volume_size_bytes", "Size of a volume.", float64(v.SizeBytes), "volume", v.Address))
		out = append(out, collectSpace(v)...)
	}
	return slices.Concat(out, collectRacks(s), collectSmart(s), collectReplication(s), collectGroups(s),
		collectNVMe(s), collectBackups(s))
}

// collectProgress returns the progress of resyncs and the scrub of a volume that is served here.
func collectProgress(v *report.VolumeStatus) []prometheus.Metric {
	out := []prometheus.Metric{
		gauge("clade_scrub_done_bytes", "Progress of a volume's current scrub, in bytes per disk.",
			float64(min(v.Scrub.Next, v.Scrub.Total))*regionBytes, "volume", v.Address),
		gauge("clade_scrub_skipped_regions", "Regions that scrubbing has skipped because a disk did not answer.",
			float64(v.Scrub.Skipped), "volume", v.Address),
		gauge("clade_scrub_total_bytes", "Bytes of each disk that a pass of a volume's scrub has to read in total.",
			float64(v.Scrub.Total)*regionBytes, "volume", v.Address),
	}
	for _, x := range v.Resync {
		labels := []string{"volume", v.Address, "disk", strconv.FormatUint(uint64(x.Disk), 10)}
		out = append(out, gauge("clade_resync_done_bytes", "Data that a resync has copied.", float64(x.Done)*regionBytes, labels...),
			gauge("clade_resync_total_bytes", "Total data that a resync has to copy.",
				float64(x.Total)*regionBytes, labels...))
	}
	return out
}

// newBuildInfo returns the metric that names a node's release.
func newBuildInfo() prometheus.Collector {
	g := prometheus.NewGauge(prometheus.GaugeOpts{Name: "clade_build_info", Help: "1; the label says which release this node runs.", ConstLabels: prometheus.Labels{"version": Release()}})
	g.Set(1)
	return g
}

var ioSecs = prometheus.NewDesc("clade_io_seconds",
	"Latency of requests by kind, from the receipt of the frame by the kernel to the sending of the answer.", []string{"kind"}, nil)

// collectLatencies returns the histograms of the latencies of requests.
func collectLatencies(l *front.Latencies) []prometheus.Metric {
	return []prometheus.Metric{latency("read", &l.Read), latency("write", &l.Write), latency("flush", &l.Flush)}
}

func latency(kind string, l *front.Latency) prometheus.Metric {
	buckets := make(map[float64]uint64, wire.LatencyBuckets-1)
	sum := uint64(0)
	for i, n := range l.Counts {
		sum += n
		if i < wire.LatencyBuckets-1 {
			buckets[float64(wire.LatencyLimitNs(i))/1e9] = sum
		}
	}
	return prometheus.MustNewConstHistogram(ioSecs, sum, float64(l.SumNs)/1e9, buckets, kind)
}
