package history

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/core/wire"
	"clade/raid"
)

// world is a cluster of two nodes, with the history of one of them.
type world struct {
	*History
	t     testing.TB
	now   time.Time
	nodes [2]wire.Load
	path  string
	size  Space // of volume 7
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)}
	w.open(filepath.Join(t.TempDir(), "history.db"))
	w.restartNode(0)
	w.restartNode(1)
	t.Cleanup(func() { w.file.close() })
	return w
}

func (w *world) open(path string) {
	w.History, w.path = New(path), path
	w.file.noSync = true
}

// powerCut loses what is in memory, and starts again after a time.
func (w *world) powerCut(down time.Duration) {
	w.file.close()
	w.now = w.now.Add(down)
	w.open(w.path)
	w.restartNode(0)
	w.restartNode(1)
}

func (w *world) restartNode(i int) {
	w.nodes[i] = wire.Load{Node: raid.NodeID(i + 1), StartedNs: w.now.UnixNano()}
}

// run lets a node serve writes of 4 KiB to volume 7, which take 2 ms there and 1 ms on its disk.
func (w *world) run(d time.Duration, node int, iops uint64) (failure error) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(SampleEvery)
		n := &w.nodes[node]
		ops := n.Requests[3] + iops*uint64(SampleEvery.Seconds())
		n.Requests[3], n.WriteBytes = ops, ops*4096
		n.Volumes = []wire.VolumeLoad{{Vol: 7,
			IO: wire.IOCounters{Write: wire.OpCounters{Ops: ops, Bytes: ops * 4096, LatencyNs: ops * 2e6}}}}
		n.Disks = []wire.DiskLoad{{Disk: raid.DiskID(node + 1), All: wire.OpCounters{Ops: ops, Bytes: ops * 8192},
			Syncs: wire.OpCounters{Ops: ops, LatencyNs: ops * 1e6 * uint64(node+1)}}}
		w.nodes[0].AtNs, w.nodes[1].AtNs = w.now.UnixNano(), w.now.UnixNano()
		_, err := w.Sample(w.now, []wire.Load{w.nodes[0], w.nodes[1]})
		failure = errors.Join(failure, err)
		if w.NeedsInventory() {
			w.SetInventory(Inventory{map[uint32]Name{7: {"db", "e7.1"}}, map[string]Space{"": {}},
				map[uint32]Space{7: w.size}})
		}
	}
	return failure
}

func (w *world) clock() time.Time { return w.now }

func (w *world) last(d time.Duration) Period {
	return Period{w.now.Add(-d).UnixMilli(), w.now.UnixMilli() + 1}
}

func (w *world) top(p Period) *lowlevel.Top {
	w.t.Helper()
	top, err := w.Top(p)
	if err != nil {
		w.t.Fatal(err)
	}
	return top
}

func near(got, want float64) bool { return math.Abs(got-want) <= 0.03*want }

func TestAVolumeKeepsItsHistoryAcrossAFailoverAndAPowerCut(t *testing.T) {
	w := newWorld(t)
	w.run(30*time.Minute, 0, 1000)
	w.restartNode(0)
	w.run(30*time.Minute+50*time.Second, 1, 3000)
	w.powerCut(time.Hour)
	top := w.top(w.last(121 * time.Minute))
	if len(top.Volumes) != 1 || len(top.Disks) != 2 || top.RecordedSeconds < 59*60 || len(top.Gaps) != 1 {
		t.Fatalf("%+v", top)
	}
	if v := top.Volumes[0]; v.Name != "db" || !near(v.WriteIOPS, 2000) || !near(v.PeakIOPS, 3000) ||
		!near(v.WriteBytesPerSecond, 2000*4096) || !near(float64(v.WriteLatencyNs), 2e6) || v.ReadIOPS != 0 {
		t.Errorf("%+v", v)
	}
	if d := top.Disks[0]; d.ID != 2 || !near(float64(d.WriteLatencyNs), 2e6) || !near(d.IOPS, 1500) {
		t.Errorf("the slowest disk: %+v", d)
	}

	w.run(2*time.Minute, 0, 0)
	points, _ := w.Points(w.last(3*time.Hour), 7, 0)
	var afterGap []Point
	for _, p := range points {
		if p.AfterGap {
			afterGap = append(afterGap, p)
		}
	}
	if len(afterGap) != 1 || afterGap[0].Rates != (Figures{}) || !near(points[5].Rates[WriteOps], 1000) {
		t.Errorf("after a gap: %+v; the sixth point: %+v", afterGap, points[5])
	}
}

