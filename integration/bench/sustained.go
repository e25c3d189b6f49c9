package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"clade/aoe/initiator/bench"
	"clade/integration/lab"
)

// sustainedCommand is the first argument that asks for the third report: `make bench-sustained`.
const sustainedCommand = "sustained"

// sustainer measures long writes to a whole volume, which show what a disk can take for good, not what fits into journals and caches. With a second program it
// measures both by turns.
type sustainer struct {
	bencher
	against string
	limit   uint64 // bytes per second of the disk; 0: its own
	result  sustained

	plainOnly  bool
	mappedEach time.Duration
}

// sustained is the result.
type sustained struct {
	Machine machine        `json:"machine"`
	Limit   uint64         `json:"limit,omitempty"` // see --limit
	Rows    []sustainedRow `json:"rows"`
	Mapped  []sustainedRow `json:"mapped,omitempty"` // Program is the title of a mappedCase
	Failed  []string       `json:"failed,omitempty"`
}

// sustainedRow is one measurement.
type sustainedRow struct {
	Program string       `json:"program"`
	Load    string       `json:"load"`
	Result  bench.Result `json:"result"`
}

// sustainedLoads are the columns of the big table that are measured.
var sustainedLoads = []string{"sw", "w16"}

func runSustained(ctx context.Context, stderr io.Writer, args []string) error {
	runtime.LockOSThread() // children are tied to the thread that started them
	defer runtime.UnlockOSThread()
	f := flag.NewFlagSet("bench sustained", flag.ContinueOnError)
	f.SetOutput(stderr)
	root := f.String("dir", "/var/tmp", "directory on the disk to measure; not a file system in memory")
	binary := f.String("clade", "bin/clade", "the program to measure")
	against := f.String("against", "", "another program, such as an older release, to be measured by turns with it")
	out := f.String("out", "bin", "where bench-sustained.md and bench-sustained.json go")
	docs := f.Bool("docs", false, "also write docs/dev/performance-sustained.md")
	each := f.Duration("each", 30*time.Second, "time of one measurement; those of volumes with snapshots take a fifth of it")
	rounds := f.Int("rounds", 2, "rounds")
	limit := f.Uint64("limit", 0, "MB that the disk takes in a second, for all nodes together (default: as many as it can)")
	loads := f.String("loads", "", "measure only these, of "+strings.Join(sustainedLoads, ","))
	plainOnly := f.Bool("plain", false, "leave out the volumes with snapshots, and the thin one")
	if err := f.Parse(args); err != nil {
		return err
	}
	s := &sustainer{bencher: bencher{each: *each, rounds: *rounds, cols: pick(sustainedLoads, *loads), began: time.Now(), log: stderr}, limit: *limit * 1e6}
	s.result.Limit, s.plainOnly, s.mappedEach = s.limit, *plainOnly, *each/5
	if s.each <= 0 || s.rounds < 1 || len(s.cols) == 0 || f.NArg() > 0 {
		return errors.New("nothing to measure: see --help")
	}
	var err error
	if *against != "" {
		if s.against, err = filepath.Abs(*against); err != nil {
			return err
		}
	}
	if s.result.Machine, err = s.session(ctx, *root, *binary, s.measureSustained); err != nil {
		return err
	}
	s.result.Failed = s.failed
	raw, err := json.MarshalIndent(&s.result, "", " ")
	if err != nil {
		return err
	}
	report := s.result.markdown()
	fmt.Print(report)
	files := map[string][]byte{filepath.Join(*out, "bench-sustained.md"): []byte(report), filepath.Join(*out, "bench-sustained.json"): raw}
	if *docs {
		files["docs/dev/performance-sustained.md"] = []byte(report)
	}
	return writeFiles(files)
}

// measureSustained brings up a cluster for each program and writes to them by turns.
func (s *sustainer) measureSustained(ctx context.Context) error {
	if s.limit > 0 {
		undo, err := throttle(s.dir, s.limit)
		if err != nil {
			return err
		}
		defer func() {
			if err := undo(); err != nil {
				s.tell("the limit of the disk stays: %v", err)
			}
		}()
	}
	programs := []string{s.binary}
	if s.against != "" {
		programs = append(programs, s.against)
	}
	var sites []*site
	defer func() {
		for _, at := range sites {
			s.remove(at)
		}
	}()
	for i, program := range programs {
		at, err := s.startProgram(ctx, program, i)
		if err != nil {
			return s.goOn(ctx, err)
		}
		sites = append(sites, at)
	}
	for _, name := range s.cols {
		for range s.rounds {
			for i, at := range sites {
				if err := s.goOn(ctx, s.write(ctx, programs[i], at, findLoad(name))); err != nil {
					return err
				}
			}
		}
	}
	if s.plainOnly {
		return nil
	}
	return s.compareMapped(ctx, sites[0])
}

