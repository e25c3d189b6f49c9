package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/poll"
	"clade/integration/lab"
	"clade/membership"
)

// One cluster of three nodes grows from 1 to 4,096 volumes. The first volume takes the loads; the
// others are thin, and idle.
var volumeCounts = []int{1, 250, 4096}

const (
	rowVolumes = "4096 volumes" // the choice of --rows

	tableIdle     = "Idle cost of a node"
	figIdleCPU    = "% of a core"
	figTraffic    = "cluster traffic kB/s"
	figTurn       = "99 % of turns below, ms"
	figHeap       = "live heap MiB, with its untouched ballast"
	tableCommands = "Duration of commands, ms"
	tableBusy     = "One busy volume among idle ones"

	idleVolumeBytes = 4 << 20
	busyVolumeBytes = 64 << 20
	slotsPerShelf   = 255
	idleMeasured    = 10 * time.Second
	stepMax         = 10 * time.Minute // for a machine that is busy with other work
)

var timedCommands = []string{"status", "volume list", "df", "snapshot list"}

func countRow(volumes int) string { return fmt.Sprint(volumes, " in all") }

// manyVolumes is the lab that grows.
type manyVolumes struct {
	*bencher
	site  *site
	lab   *lab.Lab
	nodes []*client.Client
	row   string
}

func (b *bencher) newManyVolumes(s *site) (*manyVolumes, error) {
	m := &manyVolumes{bencher: b, site: s, lab: s.lab, row: s.row}
	for _, name := range s.lab.NodeNames() {
		socket := filepath.Join(s.lab.DataDir(name), "admin.sock")
		node, err := client.New(client.Config{Addresses: []string{"unix:" + socket}})
		if err != nil {
			return nil, err
		}
		m.nodes = append(m.nodes, node)
	}
	return m, nil
}

func (b *bencher) measureVolumeCounts(ctx context.Context) error {
	s, err := b.startLab(ctx, rowVolumes, lab.Spec{Nodes: 3, SizeBytes: busyVolumeBytes, DiskBytes: diskBytes})
	if err != nil {
		return err
	}
	defer b.remove(s)
	m, err := b.newManyVolumes(s)
	if err != nil {
		return err
	}
	for _, count := range volumeCounts {
		m.row = countRow(count)
		if err := m.growTo(ctx, count); err != nil {
			return fmt.Errorf("%d volumes: %w", count, err)
		}
		b.ok(errors.Join(m.measureIdle(ctx), m.measureCommands(ctx), m.measureBusy(ctx)))
	}
	return m.measureFailover(ctx)
}

// growTo adds shelves and volumes, and waits until all are healthy.
func (m *manyVolumes) growTo(ctx context.Context, count int) error {
	return m.createUpTo(ctx, count, api.VolumeSpec{SizeBytes: idleVolumeBytes, Thin: true, Layout: "2+1", NoWait: true})
}

// createUpTo adds volumes like spec until there are count, and waits until their owners are spread.
func (m *manyVolumes) createUpTo(ctx context.Context, count int, spec api.VolumeSpec) error {
	ctx, cancel := context.WithTimeout(ctx, stepMax)
	defer cancel()
	var shelves errgroup.Group
	for range count / slotsPerShelf {
		shelves.Go(func() error { return m.run(ctx, "shelf add") })
	}
	if err := shelves.Wait(); err != nil {
		return err
	}
	m.tell("creating volumes up to %d", count)
	creating, creatingCtx := errgroup.WithContext(ctx)
	creating.SetLimit(64)
	for i := m.lab.Spec.Slots + 1; i <= count; i++ {
		creating.Go(func() error {
			slot := int(membership.SlotOn(i/slotsPerShelf, uint8(i%slotsPerShelf)))
			spec := spec
			spec.Name, spec.Slot = fmt.Sprint("volume", i), &slot
			_, err := m.nodes[0].CreateVolume(creatingCtx, spec)
			return err
		})
	}
	if err := creating.Wait(); err != nil {
		return err
	}
	m.lab.Spec.Slots = count
	return m.awaitBalance(ctx)
}

// awaitBalance waits until all volumes are healthy, and each node serves about a third.
func (m *manyVolumes) awaitBalance(ctx context.Context) error {
	return lab.AwaitEvery(ctx, m.lab, time.Second, "health and balance", func(st *lab.NodeStatus) bool {
		for i := range st.Nodes {
			if st.Nodes[i].Owns < len(st.Volumes)*3/10 {
				return false
			}
		}
		return lab.IsHealthy(m.lab.Spec, st)
	})
}

// run runs a command on the first node.
func (m *manyVolumes) run(ctx context.Context, line string) error {
	args := append(strings.Fields(line), "--dir", m.lab.DataDir(m.lab.Nodes[0].Name))
	_, err := command(ctx, m.lab.Spec.Binary, args...)
	return err
}

func (m *manyVolumes) measureIdle(ctx context.Context) error {
	if err := poll.Pause(ctx, idleMeasured/2); err != nil { // new owners announce themselves more often
		return err
	}
	turns := m.turns(ctx)
	cpu := cpuTime(m.site.pids)
	sent := m.sentBytes()
	began := time.Now()
	if err := poll.Pause(ctx, idleMeasured); err != nil {
		return err
	}
	nodeSeconds := time.Since(began).Seconds() * float64(len(m.nodes))
	m.add(tableIdle, m.row, figIdleCPU, 100*(cpuTime(m.site.pids)-cpu)/nodeSeconds)
	m.add(tableIdle, m.row, figTraffic, (m.sentBytes()-sent)/1e3/nodeSeconds)
	m.add(tableIdle, m.row, figTurn, 1e3*quantileBound(turns, m.turns(ctx), 0.99))
	heap := 0.0
	for _, node := range m.nodes {
		heap += sumOf(heapPattern, fetch(ctx, node, "/debug/pprof/heap?gc=1&debug=1"))
	}
	m.add(tableIdle, m.row, figHeap, heap/mib/float64(len(m.nodes)))
	return ctx.Err()
}