func TestARestartWithinAMinuteKeepsBothParts(t *testing.T) {
	w := newWorld(t)
	w.run(20*time.Second, 0, 100)
	w.Close()
	w.open(w.path)
	w.run(50*time.Second, 0, 100)
	if top := w.top(w.last(time.Hour)); top.RecordedSeconds != 50 || !near(top.Volumes[0].WriteIOPS, 100) {
		t.Errorf("%+v", top)
	}
}

func TestANodeThatIsCutOffRecordsAGap(t *testing.T) {
	w := newWorld(t)
	w.run(time.Minute, 1, 100)
	for range 30 {
		w.now = w.now.Add(SampleEvery)
		w.nodes[0].AtNs = w.now.UnixNano()
		w.Sample(w.now, []wire.Load{w.nodes[0], w.nodes[1]})
	}
	if top := w.top(w.last(4 * time.Minute)); top.RecordedSeconds != 0 || len(top.Gaps) != 1 {
		t.Errorf("%+v", top)
	}
}

func TestEveryTierHasTheSameMeans(t *testing.T) {
	w := newWorld(t)
	w.run(10*time.Hour, 0, 500)
	busy := w.last(10 * time.Hour)
	w.run(20*time.Hour, 0, 0)
	if v := w.top(busy).Volumes; len(v) != 1 || v[0].WriteIOPS < 450 || v[0].WriteIOPS > 505 {
		t.Errorf("by hours: %+v", v)
	}
	whole := w.top(w.last(30 * time.Hour))
	if !near(whole.RecordedSeconds, 30*hourS) || !near(whole.Volumes[0].WriteIOPS, 500.0/3) || len(whole.Gaps) > 0 {
		t.Errorf("by hours, then by minutes: %+v", whole)
	}
	for range 33 * 24 {
		w.powerCut(time.Hour)
		w.run(80*time.Second, 0, 0)
	}
	if v := w.top(busy).Volumes; len(v) != 1 || !near(v[0].WriteIOPS, 500*10.0/24) {
		t.Errorf("by days: %+v", v)
	}
}

func TestAWrongClockErasesNothing(t *testing.T) {
	w := newWorld(t)
	w.run(10*time.Minute, 0, 100)
	busy := w.last(10 * time.Minute)
	for _, jump := range []time.Duration{24 * 3650 * time.Hour, -24 * 3650 * time.Hour} {
		w.powerCut(jump)
		w.run(3*time.Minute, 0, 0)
	}
	if v := w.top(busy).Volumes; len(v) != 1 || v[0].WriteIOPS < 85 {
		t.Errorf("%+v", v)
	}
}

func TestANodeCopiesNothingFromOneWhoseClockIsOff(t *testing.T) {
	right, wrong := newWorld(t), newWorld(t)
	wrong.run(10*time.Minute, 0, 100)
	right.now = wrong.now.Add(time.Hour)
	err := right.Fill(t.Context(), right.clock, func(_ context.Context, q json.RawMessage) (json.RawMessage, error) {
		reply, _, err := wrong.Answer(wrong.now, q)
		return reply, err
	})
	if top := right.top(right.last(2 * time.Hour)); err == nil || len(top.Volumes) > 0 {
		t.Errorf("%v: %+v", err, top)
	}
}

func TestAnIdleVolumeHasItsSizeInEveryPeriod(t *testing.T) {
	w := newWorld(t)
	w.size = Space{Allocated: 10 << 40, Written: 3 << 20}
	w.run(20*time.Hour, 0, 0)
	w.size.Written = 5 << 40
	w.run(8*time.Hour+30*time.Minute, 0, 0)
	firstMiB := map[time.Duration]float64{10 * time.Minute: 5 << 20, 24 * time.Hour: 3, 999 * time.Hour: 3}
	for period, first := range firstMiB {
		points, _ := w.Points(w.last(period), 7, 0)
		if !near(points[0].Size[WrittenMiB], first) || !near(points[len(points)-1].Size[WrittenMiB], 5<<20) ||
			slices.ContainsFunc(points, func(p Point) bool { return !near(p.Size[AllocatedMiB], 10<<20) }) {
			t.Errorf("%v: from %v to %v", period, points[0].Size, points[len(points)-1].Size)
		}
	}
}

