package main

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"clade/aoe/initiator/bench"
	"clade/integration/need"
)

func TestReport(t *testing.T) {
	r := targetsRecord()
	r.Machine, r.Failed = "some CPU", []string{"one line\nand another"}
	r.addRun("table", "row", &bench.Result{IOPS: 12_345.6, TargetUsPerIO: 54.32, ClientUsPerIO: 3.21, FramesSent: 1000,
		Resent: 5, LongestGapUs: 7700, Latency: bench.Latency{P50: 1234, P99: 2345, P999: 98765}})
	for _, v := range []float64{9, 1, 5, math.NaN(), 4} {
		r.add("table", "other row", figRateRatio, v)
	}
	r.addRatios()
	text := r.markdown("title", targetGoals(r))
	for _, want := range []string{"some CPU", "30 of 30 met", "- one line and another", "| 1.00 | 2.50 | 2.00 |",
		"| row | 12,346 | 0.00 | 54.3 | 3.21 | 1,234 | 2,345 | 98,765 | 7.70 | 5.00 | 0.00 | - |",
		"| - | 4.50 (1.00 to 9.00) |"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	raw, err := json.Marshal(r)
	var back record
	err = errors.Join(err, json.Unmarshal(raw, &back))
	if err != nil || back.markdown("title", targetGoals(&back)) != text {
		t.Errorf("the JSON does not give the same report: %v", err)
	}
	r.Runs[0].Result.Others = 100
	if strings.Contains(text, "quiet machine") || !strings.Contains(r.markdown("", nil), "quiet machine") {
		t.Error("the warning does not depend on other work")
	}
}

func TestEveryDiskProbeIsMeasured(t *testing.T) {
	if testing.Short() {
		t.Skip("writes half a gigabyte")
	}
	b := &bencher{dir: t.TempDir(), each: 20 * time.Millisecond, log: io.Discard}
	b.measureDisk(t.Context(), 1, diskProbes...)
	if strings.Contains(fmt.Sprint(b.Failed), unix.EINVAL.Error()) {
		need.Missing(t, "a file system with O_DIRECT for "+b.dir)
	}
	for _, p := range slices.AppendSeq(slices.Clone(diskProbes), maps.Values(diskLimits)) {
		get := func(figure string) float64 { return b.get(tableDisk, p.title, figure) }
		if plausible := get(figIOPS) > 0 && get(figP50) > 0 && get(figP50) <= get(figP99); !plausible {
			t.Errorf("%s: %v\n%s", p.title, b.Failed, b.table(tableDisk))
		}
	}
}

// runBriefly runs two short rounds of a benchmark, and checks that nothing is left behind.
func runBriefly(t *testing.T, name string, args ...string) *record {
	t.Helper()
	need.Namespaces(t)
	const root = "/var/tmp"
	var st unix.Statfs_t
	if err := unix.Statfs(root, &st); err != nil || st.Type == unix.TMPFS_MAGIC {
		need.Missing(t, root+" on a disk")
	}
	out := t.TempDir()
	args = append([]string{name, "--dir", root, "--clade", need.Clade(t), "--out", out,
		"--each=500ms", "--rounds=2"}, args...)
	if err := execute(t.Context(), t.Output(), t.Output(), args); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{root, "/run/netns"} {
		if left, _ := filepath.Glob(fmt.Sprintf("%s/%s%d*", dir, namePrefix, os.Getpid())); len(left) > 0 {
			t.Errorf("left behind: %v", left)
		}
	}
	raw, err := os.ReadFile(filepath.Join(out, "bench-"+name+".json"))
	r := &record{}
	if err = errors.Join(err, json.Unmarshal(raw, r)); err != nil {
		t.Fatal(err)
	}
	return r
}

func wantTwoRounds(t *testing.T, r *record, table, row, figure string) {
	t.Helper()
	if c := r.find(table, row, figure); c == nil || len(c.Values) != 2 || slices.Min(c.Values) <= 0 {
		t.Errorf("%s, %s, %s: %+v", table, row, figure, c)
	}
}

func TestTargetsRun(t *testing.T) {
	r := runBriefly(t, "targets", "--rows", "null,1+0 on tmpfs", "--loads", "w1,r16")
	for _, l := range []*load{findLoad("w1"), findLoad("r16")} {
		wantTwoRounds(t, r, l.title, rowNull, figIOPS)
		wantTwoRounds(t, r, l.title, rowRAM, "bytes allocated")
		for _, run := range r.Runs {
			got, processes := run.Result, map[string]int{rowNull: 1, rowRAM: 2}[run.Row] // worker and guardian
			right := got.Depth == l.depth && (got.Writes > 0) == (l.op == "write") && len(got.Targets) == processes
			if run.Table == l.title && !right {
				t.Errorf("%s, %s: %+v", run.Row, l.title, got)
			}
		}
	}
}

func TestScaleRun(t *testing.T) {
	r := runBriefly(t, "scale", "--rows", "8 MACs,64 MiB,takeover")
	for _, row := range []string{"8 MACs", "64 MiB"} {
		wantTwoRounds(t, r, findLoad("r16").title, row, figEfficiency)
		wantTwoRounds(t, r, findLoad("w16").title, row, figIOPS) // on a busy disk, they may use no measurable CPU
	}
	wantTwoRounds(t, r, tableTakeover, takeSmall, figStall)
	for _, run := range r.Runs {
		got, macs := run.Result, cmp.Or(map[string]int{"8 MACs": 8}[run.Row], 1)
		writes := run.Table == findLoad("w16").title
		if got.TotalDepth != scaleDepth || len(got.Targets) != 6 || got.Initiators != macs ||
			(got.Writes > 0) != writes {
			t.Errorf("%s, %s: %+v", run.Row, run.Table, got)
		}
	}
	if plausible := r.get(tableFootprint, "64 MiB", figRSS) > 1; !plausible {
		t.Error(r.table(tableFootprint))
	}
}

func TestCompareRun(t *testing.T) {
	r := runBriefly(t, "compare", "--against", need.Clade(t), "--rows", rowRAM, "--loads", "r16")
	for _, figure := range []string{figRateRatio, figCPURatio} {
		wantTwoRounds(t, r, r.Cells[0].Table, findLoad("r16").title, figure)
	}
	old, current := r.Runs[0], r.Runs[1]
	if old.Row != rowRAM+", old" || r.Runs[3].Row != old.Row ||
		r.Cells[0].Values[0] != current.Result.IOPS/old.Result.IOPS {
		t.Errorf("want old, new, new, old, and the ratio of new to old: %+v, %+v", r.Runs, r.Cells[0])
	}
}

func TestNothingToMeasure(t *testing.T) {
	for _, args := range []string{"--rows nobody", "--loads x", "--each 0", "scale --rounds 0", "more", "compare"} {
		err := execute(t.Context(), io.Discard, io.Discard, strings.Fields(args))
		if !errors.Is(err, errNothingToMeasure) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestNumbers(t *testing.T) {
	for v, want := range map[float64]string{0: "0.00", 1.5: "1.50", 12.34: "12.3", 123.4: "123", 1234: "1,234", 1234567: "1,234,567", 999.6: "1,000"} {
		if got := number(v); got != want {
			t.Errorf("%g is %s, want %s", v, got, want)
		}
	}
}

func TestPick(t *testing.T) {
	for wanted, want := range map[string][]string{
		"":            allRows,
		"Clade 2+1":   {row21},
		"2+1":         {row21, row21Small},
		"null, 4+2":   {rowNull, row42},
		"nothing":     nil,
		"vblade,null": {rowNull, rowVblade},
	} {
		if got := pick(allRows, wanted); !slices.Equal(got, want) {
			t.Errorf("%q: %v, want %v", wanted, got, want)
		}
	}
	if got := pick(loadNames(), "w1,r64"); !slices.Equal(got, []string{"w1", "r64"}) {
		t.Errorf("%v", got)
	}
}

func TestReadsFromMemoryAreNotFromDisk(t *testing.T) {
	for perIO, want := range map[float64]bool{0: false, 2047: false, 2048: true, 7000: true} {
		if got := fromDisk(&bench.Result{SizeBytes: 4096, DiskReadPerIO: perIO}); got != want {
			t.Errorf("%g bytes of 4096: %v", perIO, got)
		}
	}
}

func TestAutogroup(t *testing.T) {
	for s, want := range map[string]struct {
		nice int
		ok   bool
	}{"/autogroup-12 nice 0\n": {0, true}, "/autogroup-1 nice -10": {-10, true}, "/autogroup-1 nice x": {}, "": {}} {
		if nice, ok := parseAutogroup(s); nice != want.nice || ok != want.ok {
			t.Errorf("%q: %d %v", s, nice, ok)
		}
	}
}

func TestPictureIsWellFormed(t *testing.T) {
	measured := len(allRows) * len(loads)
	for want, tab := range map[int]*record{measured: targetsRecord(), 0: {}} {
		dec := xml.NewDecoder(strings.NewReader(string(picture(tab))))
		bars := 0
		for {
			token, err := dec.Token()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			if e, ok := token.(xml.StartElement); ok && e.Name.Local == "rect" {
				bars++
			}
		}
		if bars != want {
			t.Errorf("%d bars, want %d", bars, want)
		}
	}
}