var (
	heapPattern   = regexp.MustCompile(`# HeapAlloc = (\d+)`)
	sentPattern   = regexp.MustCompile(`cl0:(?: *\d+){8} +(\d+)`) // the cluster network in /proc/net/dev
	bucketPattern = regexp.MustCompile(`clade_core_turn_seconds_bucket{.*le="(.+)"} (\S+)`)
)

// fetch returns a node's answer to a GET, or "".
func fetch(ctx context.Context, node *client.Client, path string) string {
	resp, err := node.Open(ctx, http.MethodGet, path, nil)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()          //nolint:errcheck // only read
	body, _ := io.ReadAll(resp.Body) // a figure that is missing shows in the report
	return string(body)
}

// sumOf adds the numbers that a pattern captures. It returns NaN if there is none.
func sumOf(pattern *regexp.Regexp, text string) (sum float64) {
	matches := pattern.FindAllStringSubmatch(text, -1)
	if matches == nil {
		return math.NaN()
	}
	for _, match := range matches {
		n, _ := strconv.ParseFloat(match[1], 64) // it has only digits
		sum += n
	}
	return sum
}

// sentBytes returns what all nodes have sent on the cluster network.
func (m *manyVolumes) sentBytes() (sum float64) {
	// Every second process is a guardian. A worker's first thread may have left the node's network
	// namespace to serve the web UI.
	for i := 1; i < len(m.site.pids); i += 2 {
		devices, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", m.site.pids[i]))
		sum += sumOf(sentPattern, string(devices))
	}
	return sum
}

// histogram maps the upper bounds of buckets to their cumulative counts.
type histogram map[float64]float64

// turns returns the durations of all nodes' turns.
func (m *manyVolumes) turns(ctx context.Context) histogram {
	h := histogram{}
	for _, node := range m.nodes {
		for _, match := range bucketPattern.FindAllStringSubmatch(fetch(ctx, node, "/metrics"), -1) {
			bound, _ := strconv.ParseFloat(match[1], 64)
			count, _ := strconv.ParseFloat(match[2], 64)
			h[bound] += count
		}
	}
	return h
}

// quantileBound returns the lowest bound that covers a share of what was counted since before.
func quantileBound(before, after histogram, share float64) float64 {
	lowest := math.Inf(1)
	all := after[lowest] - before[lowest]
	for bound := range after {
		if after[bound]-before[bound] >= share*all {
			lowest = min(lowest, bound)
		}
	}
	return lowest
}

func (m *manyVolumes) measureCommands(ctx context.Context) error {
	for range m.rounds {
		for _, line := range timedCommands {
			began := time.Now()
			if err := m.run(ctx, line); err != nil {
				return err
			}
			m.add(tableCommands, m.row, line, 1e3*time.Since(began).Seconds())
		}
	}
	return nil
}

// measureBusy first writes the whole volume, which has lost its cache while it was idle.
func (m *manyVolumes) measureBusy(ctx context.Context) error {
	if _, err := m.bench(ctx, m.site, fillTime, m.site.addresses[0], "--op", "write", "--fill"); err != nil {
		return err
	}
	for range m.rounds {
		for _, l := range m.loads {
			r, err := m.bench(ctx, m.site, m.each, m.site.addresses[0], "--op", l.op, "--total-depth",
				fmt.Sprint(scaleDepth))
			if err != nil {
				return err
			}
			m.add(tableBusy, m.row, l.op+" "+figIOPS, r.IOPS)
			m.add(tableBusy, m.row, l.op+" "+figCPU, known(r.TargetUsPerIO))
		}
	}
	return nil
}

// volumeGoals judges what measureVolumeCounts has recorded.
func volumeGoals(r *record) []goal {
	one, some, all := countRow(volumeCounts[0]), countRow(volumeCounts[1]), countRow(volumeCounts[2])
	heapKiB := 1024 * (r.get(tableIdle, all, figHeap) - r.get(tableIdle, one, figHeap)) / float64(volumeCounts[2])
	goals := []goal{
		atMost(2, r.ratio(tableIdle, some, one, figIdleCPU), "x", "idle CPU with 250 volumes, relative to one"),
		atMost(10, r.get(tableIdle, all, figIdleCPU), "%", "idle CPU of a node with 4,096 volumes"),
		atMost(200, r.get(tableIdle, all, figTraffic), "kB/s", "idle cluster traffic of a node"),
		atMost(2, r.get(tableIdle, all, figTurn), "ms", "99 % of idle turns"),
		atMost(64, heapKiB, "KiB", "live memory for each idle volume and node"),
		atMost(1, r.get(tableFailover, all, figInUse), "s", "takeover of 256 volumes in use"),
		atMost(3, r.get(tableFailover, all, figAllServed), "s", "takeover of all volumes of a node"),
		atMost(10, r.get(tableFailover, all, figDrain), "s", "drain of a node"),
	}
	for _, line := range timedCommands {
		goals = append(goals, atMost(1000, r.get(tableCommands, all, line), "ms", "clade "+line))
	}
	for _, op := range []string{"read", "write"} {
		goals = append(goals, atLeast(0.9, r.ratio(tableBusy, all, one, op+" "+figIOPS), "x",
			op+"s of one volume among 4,096, relative to its rate alone"))
	}
	return goals
}