func TestDamageCostsOnlyTheHistory(t *testing.T) {
	w := newWorld(t)
	w.run(2*time.Hour, 0, 100)
	w.Close()
	intact, err := os.ReadFile(w.path)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 200 {
		damaged := append([]byte{}, intact...)
		switch at := random.IntN(len(damaged)/4096) * 4096; i % 4 {
		case 0:
			damaged = damaged[:at+100]
		case 1:
			clear(damaged[at:])
		default:
			for range 40 {
				damaged[at+random.IntN(1+i*20)] = byte(random.Uint32())
			}
		}
		w.file.close()
		if err := errors.Join(os.RemoveAll(w.path), os.WriteFile(w.path, damaged, 0o600)); err != nil {
			t.Fatal(err)
		}
		w.open(w.path)
		w.Top(w.last(1000 * time.Hour))
		w.run(3*time.Minute, 0, 50)
		if err := w.run(2*time.Minute, 0, 50); err != nil {
			t.Fatalf("damage %d: it has not recovered: %v", i, err)
		}
		if top := w.top(w.last(time.Minute)); len(top.Volumes) != 1 || !near(top.Volumes[0].WriteIOPS, 50) {
			t.Fatalf("damage %d: %+v", i, top)
		}
	}
}

func TestPagesThatFormACycleAreDetected(t *testing.T) {
	w := newWorld(t)
	w.run(2*time.Hour, 0, 100)
	w.view(func(tx *bolt.Tx) {
		root := uint64(tx.Bucket([]byte(tiers[0].name)).Root())
		w.file.handle.WriteAt(binary.NativeEndian.AppendUint64(nil, root), int64(root)*int64(os.Getpagesize())+24)
	})
	w.powerCut(time.Minute)
	if _, err := w.Top(w.last(3 * time.Hour)); !errors.Is(err, errDamaged) {
		t.Error(err)
	}
}

func TestAFileThatCannotBeWrittenIsRetried(t *testing.T) {
	w := newWorld(t)
	dir := filepath.Join(t.TempDir(), "missing")
	w.open(filepath.Join(dir, "history.db"))
	if err := w.run(2*time.Minute, 0, 100); err == nil {
		t.Error("the failure is not reported")
	}
	if err := errors.Join(os.Mkdir(dir, 0o700), w.run(2*time.Minute, 0, 100)); err != nil {
		t.Error(err)
	}
}

// idStep spreads the ids of volumes, as in a cluster that has created 60 million of them.
const idStep = 15000