// startProgram makes a lab of a program.
func (s *sustainer) startProgram(ctx context.Context, program string, n int) (*site, error) {
	s.tell("%s", program)
	name := fmt.Sprintf("s%d%s", n, strings.TrimPrefix(filepath.Base(s.dir), namePrefix))
	l, err := lab.Up(ctx, lab.Spec{Name: name, Dir: filepath.Join(s.dir, name), Nodes: 3, Layout: "2+1", SizeBytes: volumeBytes, DiskBytes: diskBytes, MTU: 9000,
		Binary: program, Held: true}, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", program, err)
	}
	at := &site{row: filepath.Base(program), netns: l.InitiatorNamespace(), takeOff: l.Down, lab: l}
	if err := at.look(ctx); err != nil {
		return nil, errors.Join(err, l.Down())
	}
	return at, nil
}

// write measures one load over the whole volume. The first one fills it before.
func (s *sustainer) write(ctx context.Context, program string, at *site, l *load) error {
	args := append([]string{at.addresses[0], "--span", fmt.Sprintf("%dB", volumeBytes), "--warm-up", fmt.Sprint(newTime.Seconds())}, l.args...)
	if !at.filled {
		args = append(args, "--fill")
	}
	r, err := s.bench(ctx, at, s.each, args...)
	if err != nil {
		return fmt.Errorf("%s: %s: %w", program, l.title, err)
	}
	at.filled = true
	s.tell("%-22s %-24s %10s  %.2f bytes to the disks for each", at.row, l.title, number(l.rate(r)), r.DiskWritePerIO/float64(r.SizeBytes))
	s.result.Rows = append(s.result.Rows, sustainedRow{program, l.name, *r})
	return nil
}

// median returns the median of one figure of a program.
func (t *sustained) median(program, load string, of func(r *bench.Result) float64) (float64, bool) {
	var list []float64
	for i := range t.Rows {
		if x := &t.Rows[i]; x.Program == program && x.Load == load {
			list = append(list, of(&x.Result))
		}
	}
	if len(list) == 0 {
		return 0, false
	}
	slices.Sort(list)
	return (list[(len(list)-1)/2] + list[len(list)/2]) / 2, true
}

// bytesPerByteMax is the goal for long writes.
const bytesPerByteMax = 1.65

func (t *sustained) markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Sustained writes\n\nMade by `make bench-sustained`; [performance.md](performance.md) says more.\n\n%s", t.Machine.text())
	if t.Limit > 0 {
		fmt.Fprintf(&b, "The disk was limited to %d MB/s for all nodes together.\n", t.Limit/1e6)
	}
	b.WriteString("\n| program | load | rate | MB/s | bytes to the disks for each byte | CPU µs | p99.9 ms |\n|---|---|---:|---:|---:|---:|---:|\n")
	var programs []string
	for i := range t.Rows {
		if p := t.Rows[i].Program; !slices.Contains(programs, p) {
			programs = append(programs, p)
		}
	}
	for _, name := range sustainedLoads {
		l := findLoad(name)
		for _, program := range programs {
			rate, ok := t.median(program, name, l.rate)
			if !ok {
				continue
			}
			mbps, _ := t.median(program, name, func(r *bench.Result) float64 { return r.MBps })
			per, _ := t.median(program, name, func(r *bench.Result) float64 { return r.DiskWritePerIO / float64(r.SizeBytes) })
			cpu, _ := t.median(program, name, func(r *bench.Result) float64 { return r.TargetUsPerIO })
			tail, _ := t.median(program, name, func(r *bench.Result) float64 { return r.Latency.P999 / 1000 })
			fmt.Fprintf(&b, "| %s | %s | %s | %.1f | %.2f | %s | %.1f |\n", filepath.Base(program), l.title, number(rate), mbps, per, number(cpu), tail)
		}
	}
	if len(programs) > 0 {
		if per, ok := t.median(programs[0], "sw", func(r *bench.Result) float64 { return r.DiskWritePerIO / float64(r.SizeBytes) }); ok {
			v := newVerdict("", "", true, bytesPerByteMax, per, true)
			fmt.Fprintf(&b, "\nGoal: at most %.2f bytes for each byte of a long write: %s.\n", bytesPerByteMax, v.word())
		}
	}
	for i, name := range sustainedLoads {
		if len(programs) < 2 {
			break
		}
		l := findLoad(name)
		a, _ := t.median(programs[0], name, l.rate)
		c, ok := t.median(programs[1], name, l.rate)
		if !ok || c == 0 {
			continue
		}
		if i == 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "- %s: %.2f times the rate of %s\n", l.title, a/c, filepath.Base(programs[1]))
	}
	t.mappedTable(&b)
	for _, f := range t.Failed {
		fmt.Fprintf(&b, "\nNot measured: %s\n", f)
	}
	return b.String()
}