// fill records more than a year in which all volumes and disks are busy. To be quick, it stores the
// same record for each day, hour and minute, and consolidates only the last hours.
func (w *world) fill(volumes, disks uint32, after func()) {
	busy := newTotals()
	busy.Seconds, busy.Space = minuteS, map[string]Space{"": {1 << 50, 1 << 50, 1 << 50}}
	sizes := byID{}
	for i := range volumes {
		id := (i + 1) * idStep
		busy.volumes.add(id, Figures{1, 2, 3e3, 4e3, 5e6, 6e6}, float64(60+i))
		sizes.add(id, Figures{1, 2}, float64(60+i))
		w.names[id] = Name{fmt.Sprintf("pvc-%036d", id), "e100.100"}
	}
	for id := range disks {
		busy.disks.add(id+1, Figures{1, 2, 3, 4e3, 5e6, 6e6}, float64(60+id))
	}
	plain, start := busy.encode(0), w.now.Unix()
	busy.sizes = sizes
	withSizes := busy.encode(0)
	for _, t := range slices.Backward(tiers) {
		for i := int64(t.kept) + 30; i > 0; i-- {
			startS, encoded := start-i*t.stepS, plain
			if startS%hourS == 0 {
				encoded = withSizes
			}
			binary.LittleEndian.PutUint32(encoded, checksum(encoded, startS))
			err := w.file.use(true, func(tx *bolt.Tx) error { return t.insert(tx, startS, encoded, start) })
			if after(); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	for range 150 {
		busy.sizes = sizes
		w.minute, w.minuteS, w.now = busy, w.now.Unix(), w.now.Add(time.Minute)
		if err := w.store(); err != nil {
			w.t.Fatal(err)
		}
		after()
	}
}

func TestAYearOfTheLargestClusterStaysBelow200MiB(t *testing.T) {
	t.Parallel()
	w, largest := newWorld(t), int64(0)
	w.fill(4096, 512, func() {
		if info, err := os.Stat(w.path); err == nil {
			largest = max(largest, info.Size())
		}
	})
	if t.Logf("%d MiB", largest>>20); largest >= 200<<20 {
		t.Errorf("the file has had %d MiB", largest>>20)
	}
	const day = 24 * time.Hour
	for period, least := range map[time.Duration]int{day: 1440, 31 * day: 31 * 24, 365 * day: 365} {
		if points, _ := w.Points(w.last(period), 4096*idStep, 0); len(points) < least || len(points) > least+200 {
			t.Errorf("%d points in %v", len(points), period)
		}
	}
	if top := w.top(w.last(365 * day)); len(top.Volumes) != 4096 || len(top.Disks) != 512 {
		t.Errorf("%d volumes and %d disks", len(top.Volumes), len(top.Disks))
	}
}

func BenchmarkADayOf1000Volumes(b *testing.B) {
	w := newWorld(b)
	w.fill(1000, 100, func() {})
	day := w.last(24 * time.Hour)
	for b.Loop() {
		w.top(day)
		w.Points(day, 1000*idStep, 0)
	}
}

func TestOnlySteadyGrowthPredictsAFullCluster(t *testing.T) {
	const GiB = 1 << 30
	nightly := func(hour int) int64 { return int64(hour/24) * 24 * GiB }
	importOf := func(first, hours int) func(int) int64 {
		return func(hour int) int64 { return int64(min(max(hour-first, 0), hours)) * 20 * GiB }
	}
	for name, c := range map[string]struct {
		hours    int
		grown    func(hour int) int64
		freeGiB  uint64
		wantDays float64 // 0: it is not announced
	}{
		"steady":                   {240, func(hour int) int64 { return int64(hour) * GiB }, 120, 5},
		"every night":              {240, nightly, 480, 20},
		"not within a month":       {240, nightly, 24 * 32, 0},
		"after three days":         {74, nightly, 120, 5},
		"too early to say":         {50, nightly, 120, 0},
		"an import that runs":      {240, importOf(228, 20), 10, 0},
		"an import of two days":    {240, importOf(150, 48), 10, 0},
		"an import in a new one":   {74, importOf(40, 20), 10, 0},
		"growth despite a removal": {240, func(h int) int64 { return nightly(h) - importOf(200, 9)(h) }, 120, 5},
	} {
		w := newWorld(t)
		var space map[string]Space
		for hour := range c.hours {
			w.now = w.now.Add(time.Hour)
			space = map[string]Space{"": {Allocated: uint64(1000*GiB + c.grown(hour)), Free: c.freeGiB * GiB}}
			w.minuteS, w.minute.Seconds, w.minute.Space = w.now.Unix(), minuteS, space
			w.store()
		}
		trends, err := w.Trends(w.now.Add(time.Hour), space)
		if err != nil || len(trends) != 1 {
			t.Fatal(trends, err)
		}
		days := trends[0].FullInDays
		if (days != nil) != (c.wantDays != 0) || (days != nil && !near(*days, c.wantDays)) {
			t.Errorf("%s: %+v, want %v days", name, trends[0], c.wantDays)
		}
	}
}

func TestANodeCopiesWhatItHasMissed(t *testing.T) {
	up, down := newWorld(t), newWorld(t)
	down.run(90*time.Minute+30*time.Second, 0, 0)
	up.run(90*time.Minute+30*time.Second, 0, 0)
	up.run(30*time.Hour, 0, 500)
	for id := range uint32(4096) { // this minute takes more than one reply
		up.minute.volumes.add(id+10, Figures{1}, 1)
	}
	up.run(2*time.Minute, 0, 0)
	down.TakeGap()
	down.powerCut(30 * time.Hour)
	if down.run(2*time.Minute, 0, 0); !down.TakeGap() {
		t.Error("the gap is not noticed")
	}
	requests := 0
	fill := func() {
		err := down.Fill(t.Context(), down.clock, func(_ context.Context, q json.RawMessage) (json.RawMessage, error) {
			reply, _, err := up.Answer(down.now, q)
			if requests++; len(reply) > 60<<10 {
				t.Errorf("a reply has %d bytes", len(reply))
			}
			return reply, err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	fill()
	for _, period := range []time.Duration{time.Hour, 31 * time.Hour} {
		got, want := down.top(down.last(period)), up.top(up.last(period))
		if len(got.Gaps) > 0 || len(got.Volumes) != len(want.Volumes) ||
			!near(got.Volumes[0].WriteIOPS, want.Volumes[0].WriteIOPS) ||
			!near(got.RecordedSeconds, want.RecordedSeconds) {
			t.Errorf("%v: gaps %v, %d volumes, %v s", period, got.Gaps, len(got.Volumes), got.RecordedSeconds)
		}
	}
	requests = 0
	down.run(5*time.Minute, 0, 0)
	if fill(); down.TakeGap() || requests > 2*len(tiers) {
		t.Errorf("it asks again, with %d requests", requests)
	}
}
